#pragma once

// Memory accounting. An account counts bytes in itself, in all accounts above it, and for the
// client that holds them. A MemoryQueue grants bytes to waiting clients in turn.
//
//   MemoryAccount body(&requests, owner);   // counts until it is destroyed
//   body.Set(text.size());
//
// These classes enforce no limit; client_memory.h has the rules.
//
// Confined to one thread, but any thread may call MemoryAccount::bytes.

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace etcdd::base {

// Transient memory is freed by answering and by sending, so others can wait for it. Lasting memory
// stays as long as its client wants.
enum MemoryKind : uint8_t { kTransient, kLasting };

// A connection, or above it a user or the name of a certificate.
struct MemoryOwner : std::enable_shared_from_this<MemoryOwner> {
  static std::shared_ptr<MemoryOwner> Share(MemoryOwner* owner) {
    return owner == nullptr ? nullptr : owner->shared_from_this();
  }
  // What the rules go by: the mean of the connection's bytes and its user's. So a user gains little
  // by many connections, and a modest connection comes before a greedy one of the same user.
  static int64_t Weight(const MemoryOwner* owner, MemoryKind kind) {
    if (owner == nullptr) return 0;
    return (owner->bytes[kind] + (owner->user != nullptr ? *owner->user : *owner).bytes[kind]) / 2;
  }
  void Add(MemoryKind kind, int64_t change) {
    bytes[kind] += change;
    if (user != nullptr) user->bytes[kind] += change;
  }
  int64_t total() const { return bytes[kTransient] + bytes[kLasting]; }

  std::string name;  // the address of a connection
  std::array<int64_t, 2> bytes{};
  int long_requests = 0;  // of a connection: those that may send their rest, until they end
  // Of a connection: the long replies of its unary calls, by stream, until they are sent.
  struct LongReply {
    uint64_t unsent_bytes = 0;
    absl::Duration changed_at;
  };
  absl::flat_hash_map<int32_t, LongReply> long_replies;
  std::shared_ptr<MemoryOwner> user;
  absl::AnyInvocable<void()> disconnect;
};

// It must not be moved or destroyed while accounts below it hold bytes.
class MemoryAccount {
 public:
  explicit MemoryAccount(MemoryKind kind = kTransient) : kind_(kind) {}
  // Both may be null. At most one account on the way to the root has an owner.
  explicit MemoryAccount(MemoryAccount* parent, MemoryOwner* owner = nullptr)
      : parent_(parent),
        owner_(MemoryOwner::Share(owner)),
        kind_(parent != nullptr ? parent->kind_ : kTransient) {}
  MemoryAccount(MemoryAccount&& other) noexcept
      : parent_(other.parent_),
        owner_(std::move(other.owner_)),
        kind_(other.kind_),
        bytes_(other.bytes_.exchange(0, std::memory_order_relaxed)) {}
  ~MemoryAccount() { Set(0); }

  int64_t bytes() const { return bytes_.load(std::memory_order_relaxed); }
  void Add(int64_t change) {
    for (MemoryAccount* account = this; account != nullptr; account = account->parent_) {
      account->bytes_.store(account->bytes() + change, std::memory_order_relaxed);
      if (account->owner_ != nullptr) account->owner_->Add(kind_, change);
    }
  }
  // Returns whether the count has grown.
  bool Set(size_t size) {
    const int64_t change = static_cast<int64_t>(size) - bytes();
    if (change != 0) Add(change);
    return change > 0;
  }

  MemoryOwner* owner() const { return owner_.get(); }
  bool IsIn(const MemoryAccount& account) const { return parent_ == &account; }
  void MoveTo(MemoryAccount* parent) {
    if (parent_ != nullptr) parent_->Add(-bytes());
    parent_ = parent;
    if (parent_ != nullptr) parent_->Add(bytes());
  }

 private:
  MemoryAccount* parent_ = nullptr;
  std::shared_ptr<MemoryOwner> owner_;
  const MemoryKind kind_;
  std::atomic<int64_t> bytes_ = 0;
};

// Each owner has a line of its own, first in, first out. The lines take turns.
class MemoryQueue {
 public:
  // The memory granted to a waiter; destroying it releases the memory. It may outlive the queue.
  struct Permit {
    std::shared_ptr<MemoryAccount> all;
    MemoryAccount reserved;
  };
  using OnPermit = absl::AnyInvocable<void(absl::StatusOr<Permit> permit)>;
  struct Waiter {
    uint64_t bytes = 0;
    OnPermit on_permit;
    std::shared_ptr<MemoryOwner> owner;  // may be null
  };
  // Valid until the waiter's callback starts.
  using Place = std::list<Waiter>::iterator;
  enum class Turn { kGrant, kSkipOwner, kAllWait };

  // The permits count in `parent`, which outlives the queue.
  explicit MemoryQueue(MemoryAccount* parent = nullptr)
      : permits_(std::make_shared<MemoryAccount>(parent)) {}
  ~MemoryQueue() { permits_->MoveTo(nullptr); }

  Place Add(Waiter waiter);
  Waiter Remove(Place place);
  // Asks `decide` about the first waiter of each line in turn, until all wait or were skipped. It
  // may lower the waiter's bytes. The waiters' callbacks may add and remove waiters.
  void LetIn(absl::FunctionRef<Turn(Waiter& next)> decide);
  // Fails all waiters with `status`.
  void RefuseAll(const absl::Status& status);

  // The bytes that all permits hold.
  uint64_t bytes() const { return static_cast<uint64_t>(permits_->bytes()); }
  size_t waiting() const { return waiting_; }

 private:
  using Lines = std::list<std::list<Waiter>>;

  const std::shared_ptr<MemoryAccount> permits_;
  Lines lines_;  // none is empty
  absl::flat_hash_map<const MemoryOwner*, Lines::iterator> line_of_;
  size_t waiting_ = 0;
};

}  // namespace etcdd::base
