#include "server/member/cluster/versions.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/membership.pb.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/membership/cluster_version.h"
#include "server/membership/peer_identity.h"

namespace etcdd::server {
namespace {

using base::ApiError;
using base::ErrorId;
using membership::Version;

// How often the leader asks all members for their versions.
constexpr absl::Duration kVersionInterval = absl::Seconds(4);

bool HasOtherRules(const membership::PeerVersion& other, const membership::Release& own) {
  // Members of etcdd reach the entry that finishes a migration one after the other.
  const bool either_finished = own.level == membership::kOwnLevel ||
                               membership::ParseVersion(other.release) >= membership::kOwnLevel;
  if (other.is_etcdd && either_finished) return false;
  const auto release = membership::ParseRelease(other.release);
  return !release.ok() || *release != own;
}

// Why a member that answered so keeps the cluster from `level`; empty if it does not.
std::string Hindrance(const std::optional<membership::PeerVersion>& version,
                      mvcc::FeatureLevel level) {
  if (!version.has_value()) return "does not answer; start it or remove it";
  if (version->feature_level_max >= level) return "";
  if (version->is_etcdd) return "runs an older etcdd; upgrade it";
  return absl::StrCat("runs etcd ", version->release, "; all members must run etcdd");
}

}  // namespace

void Versions::Start() {
  timer_ = parts_.strand->PostAfter(kVersionInterval, lifetime_.Guard([this] {
    if (parts_.member->stopped()) return;
    Ask();
    Start();
  }));
}

void Versions::Ask() {
  if (parts_.member->stopped() || asking_) return;
  const auto is_removed = [this](uint64_t id) { return parts_.cluster->IsRemoved(id); };
  std::erase_if(etcd_members_, is_removed);
  std::erase_if(members_with_other_rules_, is_removed);
  if (!parts_.member->is_leader() && !HasNewConnection()) return;
  if (parts_.network->peers == nullptr && parts_.cluster->members().size() > 1) return;
  asking_ = true;
  AskOthers([this](const std::vector<Answer>& others) {
    asking_ = false;
    std::vector<std::optional<Version>> versions = {named_release().level};
    for (const auto& [member, version] : others) {
      versions.push_back(version ? membership::ParseVersion(version->release) : std::nullopt);
    }
    Decide(versions);
  });
}

// A member changes its program only by a restart, which makes a new connection.
bool Versions::HasNewConnection() const {
  const auto& members = parts_.cluster->members();
  return std::any_of(members.begin(), members.end(), [this](const membership::Member& member) {
    if (member.id == parts_.cluster->local_member_id()) return false;
    const auto since = parts_.network->ActiveSince(member.id);
    const auto known = answered_on_.find(member.id);
    return since.has_value() && (known == answered_on_.end() || known->second != since);
  });
}

void Versions::Remember(const Answer& answer) {
  if (!answer.version.has_value()) return;
  const uint64_t id = answer.member.id;
  answered_on_[id] = parts_.network->ActiveSince(id);
  if (answer.version->is_etcdd) {
    etcd_members_.erase(id);
  } else {
    etcd_members_.insert(id);
    if (parts_.on_etcd) parts_.on_etcd();
  }
  const absl::Status supported = membership::CheckNotTooOld(
      absl::StrCat("member ", base::LogId(id), " runs"), answer.version->etcdd_version);
  if (supported.ok()) {
    too_old_members_.erase(id);
  } else if (too_old_members_.insert(id).second) {
    ETCDD_LOG(kError, "a member runs an unsupported version; stop it or upgrade it",
              {{"remote-member-id", base::LogId(id)}, base::LogField(supported)});
  }
  feature_levels_max_[id] = answer.version->feature_level_max;
  if (answer.version->feature_level_max < parts_.cluster->feature_level()) {
    ETCDD_LOG(kWarn,
              "a member is too old for the cluster's feature level and cannot follow; run a newer "
              "etcdd there",
              {{"remote-member-id", base::LogId(id)},
               {"feature-level", uint64_t{parts_.cluster->feature_level()}}});
  }
  if (!HasOtherRules(*answer.version, named_release())) {
    members_with_other_rules_.erase(id);
  } else if (members_with_other_rules_.insert(id).second) {
    ETCDD_LOG(kError,
              "a member applies some requests differently from this one, so their data can "
              "differ; run etcddutl migrate-cluster for advice",
              {{"remote-member-id", base::LogId(id)},
               {"remote-member-version", answer.version->release},
               {"local-member-version", membership::ReleaseText(named_release())}});
  }
}

void Versions::AskOthers(AnswersDone done) {
  struct Round {
    std::vector<Answer> answers;
    size_t unanswered = 0;
    AnswersDone done;
  };
  auto round = std::make_shared<Round>();
  for (const membership::Member& member : parts_.cluster->members()) {
    if (member.id == parts_.cluster->local_member_id()) continue;
    round->answers.push_back({member, std::nullopt});
  }
  if (round->answers.empty() || parts_.network->peers == nullptr) return done(round->answers);
  round->done = std::move(done);
  round->unanswered = round->answers.size();
  for (Answer& answer : round->answers) {
    parts_.network->peers->AskMember(
        answer.member, membership::VersionQuestion(), timeouts_.Question(),
        lifetime_.Guard([this, round, &answer](const absl::StatusOr<PeerReply>& reply) {
          if (parts_.member->stopped()) {
            // The round still ends, so that whoever waits for it gets an answer.
          } else if (!reply.ok()) {
            ETCDD_LOG(kWarn, "failed to reach the peer URL",
                      {{"remote-member-id", base::LogId(answer.member.id)},
                       base::LogField(reply.status())});
          } else {
            answer.version = membership::ParsePeerVersion(*reply);
            Remember(answer);
            if (answer.version.has_value() && parts_.on_no_bootstrap_id &&
                reply->sender.bootstrap.state == membership::BootstrapId::State::kUntold) {
              parts_.on_no_bootstrap_id();
            }
          }
          if (--round->unanswered == 0) round->done(round->answers);
        }));
  }
}

void Versions::Decide(const std::vector<std::optional<Version>>& versions) {
  if (parts_.member->stopped() || !parts_.member->is_leader()) return;
  const membership::Cluster& cluster = *parts_.cluster;
  if (membership::DowngradeIsDone(cluster.downgrade(), versions)) {
    ETCDD_LOG(kInfo, "the cluster has been downgraded", {{"cluster-version", cluster.version()}});
    return CancelDowngrade([](const absl::StatusOr<std::string>&) {});
  }
  const auto next =
      membership::DecideClusterVersion(cluster.version(), cluster.downgrade(), versions);
  if (!next.has_value()) return;
  if (cluster.version().empty()) {
    ETCDD_LOG(kInfo, "setting up initial cluster version using v3 API",
              {{"cluster-version", *next}});
  } else {
    ETCDD_LOG(kInfo, "updating cluster version using v3 API",
              {{"from", cluster.version()}, {"to", *next}});
  }
  membershippb::ClusterVersionSetRequest request;
  request.set_ver(*next);
  parts_.member->Propose(
      apply::RequestKind::kClusterVersionSet, request.SerializeAsString(),
      [version = *next](const absl::Status& status, const base::Reply&) {
        if (!status.ok()) return;  // asked again at the next round
        ETCDD_LOG(kInfo, "cluster version is updated", {{"cluster-version", version}});
      });
}

// Members at an older level call themselves etcd of that release, so that the version does not rise
// by itself when the last one of etcd has gone.
void Versions::LeaveOldLevel(Done done) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped), {});
  if (!parts_.member->is_leader()) return done(ApiError(ErrorId::kNotLeader), {});
  if (named_release().level == membership::kOwnLevel) return done(absl::OkStatus(), {});
  AskOthers([this, done = std::move(done)](const std::vector<Answer>& others) mutable {
    for (const auto& [member, version] : others) {
      if (version.has_value() && version->is_etcdd) continue;
      return done(absl::FailedPreconditionError(absl::StrCat(
                      "member ", base::LogId(member.id), " (", member.name, ") ",
                      version.has_value() ? "runs etcd " + version->release : "does not answer",
                      ": all members must run etcdd")),
                  {});
    }
    membershippb::ClusterVersionSetRequest request;
    request.set_ver(membership::ClusterVersionText(membership::kOwnLevel));
    parts_.member->Propose(apply::RequestKind::kClusterVersionSet,
                           request.SerializeAsString().append(membership::kFinishesMigration),
                           std::move(done), Proposer::kLeaderOnly);
  });
}

// --- Feature level -------------------------------------------------------------------------------

bool Versions::OthersSupport(mvcc::FeatureLevel level) const {
  if (level <= parts_.cluster->feature_level()) return true;
  return std::ranges::all_of(parts_.cluster->members(), [&](const membership::Member& member) {
    if (member.id == parts_.cluster->local_member_id()) return true;
    const auto told = feature_levels_max_.find(member.id);
    return told != feature_levels_max_.end() && told->second >= level;
  });
}

// The questions keep the rise from stopping a member. Safety does not rest on them: a member that
// comes with an older program before the entry commits is refused like one that comes after it.
void Versions::Require(mvcc::FeatureLevel level, Done done) {
  if (level <= parts_.cluster->feature_level()) return done(absl::OkStatus(), {});
  if (level > mvcc::kFeatureLevelMax) {
    return done(absl::InvalidArgumentError(absl::StrCat("there is no feature level ", level)), {});
  }
  auto propose = [this, level, done = std::move(done)](absl::Status status,
                                                       const std::vector<Answer>& others) mutable {
    if (status.ok() && level > parts_.cluster->feature_level())
      status = CheckMayRise(level, others);
    if (!status.ok() || level <= parts_.cluster->feature_level())
      return done(std::move(status), {});
    membershippb::ClusterVersionSetRequest request;
    request.set_ver(membership::FeatureLevelText(level));
    parts_.member->Propose(apply::RequestKind::kClusterVersionSet, request.SerializeAsString(),
                           std::move(done));
  };
  // The first read finds the members to ask, and the second those that were added meanwhile.
  parts_.member->LinearizableRead([this, propose = std::move(propose)](absl::Status read) mutable {
    if (!read.ok()) return propose(std::move(read), {});
    AskOthers([this, propose = std::move(propose)](const std::vector<Answer>& others) mutable {
      parts_.member->LinearizableRead(
          [others, propose = std::move(propose)](absl::Status read_again) mutable {
            propose(std::move(read_again), others);
          });
    });
  });
}

absl::Status Versions::CheckMayRise(mvcc::FeatureLevel level,
                                    const std::vector<Answer>& others) const {
  const std::string needs = absl::StrCat("etcdserver: this needs feature level ", level, ", but ");
  for (const membership::Member& member : parts_.cluster->members()) {
    if (member.id == parts_.cluster->local_member_id()) continue;
    const auto answer = std::ranges::find_if(
        others, [&member](const Answer& other) { return other.member.id == member.id; });
    const std::string hindrance =
        answer == others.end() ? "was just added; try again" : Hindrance(answer->version, level);
    if (hindrance.empty()) continue;
    const std::string name = member.name.empty() ? "not started" : member.name;
    return absl::FailedPreconditionError(
        absl::StrCat(needs, "member ", base::LogId(member.id), " (", name, ") ", hindrance));
  }
  if (named_release().level == membership::kOwnLevel) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat(needs, "members of etcd ", membership::ShortText(named_release().level),
                   " may still come back; run etcddutl migrate-cluster --finish first"));
}

// --- Downgrade -----------------------------------------------------------------------------------

void Versions::ValidateDowngrade(std::string target, DowngradeDone done) {
  parts_.member->LinearizableRead(
      [this, target = std::move(target), done = std::move(done)](absl::Status status) mutable {
        if (!status.ok()) return done(std::move(status));
        const auto checked = membership::CheckDowngradeTarget(*parts_.cluster, target);
        if (!checked.ok()) return done(checked.status());
        done(ShortClusterVersion());
      });
}

// A downgrade invites the operator to restart members with an older etcd, whose rules are not those
// of this member.
void Versions::EnableDowngrade(std::string target, DowngradeDone done) {
  ValidateDowngrade(
      target, [this, target, done = std::move(done)](absl::StatusOr<std::string> valid) mutable {
        if (!valid.ok()) return done(valid.status());
        AskOthers([this, target, done = std::move(done)](const auto& others) mutable {
          for (const Answer& other : others) {
            if (!etcd_members_.contains(other.member.id)) continue;
            return done(absl::FailedPreconditionError(absl::StrCat(
                "etcdserver: member ", base::LogId(other.member.id), " (", other.member.name,
                ") runs etcd: a downgrade needs all members to run etcd, or all to run etcdd")));
          }
          ProposeDowngrade(target, std::move(done));
        });
      });
}

void Versions::ProposeDowngrade(const std::string& target, DowngradeDone done) {
  membershippb::DowngradeInfoSetRequest request;
  request.set_enabled(true);
  request.set_ver(membership::ClusterVersionText(*membership::ParseVersion(target)));
  parts_.member->Propose(
      apply::RequestKind::kDowngradeInfoSet, request.SerializeAsString(),
      [this, done = std::move(done)](absl::Status status, const base::Reply&) mutable {
        if (!status.ok()) return done(std::move(status));
        Ask();
        done(ShortClusterVersion());
      });
}

// CLUS-052: succeeds also when there is nothing to cancel.
void Versions::CancelDowngrade(DowngradeDone done) {
  membershippb::DowngradeInfoSetRequest request;
  request.set_enabled(false);
  parts_.member->Propose(
      apply::RequestKind::kDowngradeInfoSet, request.SerializeAsString(),
      [this, done = std::move(done)](const absl::Status& status, const base::Reply&) mutable {
        if (!status.ok()) ETCDD_LOG(kWarn, "failed to cancel downgrade", {base::LogField(status)});
        done(ShortClusterVersion());
      });
}

std::string Versions::ShortClusterVersion() const {
  const auto version = membership::ParseVersion(parts_.cluster->version());
  return version.has_value() ? membership::ShortText(*version) : std::string();
}

}  // namespace etcdd::server
