#pragma once

// The version of the cluster: the leader asks all members for theirs and settles on one; clients
// ask for a downgrade (CLUS-040..053). Rules: membership/cluster_version.h. The feature level rises
// here too, when a feature asks for it (ADR 0013).
//
// Confined to the loop.

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/config/timeouts.h"
#include "server/member/member_core.h"
#include "server/member/network.h"
#include "server/membership/cluster.h"
#include "server/membership/etcd_release.h"
#include "server/membership/peer_version.h"

namespace etcdd::server {

class Versions {
 public:
  // Borrowed, outliving this.
  struct Parts {
    base::Strand* strand = nullptr;
    const membership::Cluster* cluster = nullptr;
    const Network* network = nullptr;
    MemberCore* member = nullptr;
    std::function<void()> on_etcd = nullptr;             // a member has answered that it runs etcd
    std::function<void()> on_no_bootstrap_id = nullptr;  // a member's program has none
  };
  // `joined`: as EtcdServerOptions::joined_release.
  Versions(const Parts& parts, std::optional<membership::Release> joined, Timeouts timeouts = {})
      : parts_(parts), joined_(joined), timeouts_(timeouts) {}

  // The leader asks every few seconds, from here on until Stop.
  void Start();
  void Stop() { parts_.strand->Cancel(timer_); }
  // At once. A follower asks only when a member has connected anew.
  void Ask();

  // What this member names to others.
  membership::Release named_release() const {
    return membership::NamedRelease(*parts_.cluster, joined_);
  }

  // The oldest etcd version that must understand a new log entry.
  membership::Version level() const { return membership::WrittenLevel(*parts_.cluster, joined_); }
  // Whether a member ran etcd when it last answered. Members learn this at different times, so it
  // must not decide what an entry does.
  bool beside_etcd() const { return !etcd_members_.empty(); }
  // Whether a member applied the log by other rules than this one when it last answered. The same
  // caution holds.
  bool beside_other_rules() const { return !members_with_other_rules_.empty(); }

  // Whether every other member supported this level when it last answered; false while one has not
  // answered yet. The same caution holds.
  bool OthersSupport(mvcc::FeatureLevel level) const;

  // OK once this member has applied a feature level of at least `level`. What is proposed after
  // that reaches no program that is too old for it. The level never falls, so call this only for a
  // request that needs it and that its caller may make. FailedPrecondition, naming the member: one
  // runs etcd or an older etcdd, or does not answer; nothing was written then.
  void Require(mvcc::FeatureLevel level, Done done);

  // The answer is the cluster's version, "3.7".
  using DowngradeDone = absl::AnyInvocable<void(absl::StatusOr<std::string>)>;
  void ValidateDowngrade(std::string target, DowngradeDone done);
  // FailedPrecondition: a member runs etcd.
  void EnableDowngrade(std::string target, DowngradeDone done);
  void CancelDowngrade(DowngradeDone done);
  // Stops emulating an older etcd, and raises the cluster to etcdd's own version; only a downgrade
  // reverts that. kNotLeader: this member is not the leader. FailedPrecondition: a member runs
  // etcd, or does not say what it runs.
  void LeaveOldLevel(Done done);

 private:
  struct Answer {
    membership::Member member;
    std::optional<membership::PeerVersion> version;  // nullopt: it does not answer
  };
  using AnswersDone = absl::AnyInvocable<void(const std::vector<Answer>&)>;
  bool HasNewConnection() const;
  void Remember(const Answer& answer);
  void AskOthers(AnswersDone done);
  absl::Status CheckMayRise(mvcc::FeatureLevel level, const std::vector<Answer>& others) const;
  void ProposeDowngrade(const std::string& target, DowngradeDone done);
  void Decide(const std::vector<std::optional<membership::Version>>& versions);
  std::string ShortClusterVersion() const;

  const Parts parts_;
  const std::optional<membership::Release> joined_;
  const Timeouts timeouts_;
  std::set<uint64_t> etcd_members_;
  std::set<uint64_t> members_with_other_rules_;
  std::set<uint64_t> too_old_members_;                         // as of their last answers
  std::map<uint64_t, mvcc::FeatureLevel> feature_levels_max_;  // by member
  // By member: when the connection began that stood at its last answer.
  std::map<uint64_t, std::optional<absl::Duration>> answered_on_;
  base::TimerId timer_ = 0;
  bool asking_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
