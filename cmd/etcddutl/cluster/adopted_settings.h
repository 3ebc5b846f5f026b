#pragma once

// Turns the settings that `cluster adopt` has found into those of the directory.
//
// Thread-safe: no state.

#include <map>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/cluster/survey.h"
#include "cmd/etcddutl/init/settings.h"

namespace etcdd::utl::cluster {

struct FoundMember {
  FoundServer server;
  // As the cluster lists it. A member reads its own setting for the peer URLs only once.
  std::string name;
  std::vector<std::string> peer_urls;
  bool is_learner = false;
};

struct AdoptedSettings {
  std::vector<init::MemberSettings> members;  // in the order of those that were found
  std::vector<std::string> notes;             // each difference that an operator would notice
};

// `new_token` counts unless the members have one with which they admit others already.
absl::StatusOr<AdoptedSettings> AdoptSettings(const std::vector<FoundMember>& found,
                                              const init::ClusterOptions& options,
                                              const std::string& new_token);

// The paths of a server's secrets, by their names in a member's folder. Its settings will name the
// folder's copies.
std::map<std::string, std::string> SecretsOf(const FoundServer& server);

// The URL at which clients reach that server. `address` is one of its machine.
absl::StatusOr<server::Url> ClientUrlOf(const FoundServer& server, const init::Host& address);

}  // namespace etcdd::utl::cluster
