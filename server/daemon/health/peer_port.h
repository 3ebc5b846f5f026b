#pragma once

// Finds peer listeners that admit more callers than the member's other settings intend. Whoever a
// peer listener admits can read and change all data.
//
// A pure function.

#include <string>
#include <vector>

#include "server/config/config.h"

namespace etcdd::server {

struct PeerPortFindings {
  // The listeners that admit strangers from other machines, and why. Empty: there is none.
  std::string open;
  std::vector<std::string> notes;
};

// `has_users`: authentication is enabled. A member that authenticates nobody has no findings.
PeerPortFindings CheckPeerPort(const Config& config, const SettingsFiles& files, bool has_users);

}  // namespace etcdd::server
