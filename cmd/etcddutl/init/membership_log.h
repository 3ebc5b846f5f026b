#pragma once

// The members that `init` has added and removed, in order: lines such as `add NAME PEER_URL`. Each
// member's folder and machine has a copy. A machine with more lines shows that a directory is old.
//
// Thread-safe: no state. The calls block.

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/init/directory.h"

namespace etcdd::utl::init {

struct MembershipChange {
  bool is_addition = false;
  std::string name;
};

// The log as init writes it, whatever an editor or git has done to its line ends.
std::string CanonicalLog(const std::string& saved);
// The longest copy in the members' folders. A directory of 1.3.0 or earlier has an empty one.
absl::StatusOr<std::string> ReadMembershipLog(const ClusterDirectory& directory);
// `log` with this change at its end. A repeated command adds no second line.
std::string WithChange(const std::string& log, const MembershipChange& change,
                       const std::string& peer_url);
std::map<std::string, MembershipChange> LastChangeByUrl(const std::string& log);

}  // namespace etcdd::utl::init
