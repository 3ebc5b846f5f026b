#include "server/lifecycle/leftover_watch.h"

#include <algorithm>
#include <string>
#include <vector>

#include "server/base/log.h"
#include "server/datadir/failover_record.h"
#include "server/lifecycle/joining/log_rate_limiter.h"
#include "server/member/local_member.h"
#include "server/member/replacement.h"
#include "server/start/join.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kLeftoverInterval = absl::Seconds(1);

bool IsRestored(const membership::PeerIdentity& own) {
  return OriginOf(own.bootstrap) == membership::Origin::kRestored;
}

}  // namespace

void LeftoverWatch::Start() {
  WatchOtherData();
  const auto failover = ReadFailoverRecord(parts_.host->fs(), DataDir(config_.data_dir));
  has_failed_over_ = !failover.ok() || failover->has_value();
  if (failover.ok() && failover->has_value()) former_members_ = (*failover)->others;
  const bool is_restored = IsRestored(parts_.host->peer_client()->IdentityFor(0));
  if ((has_failed_over_ || config_.standby || is_restored) && !server_->is_learner()) {
    DialFormerVoters();
  }
}

void LeftoverWatch::Report(base::Conditions* out) const {
  const std::string& other_data = directory_.other_data;
  if (!other_data.empty()) out->push_back({base::ConditionKind::kOtherData, other_data});
}

void LeftoverWatch::WatchOtherData() {
  if (server_->stopped() || directory_.other_data.empty()) return;
  base::Offload(
      parts_.server.background,
      [this, state = directory_] {
        return FindOtherData(parts_.host->fs(), DataDir(config_.data_dir), state);
      },
      parts_.server.strand,
      [this](std::string path) {
        directory_.other_data = std::move(path);
        parts_.server.strand->PostAfter(kLeftoverInterval, [this] { WatchOtherData(); });
      });
}

// Only a failover has recorded who the former members were. A member that was restored alone has
// just its flags, so its peer reports two clusters, and does not yield.
std::optional<membership::PeerIdentity> LeftoverWatch::IdentityFor(
    const membership::Member& listed) const {
  membership::PeerIdentity own = parts_.host->peer_client()->IdentityFor(0);
  own.to_name_tag = membership::NameTag(listed.name);
  own.to_urls_tag = membership::UrlsTag(listed.peer_urls);
  const auto is_it = [&listed](const auto& urls) { return listed.HasAnyOf(urls); };
  if (std::ranges::any_of(former_members_, is_it)) {
    own.to_published = membership::Published::kYes;
    return own;
  }
  if (IsRestored(own) && server_->cluster().Voters().size() == 1) return own;
  return std::nullopt;
}

void LeftoverWatch::DialFormerVoters() {
  if (server_->stopped()) return;
  const std::vector<membership::Member> members = server_->cluster().members();
  for (const membership::Member& listed : OtherMembers(config_)) {
    const auto is_it = [&](const membership::Member& one) {
      return one.HasAnyOf(listed.peer_urls);
    };
    if (std::ranges::any_of(members, is_it)) continue;
    PeerRequest question{"GET", kIdentityPath, {}, {}, {}};
    if (has_failed_over_ || config_.standby) {
      question.headers.emplace_back(membership::kClusterIdHeader,
                                    base::LogId(server_->identity().cluster_id));
    }
    if (const auto identity = IdentityFor(listed)) {
      question.headers.emplace_back(membership::kPeerIdentityHeader, EncodePeerIdentity(*identity));
    }
    if (question.headers.empty()) continue;
    parts_.host->peer_client()->Ask(listed.peer_urls, std::move(question),
                                    config_.timeouts().QuestionAtStart(), [](const auto&) {});
  }
  parts_.server.strand->PostAfter(joining::kRetryInterval / 2, [this] { DialFormerVoters(); });
}

}  // namespace etcdd::server
