#pragma once

// Adds the status of a member's backup to its health report.

#include "proto/overview.pb.h"
#include "server/backup/archive/shipping/archiver.h"
#include "server/config/config.h"

namespace etcdd::server {

// Adds the backup's figures, its conditions with their remedies, and its notes.
// Requires: `vitals` has its member id.
void ReportBackup(const archive::Status& status, const BackupConfig& config, v1::Vitals* vitals);

}  // namespace etcdd::server
