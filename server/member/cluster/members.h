#pragma once

// The members of the cluster: changes that clients and other members ask for, what they do once
// they are committed, and whom the transport talks to. Rules: membership/reconfig_check.h.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "mvcc/backend/view.h"
#include "raft/conf_change.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/member/member_core.h"
#include "server/member/network.h"
#include "server/membership/cluster.h"
#include "server/membership/etcd_release.h"
#include "server/membership/reconfig_check.h"
#include "server/membership/replaced_etcd.h"
#include "server/metrics/server_metrics.h"

namespace etcdd::server {

class Members {
 public:
  // Borrowed, outliving this.
  struct Parts {
    base::Strand* strand = nullptr;
    const base::Clock* clock = nullptr;
    membership::Cluster* cluster = nullptr;
    const Network* network = nullptr;
    ServerMetrics* metrics = nullptr;
    MemberCore* member = nullptr;
    // The learners that do not count against Options::learners_max: the standbys.
    std::function<std::vector<uint64_t>()> standbys = [] { return std::vector<uint64_t>(); };
    std::function<bool(uint64_t)> cannot_catch_up = [](uint64_t) { return false; };
  };
  struct Options {
    std::string name;  // of this member
    std::vector<std::string> client_urls;
    bool strict_reconfig_check = true;
    absl::Duration tick_interval;
    absl::Duration request_timeout;
    std::optional<membership::Release> joined_release = std::nullopt;      // as EtcdServerOptions
    std::optional<membership::ReplacedEtcd> replaced_etcd = std::nullopt;  // likewise
    uint64_t learners_max = 1;
    bool keeps_removed_out = false;  // as Cluster::KeepsOut
  };

  Members(const Parts& parts, Options options) : parts_(parts), options_(std::move(options)) {}

  // Tells the cluster this member's name and client URLs. One `done` runs, when they are committed.
  // Until then each call proposes them again: a new leader may lack the previous proposal, and an
  // image may contain it, so that it is never applied here.
  // With `founding_id` the entry carries that bootstrap id. It is then proposed once, and only
  // while this member leads.
  void Publish(std::function<void()> done, std::optional<uint64_t> founding_id = std::nullopt);
  bool published() const { return published_; }
  // A message to the leader is lost. If that may have been the proposal of Publish, it is repeated
  // as soon as such losses end.
  void OnLeaderUnreachable();
  // Says in the log, unless it says so already, that etcd 3.7 has a part in it (Cluster::met_etcd),
  // and which etcd was replaced. From that entry on all members of etcdd know. `beside_etcd`: a
  // member runs etcd.
  void NoteEtcd(bool beside_etcd);

  // Whether the cluster keeps a majority with the change, as far as this member can see. Add and
  // Remove begin with these.
  absl::Status CheckAdd(const std::vector<std::string>& peer_urls, bool is_learner) const;
  absl::Status CheckRemove(uint64_t id) const;

  // --- Changes. OK once the change is applied here; the reply is empty. ---

  // The answer is the new member's id, derived from its URLs and the time (CLUS-001).
  using AddDone = absl::AnyInvocable<void(absl::StatusOr<uint64_t> id)>;
  void Add(std::vector<std::string> peer_urls, bool is_learner, AddDone done);
  void Remove(uint64_t id, Done done);
  void Update(uint64_t id, std::vector<std::string> peer_urls, Done done);
  // Decided by the leader: passed on to it (CLUS-014), with the caller's token, for which etcd
  // asks.
  void Promote(uint64_t id, Done done, const std::string& token = {});
  // The same, only if this member leads. Whoever passed it on has asked for the caller's rights;
  // and who speaks on peer URLs could write to the log himself.
  void PromoteHere(uint64_t id, Done done);

  // --- The steps of replacement.h ---

  // Whether the cluster may remove this member, add a learner, and promote that one.
  absl::Status CheckReplace(uint64_t id) const;
  // Without the checks of Remove and Add. The removal leaves a vacancy.
  void RemoveForRepair(uint64_t id, Done done);
  void ProposeAddition(const membership::Member& member, uint64_t learners_max, AddDone done);
  // The member that a repair has removed, until its URLs are taken, an operator removes it too, or
  // the cluster is forced anew. Null also if this process has not applied that removal itself. It
  // is not replicated, and must not decide what an entry does.
  const membership::Member* Vacancy(uint64_t id) const;
  const std::vector<membership::Member>& vacancies() const { return vacancies_; }
  const Network& network() const { return *parts_.network; }
  std::vector<uint64_t> standbys() const { return parts_.standbys(); }
  // The limit for additions that this member proposes.
  uint64_t learners_max() const;

  // --- Committed changes ---

  // After an error nothing has happened. A base::RequestError: the change does not fit any more.
  // Any other: it cannot be read.
  absl::Status Apply(const raft::ConfChange& change, mvcc::Batch& batch);
  // Tells the transport who the members are now; `former` are those it knows.
  void Connect(absl::Span<const membership::Member> former);

 private:
  uint64_t self() const { return parts_.cluster->local_member_id(); }
  std::string OwnAttributes() const;
  void PublishAfter(absl::Duration delay);
  absl::Status CheckReconfiguration(
      absl::FunctionRef<absl::Status(const membership::Connections&)> check) const;
  void AskLeaderToPromote(uint64_t id, const std::string& token, Done done);
  void PromoteOnceReady(uint64_t id, absl::Duration at_latest, Done answer);
  void TrackVacancies(const raft::ConfChange& removal);
  void FillVacancies(const std::vector<std::string>& peer_urls);
  absl::Status ApplyRemoval(uint64_t id, mvcc::Batch& batch, bool keep_out = false);
  absl::Status ApplyUpdate(membership::Member member, mvcc::Batch& batch);
  absl::Status ApplyPromotion(uint64_t id, mvcc::Batch& batch);
  absl::Status ApplyAddition(membership::MemberChange change, mvcc::Batch& batch);
  void Admit(membership::Member member, mvcc::Batch& batch);
  void ConnectTo(const membership::Member& member);
  void Disconnect(uint64_t id);

  const Parts parts_;
  const Options options_;
  std::vector<membership::Member> vacancies_;
  uint64_t publish_attempts_ = 0;
  std::function<void()> publish_again_;  // null: the last proposal must not be repeated
  base::TimerId publish_timer_ = 0;
  bool published_ = false;
  bool noting_etcd_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
