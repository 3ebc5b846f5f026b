#include "server/lifecycle/promotion.h"

#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/member/cluster/members.h"
#include "server/member/local_member.h"
#include "server/member/replacement.h"
#include "server/member/status/overview.h"
#include "server/start/join.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kPromotionInterval = absl::Seconds(1);

// The other listed members that are neither voters nor known as standbys.
std::vector<membership::Member> PossibleThirdVoters(const Promotion::Parts& parts) {
  std::vector<membership::Member> listed = OtherMembers(*parts.config);
  const std::vector<uint64_t> standbys = parts.members->standbys();
  for (const membership::Member& member : parts.member->cluster().members()) {
    if (member.is_learner && std::ranges::count(standbys, member.id) == 0) continue;
    std::erase_if(listed, [&member](const membership::Member& one) {
      return one.name == member.name || one.HasAnyOf(member.peer_urls);
    });
  }
  return listed;
}

}  // namespace

void Promotion::Start() {
  const Config& config = *parts_.config;
  const std::optional<Damage>& repair = parts_.damage->rejoin_note;
  // Without `auto`, a learner that an operator has added is the operator's to promote.
  if (repair && (config.standby || repair->added_again || repair->stays_learner.value_or(false))) {
    EndRepair([] {});
  }
  if (config.standby) return;
  if (repair.has_value() || (config.IsAuto() && parts_.member->is_learner())) AskForVote();
}

void Promotion::Report(base::Conditions* out) const {
  if (!delay_.empty()) out->push_back({base::ConditionKind::kLearnerWaits, delay_});
}

void Promotion::AskForVote() {
  if (parts_.member->stopped()) return;
  const std::vector<membership::Member> thirds = PossibleThirdVoters(parts_);
  if (!parts_.config->IsAuto() || parts_.member->cluster().Voters().size() != 1 || thirds.empty()) {
    return AskLeader();
  }
  struct Round {
    size_t unanswered = 0;  // 0: it is over
    std::string delay;
  };
  const auto round = std::make_shared<Round>(Round{
      thirds.size(),
      thirds.front().name + " does not answer, and a cluster of two voters survives no loss"});
  // Until the first round of vitals, a member that runs may be a standby.
  const bool knows_standbys = parts_.overview->facts().is_known();
  const auto on_answer = [this, round, knows_standbys](const absl::StatusOr<PeerReply>& reply) {
    if (round->unanswered == 0) return;
    if (reply.ok() && (knows_standbys || reply->status != 200)) {
      round->unanswered = 0;
      return AskLeader();
    }
    if (reply.ok()) round->delay = "it checks which members are standbys";
    if (--round->unanswered == 0) AskForVoteLater(round->delay);
  };
  for (const membership::Member& third : thirds) {
    parts_.run->host->peer_client()->Ask(third.peer_urls, {"GET", kIdentityPath, {}, {}, {}},
                                         parts_.config->timeouts().Question(),
                                         lifetime_.Guard(on_answer));
  }
}

void Promotion::AskLeader() {
  if (parts_.member->stopped()) return;
  const uint64_t id = parts_.member->identity().member_id;
  parts_.members->Promote(
      id, lifetime_.Guard([this, id](const absl::Status& status, const base::Reply&) {
        if (parts_.member->stopped()) return;
        if (!status.ok() && !base::IsApiError(status, base::ErrorId::kMemberNotLearner)) {
          return AskForVoteLater(std::string(status.message()));
        }
        delay_.clear();
        const char* const text = parts_.damage->rejoin_note.has_value()
                                     ? "this member has its vote again"
                                     : "this member is a voter";
        EndRepair([id, text] { ETCDD_LOG(kInfo, text, {{"local-member-id", base::LogId(id)}}); });
      }));
}

void Promotion::AskForVoteLater(std::string reason) {
  if (parts_.member->stopped()) return;
  if (reason != delay_) ETCDD_LOG(kWarn, "this learner waits for its vote", {{"error", reason}});
  delay_ = std::move(reason);
  parts_.member->strand().PostAfter(kPromotionInterval, lifetime_.Guard([this] { AskForVote(); }));
}

void Promotion::EndRepair(base::Task then) {
  parts_.damage->rejoin_note.reset();
  parts_.run->server.background->Post([this, then = std::move(then)]() mutable {
    const absl::Status removed =
        RemoveDamageNote(parts_.run->host->fs(), DataDir(parts_.config->data_dir));
    if (!removed.ok()) ETCDD_LOG(kWarn, "failed to remove a note", {base::LogField(removed)});
    then();
  });
}

}  // namespace etcdd::server
