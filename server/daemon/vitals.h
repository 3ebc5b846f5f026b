#pragma once

// What a member's overview shows of its backup.

#include "proto/overview.pb.h"
#include "server/backup/archive/shipping/archiver.h"
#include "server/base/condition.h"

namespace etcdd::server {

void AddBackupVitals(const archive::Status& status, v1::BackupVitals* vitals);
void ReportBackup(const archive::Status& status, base::Conditions* out);

}  // namespace etcdd::server
