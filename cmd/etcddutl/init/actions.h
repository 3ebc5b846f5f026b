#pragma once

// What `init` and its subcommands do. Each function checks everything before it writes, and returns
// the text to print. After an interruption, the same call completes the work.
//
// Thread-safe: no state. The calls block.

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cmd/etcddutl/init/directory.h"
#include "cmd/etcddutl/init/layout.h"
#include "cmd/etcddutl/init/members.h"
#include "cmd/etcddutl/init/settings.h"

namespace etcdd::utl::init {

struct Request {
  std::string dir = kDefaultDirectory;  // not empty, and without a final slash
  int days = 730;                       // how long new certificates are valid
  MemberArguments members;
  std::vector<std::string> sans;  // more hosts for the members' new certificates
  ClusterOptions cluster;
  std::string name;  // of the client to add or revoke, or the member to remove
  std::string step;  // of a rotation: trust, issue or finish
  bool omits_common_name = false;
  bool prints_values = false;     // VerifyFolder returns ValuesForScript
  std::vector<std::string> only;  // the folders to renew; empty means all
};

// The files that all members of a new directory share, without those of the CA.
absl::StatusOr<Files> NewSharedSecrets(const ClusterOptions& options);

absl::StatusOr<std::string> CreateCluster(const Request& request);
absl::StatusOr<std::string> AddMember(const Request& request);
absl::StatusOr<std::string> RemoveMember(const Request& request);

// --- client_actions.cc

absl::StatusOr<std::string> AddClient(const Request& request);
absl::StatusOr<std::string> RevokeClient(const Request& request);

// --- ca_actions.cc

absl::StatusOr<std::string> RenewCertificates(const Request& request);
absl::StatusOr<std::string> RotateCa(const Request& request);
// Completes a directory that has only copies of the members' files. That begins a rotation.
absl::StatusOr<std::string> RebuildDirectory(const Request& request);

// --- verify.cc

// `dir` is a member's folder. Compares it with the files that are installed on this machine.
absl::StatusOr<std::string> VerifyFolder(const Request& request);

}  // namespace etcdd::utl::init
