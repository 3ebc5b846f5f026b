#pragma once

// What both restores do with the data directory on this machine: the plan, its owner, its old
// data, and the printed result.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/commands.h"
#include "cmd/etcddutl/restore_options.h"
#include "server/backup/replay/next_revision.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::utl {

// The step of a plan that says what becomes of the revision. 0: it is kept.
std::string RaiseStep(int64_t raise_to);

// `restore` asks before `state`, such as "revision 5 of backup.db", replaces data. It prints the
// plan in any case. `steps` say what becomes of the later writes and of the revision.
absl::Status ApproveRestore(const std::string& state, std::vector<std::string> steps,
                            const RestoreFlags& flags);

// The highest revisions in the data that the restore replaces, and in what is set aside there.
replay::DiskRevisions OldRevisions(const RestoreFlags& flags);

// Has `make` make the member that `flags` name, in the free directory that it is given. Returns
// where old data was set aside; empty: there was none.
absl::StatusOr<std::string> RestoreInto(
    const RestoreFlags& flags,
    absl::FunctionRef<absl::Status(base::FileSystem& fs, const server::DataDir& dir)> make);
// The same for the snapshot file of `options`.
absl::StatusOr<std::string> RestoreFileInto(const RestoreFlags& flags,
                                            const backup::RestoreOptions& options,
                                            const backup::Progress& progress);

struct RestoreResult {
  std::string state;
  std::string state_flags;  // they select that state in an archive, and end with a space
  int64_t raise_to = 0;
  std::string aside;
  ChosenMembers members;
  std::string checks = {};  // lines about the hash
  std::string file = {};    // written in place of a data directory

  // With these, every restore has the same result.
  std::string FlagsForOthers() const;
  std::string Text(const RestoreFlags& flags) const;
};

}  // namespace etcdd::utl
