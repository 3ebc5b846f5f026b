#include "server/lifecycle/repair/twin_check.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/base/log.h"
#include "server/health/advice.h"
#include "server/member/replacement.h"
#include "server/membership/member.h"
#include "server/start/peer_survey.h"

namespace etcdd::server {
namespace {

// Behind some routers a member does not reach its own peer URLs, and waits so long at each start.
constexpr absl::Duration kTwinWaitInOwnDirectory = absl::Milliseconds(250);

// All that etcd tells: whether some member of the owner's cluster answers at URLs
// that it lists as the owner's.
bool MayAnswerAsOwner(Host& host, const Owner& owner, absl::Duration timeout) {
  const SurveyedPeer peer =
      AwaitMembers(InAnyCluster(host), {{"", owner.peer_urls}}, timeout).front();
  const membership::Member* const listed = peer.FindMember(owner.member_id);
  return peer.cluster_id == owner.cluster_id && listed != nullptr &&
         std::ranges::is_permutation(listed->peer_urls, owner.peer_urls);
}

}  // namespace

absl::Status CheckNoTwin(Host& host, const Config& config, const Owner& owner) {
  if (owner.peer_urls.empty()) return absl::OkStatus();
  const bool in_own_directory =
      owner.place.data_dir == host.Locate(DataDir(config.data_dir).root()).path;
  const absl::Duration timeout =
      in_own_directory ? kTwinWaitInOwnDirectory : config.timeouts().QuestionAtStart();
  const auto reply = host.Ask(owner.peer_urls, {"GET", kIdentityPath, {}, {}, {}}, timeout);
  if (!reply.ok()) return absl::OkStatus();
  if (reply->status != 404) {
    // The URLs may have gone to another member.
    if (reply->body != IdentityText(owner.cluster_id, owner.member_id)) return absl::OkStatus();
  } else if (!MayAnswerAsOwner(host, owner, timeout)) {
    return absl::OkStatus();
  } else if (in_own_directory) {
    ETCDD_LOG(kWarn,
              "another process of this cluster answers at the peer URLs of this member; if it is "
              "the same member, stop one of the two",
              {{"peer-urls", owner.peer_urls}});
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(absl::StrCat(
      IdentityText(owner.cluster_id, owner.member_id), " runs already, at ",
      absl::StrJoin(owner.peer_urls, ","), ", so ", config.data_dir,
      " is a copy of its directory. A new member needs an empty one (docs/membership.md). ",
      "To make a snapshot file of the copy, ", Advice(Remedy::kExportSnapshot, SetupOf(config))));
}

}  // namespace etcdd::server
