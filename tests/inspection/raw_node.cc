// Short ways into a raft node and out of it, which the server does not take.

#include "raft/raw_node.h"

#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/raft.pb.h"
#include "raft/describe.h"
#include "raft/raft.h"
#include "server/base/check.h"

namespace etcdd::raft {

base::Bytes Encode(const ConfChangeV2& change) {
  if (change.LeaveJoint() && change.context.empty()) return base::Bytes();
  raftpb::ConfChangeV2 message;
  message.set_transition(static_cast<raftpb::ConfChangeTransition>(change.transition));
  for (const ConfChangeSingle& single : change.changes) {
    raftpb::ConfChangeSingle* out = message.add_changes();
    out->set_type(static_cast<raftpb::ConfChangeType>(single.type));
    out->set_node_id(single.node_id);
  }
  if (!change.context.empty()) message.set_context(std::string(change.context.view()));
  return base::Bytes::Copy(message.SerializeAsString());
}

absl::Status RawNode::Propose(base::Bytes data) {
  return StepRequest(MessageType::kProp, EntryType::kNormal, std::move(data));
}

absl::Status RawNode::ProposeConfChange(const ConfChangeV2& change) {
  return StepRequest(MessageType::kProp, EntryType::kConfChangeV2, Encode(change));
}

ConfState RawNode::ApplyConfChange(const ConfChange& change) {
  return raft_->ApplyConfChange(AsV2(change));
}

ConfState RawNode::ApplyConfChange(const ConfChangeV2& change) {
  return raft_->ApplyConfChange(change);
}

void RawNode::ForgetLeader() { StepLocal(MessageType::kForgetLeader); }

Ready RawNode::TakeReady() {
  Ready ready;
  TakeReady(&ready);
  return ready;
}

void RawNode::Advance() {
  ETCDD_CHECK_MSG(!raft_->config().async_storage_writes,
                  "Advance must not be called when using AsyncStorageWrites");
  ETCDD_CHECK_MSG(ready_outstanding_, "Advance without a Ready");
  ready_outstanding_ = false;
  // Stepping never adds to the list: that happens when a Ready is taken.
  for (Message& message : steps_on_advance_) {
    const absl::Status status = raft_->Step(std::move(message));
    ETCDD_CHECK_MSG(status.ok(), std::string(status.message()));
  }
  steps_on_advance_.clear();
}

absl::StatusOr<uint64_t> RawNode::EntryTerm(uint64_t index) const {
  return raft_->log().Term(index);
}

HardState RawNode::hard_state() const { return raft_->hard_state(); }

SoftState RawNode::soft_state() const { return raft_->soft_state(); }

bool RawNode::IsVoter() const {
  return raft_->tracker().configuration().voters.Contains(raft_->id());
}

std::string Describe(const ProgressMap& progress) {
  std::string out;
  for (const auto& [id, one] : progress) absl::StrAppend(&out, id, ": ", Describe(one), "\n");
  return out;
}

std::string RawNode::DescribeProgress() const {
  if (raft_->state() != StateType::kLeader) return {};
  return Describe(raft_->tracker().progress());
}

void RawNode::SetRandomizedElectionTimeout(int ticks) {
  ETCDD_CHECK(ticks > 0);
  raft_->set_randomized_election_timeout(ticks);
}

}  // namespace etcdd::raft
