#pragma once

// What the directory of `init` asks of the machines, as one reading.
//
// Thread-safe: no state. The calls block.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/init/directory.h"
#include "server/net/tls/tls_files.h"

namespace etcdd::utl::cluster {

struct DesiredMember {
  std::string name;
  std::string host;
  std::string peer_url;
  std::string client_url;
  bool is_standby = false;
  bool was_added = false;
  init::Files folder;  // empty for a removed member
  net::RevokedSerials revoked;

  bool IsRemoved() const { return folder.empty(); }
};

struct CertificateState {
  std::string name;  // of its folder
  absl::Time end;
  bool is_revoked = false;

  bool ExpiresSoon(absl::Time now) const { return !is_revoked && end < now + absl::Hours(30 * 24); }
};

struct DesiredState {
  std::vector<DesiredMember> members;  // at least one
  std::vector<DesiredMember> removed;
  std::string changes;  // the text of init::kMembershipLog
  std::string token;
  std::string initial_cluster;
  std::string rotation;  // the last step of a rotation that has not finished, or empty
  std::vector<CertificateState> certificates;
};

absl::StatusOr<DesiredState> ReadDesiredState(const init::ClusterDirectory& directory);

}  // namespace etcdd::utl::cluster
