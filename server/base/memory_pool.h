#pragma once

// The one way to reserve memory. A pool is a sum of bytes; a reservation is the part that one thing
// has in it; a queue hands out reservations in the order in which they were asked for.
//
//   Reservation body(&requests);   // counts until it is destroyed
//   body.Set(text.size());
//
//   queue.Add({bytes, [](absl::StatusOr<MemoryQueue::Permit> permit) { ... }});
//   queue.LetIn([&](uint64_t bytes) { return queue.bytes() + bytes <= most; });
//
// None of them knows a limit. What fits depends on several pools, so their owner decides that.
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
  // Returns whether it has grown.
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

// It is a pool for its own parts, too. Then it must not be moved.
class Reservation : public MemoryPool {
 public:
  // `whole` lives as long as this holds any bytes. Null: nobody counts.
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
  // What a waiter gets. It may outlive the queue.
  struct Permit {
    std::shared_ptr<MemoryPool> pool;
    Reservation reserved;
  };
  using OnPermit = absl::AnyInvocable<void(absl::StatusOr<Permit> permit)>;
  struct Waiter {
    uint64_t bytes = 0;
    OnPermit on_permit;
    bool is_guess = false;  // it can do with fewer bytes
  };
  // Valid until the waiter's turn begins.
  using Place = std::list<Waiter>::iterator;

  Place Add(Waiter waiter) { return waiting_.insert(waiting_.end(), std::move(waiter)); }
  void Remove(Place place) { waiting_.erase(place); }
  // Gives the first waiter its turn as long as `fits` its bytes. A turn may use the queue.
  void LetIn(absl::FunctionRef<bool(uint64_t bytes)> fits);
  // Takes the guesses out of the queue.
  std::list<Waiter> TakeGuesses();
  // Gives all waiters `status` in place of a pass.
  void RefuseAll(const absl::Status& status);

  // Of all passes.
  uint64_t bytes() const { return static_cast<uint64_t>(permits_->bytes()); }
  const std::list<Waiter>& waiting() const { return waiting_; }

 private:
  Waiter TakeFirst();

  const std::shared_ptr<MemoryPool> permits_ = std::make_shared<MemoryPool>();
  std::list<Waiter> waiting_;
  bool letting_in_ = false;
};

}  // namespace etcdd::base
