#include "server/consensus/throttle.h"

#include <algorithm>
#include <utility>

namespace etcdd::consensus {
namespace {

// Unused credit lasts so many ticks. A follower must take the bursts of a leader with its own rate.
constexpr int kLeaderBurstTicks = 2;
constexpr int kFollowerBurstTicks = 10;
// While a leader pays off a large put, others may borrow this part of its size.
constexpr uint64_t kBorrowedPart = 8;

uint64_t MemoryOf(const raft::Message& message) {
  return sizeof message + message.entries.size() * sizeof(raft::Entry) +
         raft::PayloadBytes(message.entries);
}

}  // namespace

Throttle::Throttle(Parts parts, const Options& options)
    : parts_(std::move(parts)), options_(options), window_(options.window_bytes) {}

void Throttle::SetLimits(uint64_t bytes_per_second, uint64_t allowed_bytes) {
  bytes_per_second_ = bytes_per_second;
  allowed_bytes_ = allowed_bytes;
}

bool Throttle::PassFreely(uint64_t bytes) {
  if (bytes_per_second_ != UINT64_MAX || bytes > allowed_bytes_) return false;
  if (!puts_.empty() || !appends_.empty()) return false;
  allowed_bytes_ -= bytes;
  return true;
}

bool Throttle::Pass(uint64_t put_bytes) {
  if (put_bytes > allowed_bytes_) return false;
  if (put_bytes > 0 && bytes_per_second_ != UINT64_MAX) {
    const auto bytes_in = [this](absl::Duration time) {
      return static_cast<double>(bytes_per_second_) * absl::ToDoubleSeconds(time);
    };
    const absl::Duration now = parts_.clock->Monotonic();
    const int burst_ticks = leads() ? kLeaderBurstTicks : kFollowerBurstTicks;
    credit_bytes_ = std::min(credit_bytes_ + bytes_in(now - std::exchange(credited_at_, now)),
                             bytes_in(burst_ticks * options_.tick_interval));
    const uint64_t loan = leads() ? last_put_bytes_ / kBorrowedPart : 0;
    if (credit_bytes_ >= 0) {
      last_put_bytes_ = put_bytes;
    } else if (put_bytes > loan || -credit_bytes_ > static_cast<double>(last_put_bytes_ + loan)) {
      enforced_rate_ = bytes_per_second_;
      return false;
    }
    credit_bytes_ -= static_cast<double>(put_bytes);
  }
  allowed_bytes_ -= put_bytes;
  return true;
}

bool Throttle::HasPuts(const raft::Entry& entry) const {
  return entry.type == raft::EntryType::kNormal && parts_.has_puts(entry.data.view());
}

void Throttle::Step(raft::Message message) {
  if (message.type == raft::MessageType::kProp) return AddForwarded(std::move(message));
  if (message.type == raft::MessageType::kApp) return AddAppend(std::move(message));
  const bool is_heartbeat = message.type == raft::MessageType::kHeartbeat;
  parts_.step(std::move(message));
  // No timer does this: a late append would make a dead leader seem alive.
  if (is_heartbeat) FlushAppends();
}

void Throttle::OnTick() {
  window_.OnTick(parts_.clock->Monotonic());
  DropAppendsBefore(parts_.node->term());
  writes_.EraseIf([this](const Write& write) { return !CheckWanted(write); });
  puts_.EraseIf([this](const Put& put) {
    if (put.id != 0) {
      if (CheckWanted(put)) return false;
      own_put_bytes_ -= put.bytes();
      return true;
    }
    if (parts_.clock->Monotonic() < put.deadline) return false;
    peer_bytes_ -= MemoryOf(put.message);
    return true;
  });
}

bool Throttle::HoldsAnyUpTo(uint64_t id) const {
  const auto matches = [id](const Write& write) { return write.id != 0 && write.id <= id; };
  return writes_.AnyFirst(matches) || puts_.AnyFirst(matches);
}

uint64_t Throttle::next_bytes() const {
  if (!leads() && !appends_.empty()) return NewPutBytes(appends_.front());
  return puts_.empty() ? 0 : puts_.front().bytes();
}

uint64_t Throttle::MemoryBytes() const { return writes_.bytes() + own_put_bytes_ + peer_bytes_; }

// --- This member's proposals ---------------------------------------------------------------------

void Throttle::Propose(uint64_t id, base::Bytes data, std::optional<WriterId> writer) {
  Write write{writer.value_or(WriterId()), id, std::move(data)};
  // A delete may free the space for which the puts in the window wait.
  const bool is_space_short = window_.is_narrowed() || !puts_.empty();
  if (!(options_.has_window || window_.is_narrowed()) || !writer.has_value() ||
      (is_space_short && !parts_.has_puts(write.data.view()))) {
    return AddOwn(std::move(write));
  }
  const absl::Duration now = parts_.clock->Monotonic();
  // The window may be full of puts that wait for the disk, where this one can pass them.
  const bool can_pass = !puts_.empty() && !puts_.Contains(*writer);
  if (writes_.empty() && window_.IsOpen(now)) {
    window_.Add(id, write.bytes(), now);
  } else if (writes_.Contains(*writer) || !(can_pass || window_.TakeAllowance(write.bytes()))) {
    if (writes_.empty()) held_counted_at_ = now;
    return writes_.Push(std::move(write));
  }
  AddOwn(std::move(write));
}

void Throttle::AddOwn(Write write) {
  if ((forwards_puts() && puts_.empty()) || PassFreely(write.bytes()) ||
      !parts_.has_puts(write.data.view())) {
    return parts_.proposals->Add(write.id, std::move(write.data), /*as_leader=*/false);
  }
  own_put_bytes_ += write.bytes();
  puts_.Push({std::move(write)});
}

bool Throttle::CheckWanted(const Write& write) {
  if (parts_.owner->IsWanted(write.id)) return true;
  unwanted_.push_back(write.id);
  return false;
}

void Throttle::FlushWrites() {
  if (writes_.empty()) return;
  const absl::Duration now = parts_.clock->Monotonic();
  held_time_ += now - std::exchange(held_counted_at_, now);
  while (!writes_.empty() && window_.IsOpen(now)) {
    Write write = writes_.Pop();
    if (!CheckWanted(write)) continue;
    window_.Add(write.id, write.bytes(), now);
    AddOwn(std::move(write));
  }
}

void Throttle::Flush() {
  FlushWrites();
  FlushPuts();
  // Their requests would hold memory until they time out.
  for (const uint64_t id : std::exchange(unwanted_, {})) {
    parts_.owner->OnLost(id, ProposalQueue::Loss::kUnwanted);
  }
}

std::vector<uint64_t> Throttle::TakeOwn() {
  std::vector<uint64_t> ids;
  const auto take = [&](const Write& write) {
    if (write.id == 0 || !parts_.has_puts(write.data.view())) return false;
    ids.push_back(write.id);
    return true;
  };
  puts_.EraseIf(take);
  own_put_bytes_ = 0;
  writes_.EraseIf(take);
  return ids;
}

// --- On a leader ---------------------------------------------------------------------------------

void Throttle::AddForwarded(raft::Message message) {
  if (!leads() || PassFreely(raft::PayloadBytes(message.entries))) {
    return parts_.proposals->AddForwarded(std::move(message));
  }
  std::vector<raft::Entry> others;
  for (raft::Entry& entry : std::exchange(message.entries, {})) {
    if (!HasPuts(entry)) {
      others.push_back(std::move(entry));
    } else if (peer_bytes_ < options_.peer_bytes_max) {
      Put put{{{.client = message.from}, 0, entry.data},
              message,
              parts_.clock->Monotonic() + options_.request_timeout};
      put.message.entries.push_back(std::move(entry));
      peer_bytes_ += MemoryOf(put.message);
      puts_.Push(std::move(put));
    }
  }
  message.entries = std::move(others);
  if (!message.entries.empty()) parts_.proposals->AddForwarded(std::move(message));
}

void Throttle::FlushPuts() {
  while (!puts_.empty() &&
         (leads() ? Pass(puts_.front().bytes()) : forwards_puts() || puts_.front().id == 0)) {
    Put put = puts_.Pop();
    if (put.id == 0) {
      peer_bytes_ -= MemoryOf(put.message);
      parts_.proposals->AddForwarded(std::move(put.message));
      continue;
    }
    own_put_bytes_ -= put.bytes();
    if (CheckWanted(put)) parts_.proposals->Add(put.id, std::move(put.data), /*as_leader=*/false);
  }
}

// --- On a follower -------------------------------------------------------------------------------

uint64_t Throttle::NewPutBytes(const raft::Message& append) const {
  const uint64_t last = parts_.node->last_index();
  if (append.index > last) return 0;  // raft rejects it
  uint64_t bytes = 0;
  for (const raft::Entry& entry : append.entries) {
    if (entry.index > last && HasPuts(entry)) bytes += entry.data.size();
  }
  return bytes;
}

void Throttle::AddAppend(raft::Message append) {
  if (PassFreely(raft::PayloadBytes(append.entries)) || append.term < parts_.node->term()) {
    return parts_.step(std::move(append));
  }
  DropAppendsBefore(append.term);
  FlushAppends();
  if (appends_.empty()) {
    if (Pass(NewPutBytes(append))) return parts_.step(std::move(append));
    // Without an answer, a leader that probes would send the entries again at each heartbeat.
    raft::Message probe = append;
    probe.entries.clear();
    parts_.step(std::move(probe));
  }
  if (append.entries.empty() || peer_bytes_ >= options_.peer_bytes_max) return;
  peer_bytes_ += MemoryOf(append);
  appends_.push_back(std::move(append));
}

void Throttle::FlushAppends() {
  while (!appends_.empty() && Pass(NewPutBytes(appends_.front()))) {
    raft::Message append = std::move(appends_.front());
    appends_.pop_front();
    peer_bytes_ -= MemoryOf(append);
    parts_.step(std::move(append));
  }
}

void Throttle::DropAppendsBefore(uint64_t term) {
  for (; !appends_.empty() && appends_.front().term < term; appends_.pop_front()) {
    peer_bytes_ -= MemoryOf(appends_.front());
  }
}

}  // namespace etcdd::consensus
