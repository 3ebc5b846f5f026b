#pragma once

// The `etcddutl backup` commands, which work on a cluster's archive. `form` is simple or json.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "cmd/etcddutl/archive/open_archive.h"
#include "cmd/etcddutl/commands.h"
#include "cmd/etcddutl/restore_warning.h"
#include "server/backup/replay/next_revision.h"
#include "server/config/config.h"

namespace etcdd::utl {

struct BackupFlags {
  ArchiveFlags archive;
  std::string scratch_dir;
  bool all_chains = false;  // of verify

  // Of prune, accept-loss and delete-timeline.
  bool dry_run = false;
  bool yes = false;
  server::BackupConfig own_archive;  // of the member's settings; a restore may read another
  bool force = false;                // delete a timeline that may be in use or has unique writes
  bool accept_loss = false;
  std::optional<absl::Duration> retention;

  // Of restore.
  RecoveryTargetFlags target;
  RestoreFlags member;
  bool keep_revision = false;
  std::optional<int64_t> raise_to;
  std::string to_file;  // not empty: a backup is written in place of a data directory
  std::string target_version;
};

absl::Status BackupList(const BackupFlags& flags, const std::string& form);
// DataLoss when it has printed a problem.
absl::Status BackupVerify(const BackupFlags& flags, const std::string& form);
absl::Status BackupRestore(const BackupFlags& flags, const std::string& form);
absl::Status BackupAcceptLoss(const BackupFlags& flags, const std::string& form);
absl::Status BackupDeleteTimeline(const BackupFlags& flags, const std::string& form);
absl::Status BackupPrune(const BackupFlags& flags, const std::string& form);

struct RestoreRevision {
  int64_t raise_to = 0;  // 0: the restore keeps the revision
  membership::RevisionReuse reuse = membership::RevisionReuse::kNone;
  int64_t replaced = 0;  // of the member's old data; 0: not known
};
// Reads the member's disk and its own archive too. Adds a warning if revisions may repeat.
absl::StatusOr<RestoreRevision> RevisionOfRestore(const BackupFlags& flags,
                                                  replay::RevisionSources sources,
                                                  RestoreWarnings* warnings);

}  // namespace etcdd::utl
