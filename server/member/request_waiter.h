#pragma once

// Request id -> the caller waiting for its entry to be applied. Every waiter is answered exactly
// once: by the applied entry, by its timeout, or when the server stops.
//
// Ids grow (request_id.h) and all waiters share one timeout, so they stand in one queue by id and
// by deadline at once, and since entries are applied in about the order they were proposed, who is
// looked for stands at its front.
//
// Confined to the loop.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/check.h"
#include "server/base/memory_account.h"
#include "server/base/reply.h"
#include "server/base/write_answer.h"

namespace etcdd::server {

// How a request is answered: OK and the serialized response message, or an error.
using Done = absl::AnyInvocable<void(absl::Status status, base::Reply reply)>;

// Kind of a request whose time is not measured.
inline constexpr int kNotTimed = -1;

class RequestWaiter {
 public:
  struct Waiter {
    Done done;
    absl::Duration started;
    int kind = 0;
    base::WriteState state = base::WriteState::kUnsent;  // never goes back
    base::MemoryOwner* owner = nullptr;  // lives as long as `done`
  };

  // `bytes`: what the request holds in memory while it waits; `kind` is the caller's and comes back
  // with the waiter. Requires: `id` is greater than all before, but for the turn of its 64 bits,
  // and `now + timeout` not less.
  void Register(uint64_t id, absl::Duration now, absl::Duration timeout, size_t bytes, int kind,
                Done done) {
    ETCDD_CHECK(done != nullptr);
    queue_.push_back({id, bytes, now + timeout, {std::move(done), now, kind}});
    ++size_;
    waiting_bytes_ += bytes;
  }

  // Who waits for this id, or nullopt when nobody does (any more).
  std::optional<Waiter> Take(uint64_t id) {
    const size_t position = Find(id);
    if (position == queue_.size()) return std::nullopt;
    return TakeAt(position);
  }

  bool Contains(uint64_t id) const { return Find(id) < queue_.size(); }
  // Its client has given up. It waits on, since its entry still takes memory.
  void MarkUnwanted(uint64_t id) {
    if (const size_t position = Find(id); position < queue_.size()) queue_[position].wanted = false;
  }
  // False: nobody waits for this id.
  bool MarkSent(uint64_t id) {
    const size_t position = Find(id);
    if (position == queue_.size()) return false;
    queue_[position].waiter.state = base::WriteState::kSent;
    return true;
  }
  void SetOwner(uint64_t id, base::MemoryOwner* owner) {
    if (const size_t at = Find(id); at < queue_.size()) queue_[at].waiter.owner = owner;
  }
  bool IsWanted(uint64_t id) const {
    const size_t position = Find(id);
    return position < queue_.size() && queue_[position].wanted;
  }
  size_t size() const { return size_; }
  uint64_t waiting_bytes() const { return waiting_bytes_; }

  // Those whose time is up, oldest first.
  std::vector<Waiter> TakeExpired(absl::Duration now) {
    std::vector<Waiter> expired;
    while (!queue_.empty() && queue_.front().deadline <= now) expired.push_back(TakeAt(0));
    return expired;
  }

  std::vector<Waiter> TakeAll() { return TakeExpired(absl::InfiniteDuration()); }

  void CheckInvariants() const {
    size_t count = 0;
    uint64_t bytes = 0;
    for (size_t i = 0; i < queue_.size(); ++i) {
      if (queue_[i].waiter.done == nullptr) continue;
      ETCDD_CHECK(Find(queue_[i].id) == i);
      ETCDD_CHECK(queue_.front().deadline <= queue_[i].deadline);
      ++count;
      bytes += queue_[i].bytes;
    }
    ETCDD_CHECK(count == size_);
    ETCDD_CHECK(bytes == waiting_bytes_);
    ETCDD_CHECK(queue_.empty() || queue_.front().waiter.done != nullptr);
  }

 private:
  struct Waiting {
    uint64_t id;
    size_t bytes;
    absl::Duration deadline;
    Waiter waiter;  // without `done` once it was taken
    bool wanted = true;
  };

  // Position of the one who waits for `id`; the queue's size when there is none.
  size_t Find(uint64_t id) const {
    if (queue_.empty()) return 0;
    // Ids nearly always follow each other without a gap.
    const uint64_t distance = id - queue_.front().id;
    size_t position = static_cast<size_t>(std::min<uint64_t>(distance, queue_.size() - 1));
    if (queue_[position].id != id) {
      const auto found = std::lower_bound(
          queue_.begin(), queue_.end(), distance, [this](const Waiting& waiting, uint64_t wanted) {
            return waiting.id - queue_.front().id < wanted;
          });
      position = static_cast<size_t>(found - queue_.begin());
    }
    const bool waits = position < queue_.size() && queue_[position].id == id &&
                       queue_[position].waiter.done != nullptr;
    return waits ? position : queue_.size();
  }

  // Requires: somebody waits there.
  Waiter TakeAt(size_t position) {
    Waiting& waiting = queue_[position];
    ETCDD_CHECK(waiting.waiter.done != nullptr);
    waiting_bytes_ -= waiting.bytes;
    --size_;
    Waiter waiter = std::move(waiting.waiter);
    waiting.waiter.done = nullptr;
    while (!queue_.empty() && queue_.front().waiter.done == nullptr) queue_.pop_front();
    return waiter;
  }

  std::deque<Waiting> queue_;  // the front one waits
  size_t size_ = 0;
  uint64_t waiting_bytes_ = 0;
};

}  // namespace etcdd::server
