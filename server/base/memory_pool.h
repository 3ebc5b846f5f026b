#pragma once

// Memory accounting. A MemoryPool counts bytes. A Reservation is one user's share of a pool. A
// MemoryQueue grants reservations in the order of the requests.
//
//   Reservation body(&requests);   // counts until it is destroyed
//   body.Set(text.size());
//
//   queue.Add({bytes, [](absl::StatusOr<MemoryQueue::Permit> permit) { ... }});
//   queue.LetIn([&](uint64_t bytes) { return queue.bytes() + bytes <= most; });
//
// These classes enforce no limit. Whether a request fits depends on several pools, so their owner
// decides.
//
// Not thread-safe.

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"

namespace etcdd::base {

class MemoryPool {
 public:
  int64_t bytes() const { return bytes_; }
  void Add(int64_t change) {
    for (MemoryPool* pool = this; pool != nullptr; pool = pool->whole_) pool->bytes_ += change;
  }
  // Returns whether the count has grown.
  bool Set(size_t bytes) {
    const int64_t change = static_cast<int64_t>(bytes) - bytes_;
    if (change != 0) Add(change);
    return change > 0;
  }

 private:
  friend class Reservation;
  MemoryPool* whole_ = nullptr;
  int64_t bytes_ = 0;
};

// A reservation can be the pool of other reservations. It must not be moved while it is.
class Reservation : public MemoryPool {
 public:
  // `whole` must stay alive while this holds any bytes. If it is null, no pool counts them.
  explicit Reservation(MemoryPool* whole, size_t bytes = 0) {
    whole_ = whole;
    Set(bytes);
  }
  Reservation(Reservation&& other) noexcept : MemoryPool(other) { other.bytes_ = 0; }
  ~Reservation() { Set(0); }

  bool IsIn(const MemoryPool& pool) const { return whole_ == &pool; }
  void MoveTo(MemoryPool* whole) {
    const int64_t bytes = bytes_;
    Add(-bytes);
    whole_ = whole;
    Add(bytes);
  }
};

class MemoryQueue {
 public:
  // The memory granted to a waiter; destroying it releases the memory. It may outlive the queue.
  struct Permit {
    std::shared_ptr<MemoryPool> pool;
    Reservation reserved;
  };
  using OnPermit = absl::AnyInvocable<void(absl::StatusOr<Permit> permit)>;
  struct Waiter {
    uint64_t bytes = 0;
    OnPermit on_permit;
    bool is_guess = false;  // `bytes` is an estimate, and fewer would do
  };
  // Valid until the waiter's callback starts.
  using Place = std::list<Waiter>::iterator;

  Place Add(Waiter waiter) { return waiting_.insert(waiting_.end(), std::move(waiter)); }
  void Remove(Place place) { waiting_.erase(place); }
  // Grants a permit to the first waiter, and repeats while `fits` accepts the next one's bytes. The
  // callbacks may use the queue.
  void LetIn(absl::FunctionRef<bool(uint64_t bytes)> fits);
  // Removes and returns the waiters with `is_guess`.
  std::list<Waiter> TakeGuesses();
  // Fails all waiters with `status`.
  void RefuseAll(const absl::Status& status);

  // The bytes that all permits hold.
  uint64_t bytes() const { return static_cast<uint64_t>(permits_->bytes()); }
  const std::list<Waiter>& waiting() const { return waiting_; }

 private:
  Waiter TakeFirst();

  const std::shared_ptr<MemoryPool> permits_ = std::make_shared<MemoryPool>();
  std::list<Waiter> waiting_;
  bool letting_in_ = false;
};

}  // namespace etcdd::base
