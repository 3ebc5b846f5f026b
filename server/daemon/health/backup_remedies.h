#pragma once

// The remedies for the backup's conditions, with commands that run as printed on the member's
// machine. A command that keeps data comes before one that gives data up. They name the archive and
// the key file, so only root may see them.

#include <string>

#include "server/backup/archive/shipping/dry_run.h"
#include "server/base/condition.h"
#include "server/config/config.h"

namespace etcdd::server {

// Returns the remedy for `kind`, or "" if the general one in server/health/condition_texts.h is
// enough.
std::string BackupRemedy(base::ConditionKind kind, const archive::DryRun& found,
                         const BackupConfig& config);

}  // namespace etcdd::server
