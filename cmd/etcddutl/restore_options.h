#pragma once

// Turns the flags of a restore into its options, and chooses the members of the restored cluster
// (docs/reference/recovery.md, "The member list").

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/commands.h"
#include "server/backup/restore.h"

namespace etcdd::utl {

struct ChosenMembers {
  std::string list;  // as a value of --initial-cluster
  // The flag that gives the other members' restores the same list. Empty: they need none.
  std::string flag;
  std::vector<std::string> warnings;
};

// The restore fills `chosen`, which must outlive it. With null, the restore does not read the
// backup's members and makes each listed member a voter, as etcdutl does.
absl::StatusOr<backup::RestoreOptions> OptionsOf(const RestoreFlags& flags, ChosenMembers* chosen);

}  // namespace etcdd::utl
