#pragma once

// The member that runs in this process, as gRPC services and HTTP endpoints see it: its replicated
// state, its role in raft, and linearizable reads. It has no accessors for the classes that serve
// requests; each service gets the ones that it uses (rpc/services.h).
//
// Confined to the loop.

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "server/member/components.h"
#include "server/member/member_core.h"
#include "server/membership/cluster_version.h"

namespace etcdd::server {

class LocalMember : public MemberCore {
 public:
  const EtcdServerOptions& options() const { return own_.options; }
  const base::Clock& clock() const { return *own_.host.clock; }
  base::Strand& strand() const { return *own_.host.strand; }
  ServerMetrics& metrics() const { return *own_.metrics; }
  Top& top() const { return *own_.top; }  // load statistics for `etcddutl top`
  base::ClientMemory* client_memory() const { return own_.host.clients; }
  MemoryAccounting& memory() const { return *own_.memory; }
  Proposals& proposals() const { return *own_.proposals; }
  const DiskWatch& disk() const { return *own_.disk; }
  Serving& serving() const { return *own_.serving; }

  // --- The replicated state ---

  const mvcc::Backend& backend() const { return *own_.state->backend(); }
  std::string storage_version() const { return membership::StorageVersion(cluster()); }
  const apply::Quota& quota() const { return *own_.quota; }
  const DiskGuard& disk_guard() const { return *own_.disk_guard; }
  mvcc::Store& store() const { return own_.state->store(); }
  auth::AuthStore& auth() const { return own_.state->auth(); }
  const lease::Lessor& lessor() const { return own_.state->lessor(); }
  const membership::Cluster& cluster() const { return own_.state->cluster(); }
  const apply::AlarmStore& alarms() const { return own_.state->alarms(); }
  const apply::PrefixQuotas& prefix_quotas() const { return own_.state->prefix_quotas(); }
  ApplyLoop& apply_loop() const { return *own_.apply; }
  uint64_t applied_term() const { return own_.apply->term(); }
  uint64_t applied_index() const { return own_.apply->index(); }
  void AppendHeader(std::string* out) const final { AppendHeader(store().revision(), out); }
  void AppendHeader(int64_t revision, std::string* out) const {
    apply::AppendHeader(own_.identity, revision, applied_term(), out);
  }
  void LinearizableRead(LinearizableReader::Ready ready) final {
    own_.reader->Read(std::move(ready));
  }
  // OK once everything up to `index` is applied; kTimeout when that takes longer than a second.
  void WhenApplied(uint64_t index, LinearizableReader::Ready done);

  // --- Its role in the cluster ---

  const apply::Identity& identity() const { return own_.identity; }
  uint64_t committed_index() const { return own_.raft->node().committed(); }
  raft::NodeStatus RaftStatus() const { return own_.raft->Status(); }
  Leadership& leadership() const { return *own_.leadership; }
  uint64_t leader() const { return own_.leadership->leader(); }
  bool has_leader() const final { return leader() != raft::kNoNode; }
  // It has a leader, or lost one to a later term or an exit less than an election timeout ago.
  bool expects_leader() const { return own_.leadership->ExpectsLeader(); }
  bool is_leader() const final { return own_.raft->node().state() == raft::StateType::kLeader; }
  bool is_learner() const { return own_.raft->node().IsLearner(); }
  bool is_standby() const { return own_.options.standby && is_learner(); }
  Standbys& standbys() const { return *own_.standbys; }
  // Whether it serves only what etcd's learners serve (CLUS-031). A standby serves everything,
  // unless its data is corrupt.
  bool refuses_as_learner() const;
  uint64_t raft_term() const final { return own_.raft->node().term(); }
  bool ready() const { return own_.on_ready == nullptr; }  // after Start
  bool stopped() const final { return own_.stopped; }

  // This member cannot go on, and stops (EtcdServerParts::on_fatal). A leader whose storage is
  // damaged first transfers the leadership.
  virtual void Fail(const absl::Status& status) = 0;

 protected:
  LocalMember(EtcdServerParts parts, EtcdServerOptions options)
      : own_(std::move(parts), std::move(options)) {}

  Components own_;

 private:
  ProposalId Propose(apply::RequestKind kind, std::string_view body, Done done, Proposer proposer,
                     const auth::AuthInfo& who) final;
  ProposalId ProposeWithinQuota(apply::RequestKind kind, std::string_view body, int64_t cost,
                                Done done, const auth::AuthInfo& who) final;
  void ProposeMemberChange(raft::ConfChangeType type, uint64_t id, std::string context,
                           Done done) final;
  void TransferLeader(uint64_t target) final { own_.raft->TransferLeader(target); }
  void CatchUp(LinearizableReader::Ready ready) final {
    own_.reader->WhenApplied(own_.raft->node().committed(), own_.request_timeout, std::move(ready));
  }
  void AskLeader(PeerRequest request, PeerClient::Done done) final;
  bool is_only_voter() const final { return cluster().Voters().size() == 1; }
  double LogPartOf(uint64_t id) const final;
};

}  // namespace etcdd::server
