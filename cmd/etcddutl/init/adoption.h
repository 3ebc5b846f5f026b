#pragma once

// What differs in a directory from `cluster adopt`.
//
// Thread-safe: no state.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/init/members.h"
#include "cmd/etcddutl/init/settings.h"

namespace etcdd::utl::init {

// The content of kAdoption. All is empty for a member that was added later.
struct Adoption {
  std::string address;        // for ssh, if the peer URL has a loopback address
  std::string unit;           // that ran the member
  std::string settings_hash;  // of those that it had
};

std::string AdoptionText(const Adoption& adoption);
Adoption ParseAdoption(const std::string& text);

// Like AddedMemberSettings. It keeps the schemes, ports and paths of the first voter, and replaces
// that member's name and address in them.
absl::StatusOr<MemberSettings> SettingsBesideAdopted(const Member& member,
                                                     const std::vector<MemberSettings>& cluster);

}  // namespace etcdd::utl::init
