#pragma once

// What a member's overview shows of the process: its backup, and the settings that all members
// should have alike.

#include "proto/overview.pb.h"
#include "server/backup/archive/shipping/archiver.h"
#include "server/base/condition.h"
#include "server/config/config.h"

namespace etcdd::server {

void AddBackupVitals(const archive::Status& status, v1::BackupVitals* vitals);
void ReportBackup(const archive::Status& status, base::Conditions* out);
void AddSettings(const Config& config, v1::Vitals* vitals);

}  // namespace etcdd::server
