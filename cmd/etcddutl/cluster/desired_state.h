#pragma once

// What the directory of `init` asks of the machines, as one reading.
//
// Thread-safe: no state. The calls block.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "cmd/etcddutl/cluster/last_seen.h"
#include "cmd/etcddutl/init/adoption.h"
#include "cmd/etcddutl/init/directory.h"
#include "cmd/etcddutl/init/record.h"
#include "server/net/tls/tls_files.h"

namespace etcdd::utl::cluster {

struct DesiredMember {
  std::string name;
  std::string host;
  std::string peer_url;
  std::vector<std::string> peer_urls;  // that one and any others
  std::string client_url;
  bool is_standby = false;
  bool was_added = false;
  init::Files folder;           // empty for a removed member
  std::string revocation_list;  // a removed member gets it too, while it may serve
  net::RevokedSerials revoked;
  LastSeen last_seen;
  init::Adoption adoption;

  bool IsRemoved() const { return folder.empty(); }
};

struct CertificateState {
  std::string name;  // of its folder
  absl::Time end;
  bool is_revoked = false;
  bool has_other_key = false;  // it is revoked, but another copy has given that client a new key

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
  init::Record record;
  bool has_ca_key = false;
  bool is_adopted = false;  // then `record` is empty
  init::Variables admin;    // the ETCDCTL_* variables with which a run connects
};

// Says what CertificateState::has_other_key means, and what to do.
std::string OtherKeyText(const std::string& name);

// Updates `fault` if a member's folder is missing or incomplete. The result then serves only for
// revocations.
absl::StatusOr<DesiredState> ReadDesiredState(const init::ClusterDirectory& directory,
                                              absl::Status& fault);

}  // namespace etcdd::utl::cluster
