#include "server/consensus/proposal_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace etcdd::consensus {

void ProposalQueue::Add(uint64_t id, base::Bytes data, bool as_leader) {
  const uint64_t term = as_leader && leads() ? node_->term() : 0;
  unsent_.push_back({.id = id, .data = std::move(data), .term = term, .as_leader = as_leader});
  has_unsent_as_leader_ |= as_leader;
}

void ProposalQueue::Add(const raft::ConfChange& change) {
  unsent_.push_back({.id = change.id, .data = raft::Encode(change), .changes_members = true});
}

void ProposalQueue::AddForwarded(raft::Message message) {
  Forwarded forwarded{std::move(message), absl::ZeroDuration()};
  if (!held_.empty()) FlushForwarded();
  if (Step(forwarded)) return;
  if (held_.size() >= kHeldMessagesMax || held_bytes_ >= limits_.held_bytes_max) return;
  forwarded.held_until = clock_->Monotonic() + limits_.held_for_max;
  held_bytes_ += raft::PayloadBytes(forwarded.message.entries);
  held_.push_back(std::move(forwarded));
}

bool ProposalQueue::Flush() {
  bool happened = !held_.empty() && FlushForwarded();
  happened |= !unsent_.empty() && FlushOwn();
  if (!std::exchange(removal_proposed_, false)) return happened;
  owner_->OnRemovalProposed();
  return true;
}

bool ProposalQueue::RaftTakesProposals() const {
  return node_->leader() != raft::kNoNode && node_->transfer_target() == raft::kNoNode &&
         !(node_->storage_full() && leads());
}

// Raft ignores a change while it has not applied the one before. Other members may have applied and
// answered that one already, and their clients go on to the next. A new leader of etcd even ignores
// it until it has applied the entries of earlier terms, so a follower gives it a tick for that.
bool ProposalQueue::AdmitChange(const raft::ConfChangeV2& change, uint64_t* removal_told_in) {
  if (!leads()) return settled_term_ == node_->term();
  if (node_->MayHavePendingConfChange()) return false;
  const bool removes_leader = std::ranges::any_of(change.changes, [this](const auto& single) {
    return single.type == raft::ConfChangeType::kRemoveNode && single.node_id == node_->id();
  });
  if (!removes_leader || node_->conf_state().voters.size() == 1) return true;
  removal_proposed_ |= std::exchange(*removal_told_in, node_->term()) != node_->term();
  return false;
}

bool ProposalQueue::FlushOwn() {
  const uint64_t term = node_->term();
  const bool awaits_verdict = !sent_.empty() && sent_.front().term < term;
  if (awaits_verdict || !RaftTakesProposals()) {
    unsent_have_waited_ = true;
    return false;
  }
  // A client that gave up meanwhile may have asked elsewhere.
  if (std::exchange(unsent_have_waited_, false)) DropUnwanted();
  if (std::exchange(has_unsent_as_leader_, false)) {
    std::stable_partition(unsent_.begin(), unsent_.end(),
                          [](const Proposal& proposal) { return proposal.as_leader; });
  }
  const size_t count = unsent_.size();
  const size_t sent_before = sent_.size();
  std::vector<base::Bytes> batch;
  batch.reserve(count);
  const auto send_batch = [&] {
    if (!batch.empty()) node_->Propose(std::exchange(batch, {})).IgnoreError();
  };
  std::vector<Proposal> waiting;
  std::vector<uint64_t> lost;
  for (Proposal& proposal : unsent_) {
    if (proposal.as_leader && (!leads() || proposal.term != term)) {
      lost.push_back(proposal.id);
      continue;
    }
    if (proposal.changes_members) {
      const raft::ConfChange change = *raft::DecodeConfChange(proposal.data.view());
      if (!AdmitChange(raft::AsV2(change), &proposal.removal_told_in)) {
        waiting.push_back(std::move(proposal));
        continue;
      }
      if (!owner_->MarkSent(proposal.id)) continue;
      send_batch();
      node_->ProposeConfChange(change).IgnoreError();
    } else {
      if (!owner_->MarkSent(proposal.id)) continue;
      batch.push_back(proposal.data);
    }
    proposal.term = term;
    sent_.push_back(std::move(proposal));
  }
  send_batch();
  if (leads()) {
    const uint64_t index = node_->last_index();
    for (size_t i = sent_before; i < sent_.size(); ++i) {
      if (!sent_[i].changes_members) owner_->OnAppended(index, sent_[i].data.view());
    }
  }
  unsent_.clear();
  std::ranges::move(waiting, std::back_inserter(unsent_));
  unsent_have_waited_ = !waiting.empty();
  for (const uint64_t id : lost) owner_->OnLost(id, Loss::kNotLeader);
  return waiting.size() < count;
}

bool ProposalQueue::FlushForwarded() {
  const size_t count = held_.size();
  // What keeps the first one waiting, other than a change of members, keeps all.
  if (leads() && !RaftTakesProposals()) return false;
  held_bytes_ = 0;
  for (Forwarded& forwarded : std::exchange(held_, {})) {
    if (Step(forwarded)) continue;
    held_bytes_ += raft::PayloadBytes(forwarded.message.entries);
    held_.push_back(std::move(forwarded));
  }
  return held_.size() < count;
}

bool ProposalQueue::Step(Forwarded& forwarded) {
  raft::Message& message = forwarded.message;
  // Its member sends it to the next leader. One without a term, from etcd, is passed on.
  if (message.term != 0 && (message.term != node_->term() || !leads())) return true;
  if (has_unsent_as_leader_) FlushOwn();
  if (!RaftTakesProposals() || (has_unsent_as_leader_ && leads())) return false;
  for (const raft::Entry& entry : message.entries) {
    if (entry.type == raft::EntryType::kNormal) continue;
    const auto change = raft::DecodeConfChangeEntry(entry);
    if (change.ok() && !AdmitChange(*change, &forwarded.removal_told_in)) return false;
  }
  const std::vector<raft::Entry> entries = leads() ? message.entries : std::vector<raft::Entry>();
  node_->Step(std::move(message)).IgnoreError();
  const uint64_t index = node_->last_index();
  for (const raft::Entry& entry : entries) {
    if (entry.type == raft::EntryType::kNormal) owner_->OnAppended(index, entry.data.view());
  }
  return true;
}

void ProposalQueue::OnApplied(uint64_t term) {
  applied_term_ = term;
  std::vector<Proposal> again;
  std::vector<uint64_t> unknown;
  for (; !sent_.empty(); sent_.pop_front()) {
    Proposal& proposal = sent_.front();
    if (!owner_->IsAwaited(proposal.id)) continue;
    if (proposal.term >= term) break;
    if (proposal.may_be_in_image) {
      unknown.push_back(proposal.id);
    } else {
      again.push_back(std::move(proposal));
    }
  }
  if (!again.empty()) {
    unsent_.insert(unsent_.begin(), std::make_move_iterator(again.begin()),
                   std::make_move_iterator(again.end()));
    unsent_have_waited_ = true;
  }
  for (const uint64_t id : unknown) owner_->OnLost(id, Loss::kUnknown);
}

void ProposalQueue::OnImage(uint64_t term) {
  for (Proposal& proposal : sent_) proposal.may_be_in_image |= proposal.term <= term;
  OnApplied(term);
}

void ProposalQueue::OnTick() {
  settled_term_ = std::exchange(applied_term_at_tick_, applied_term_);
  DropUnwanted();
  std::erase_if(sent_, [this](const Proposal& sent) { return !owner_->IsAwaited(sent.id); });
  const absl::Duration now = clock_->Monotonic();
  std::erase_if(held_, [this, now](const Forwarded& forwarded) {
    if (now < forwarded.held_until) return false;
    held_bytes_ -= raft::PayloadBytes(forwarded.message.entries);
    return true;
  });
}

void ProposalQueue::DropUnwanted() {
  std::vector<uint64_t> awaited;
  std::erase_if(unsent_, [this, &awaited](const Proposal& unsent) {
    if (owner_->IsWanted(unsent.id)) return false;
    if (owner_->IsAwaited(unsent.id)) awaited.push_back(unsent.id);
    return true;
  });
  // Otherwise their requests would time out, and count as failures.
  for (const uint64_t id : awaited) owner_->OnLost(id, Loss::kUnwanted);
}

uint64_t ProposalQueue::MemoryBytes() const {
  uint64_t bytes = held_bytes_;
  for (const Proposal& proposal : unsent_) bytes += proposal.data.size();
  // A leader's log shares them.
  if (leads()) return bytes;
  for (const Proposal& proposal : sent_) bytes += proposal.data.size();
  return bytes;
}

}  // namespace etcdd::consensus
