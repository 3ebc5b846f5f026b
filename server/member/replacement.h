#pragma once

// How the cluster gives a member without a usable log a new id: it removes the former id, if there
// is one, and adds a learner at the same URLs. Why that is safe:
// server/lifecycle/joining/README.md.
//
// Confined to the loop; the text forms are thread-safe.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/membership/peer_client.h"

namespace etcdd::server {

class LocalMember;
class Members;
class Versions;

inline constexpr char kIdentityPath[] = "/etcdd/identity";
inline constexpr char kRejoinPath[] = "/etcdd/rejoin";
inline constexpr char kJoinPath[] = "/etcdd/join";

struct ReplacementRequest {
  uint64_t cluster_id = 0;
  uint64_t member_id = 0;
  uint64_t applied_index = 0;  // of its storage; 0: not known
  // What the process that asks answers on its peer URLs. No other process does.
  std::string token;
  // With `auto`: the learner to add. The former member is the one at its URLs, whatever `member_id`
  // says.
  std::optional<membership::Member> joiner = std::nullopt;
  std::string proof = {};          // of all the above, by the asker's join key
  std::string secret_proofs = {};  // of the same, by its peer TLS secrets
};

struct Successor {
  uint64_t id = 0;
  bool was_learner = false;  // the former member had no vote
};

// Asked again, it goes on where it was. The errors have texts for the operator:
//   Unimplemented       this member is of another cluster;
//   NotFound            the member is none any more, and no repair has made it so;
//   AlreadyExists       another process is that member;
//   PermissionDenied    the joiner has another token or secret;
//   Aborted             the joiner's id has been used;
//   FailedPrecondition  only an operator can replace it;
//   any other           not now.
using ReplacementDone = absl::AnyInvocable<void(absl::StatusOr<Successor>)>;
void ReplaceMember(LocalMember* server, Members* members, const Versions* versions,
                   ReplacementRequest request, ReplacementDone done);

// A dry run: whether this member's settings let it replace `member`, if that lost its disk and had
// the right token and join secret. It does not check for a quorum. PermissionDenied: it depends on
// a peer TLS secret that no handshake has shown.
absl::Status CheckWouldReplace(LocalMember* server, Members* members, const Versions* versions,
                               const membership::Member& member);

// --- GET /etcdd/identity ---

// What a member that serves says there. Members of etcd answer 404.
std::string IdentityText(uint64_t cluster_id, uint64_t member_id);

// --- POST /etcdd/rejoin, and /etcdd/join for a joiner ---

PeerRequest ReplacementQuestion(const ReplacementRequest& request, std::string_view join_key,
                                const std::vector<std::string>& peer_secrets);
std::optional<ReplacementRequest> ParseReplacementRequest(std::string_view body);
PeerReply ReplacementReply(const absl::StatusOr<Successor>& answer);
// Unimplemented also for members of etcd, which do not know the path.
absl::StatusOr<Successor> ParseReplacementReply(const PeerReply& reply);

}  // namespace etcdd::server
