#pragma once

// Objects in memory, with faults on request, for tests and the simulator.
//
//   MemoryBucket bucket;
//   auto store = bucket.Open();   // one for each process that would open the URL
//   bucket.SetFaults([](Operation operation, std::string_view name) {
//     return operation == Operation::kCommit ? Fault::kLoseAnswer : Fault::kNone;
//   });
//
// Thread-safe. Deterministic: it has no thread, clock or random numbers.

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::objects {

enum class Operation { kCheck, kList, kOpen, kRead, kAppend, kCommit, kDelete, kRemoveAbandoned };

enum class Fault {
  kNone,
  kUnavailable,  // no effect
  kDenied,       // no effect
  kLoseAnswer,   // takes effect, and returns Unavailable
  kHang,         // blocks until Cancel(), or until SetFaults() brings another verdict
  // Wrong answers, without effect.
  kNotFound,
  kDataLoss,
  kFailedPrecondition,
  kEmptyListing,  // only for kList
};

class MemoryBucket {
 public:
  // Is asked before each operation, with the object's name or the listing's prefix, and under no
  // lock: it may use the bucket.
  using Faults = std::function<Fault(Operation, std::string_view name)>;

  // A store with a Cancel() of its own. The bucket must outlive it. A reader gets pieces of at most
  // `piece_bytes`.
  std::unique_ptr<ObjectStore> Open(size_t piece_bytes = 4096);

  // For all stores of the bucket. Null: no faults.
  void SetFaults(Faults faults);

  // The objects, past all faults: to look at them, or to damage them.
  std::map<std::string, std::string> Objects() const;
  void Set(const std::string& name, std::string bytes);
  void Erase(const std::string& name);

  // How often the operation was tried.
  uint64_t Count(Operation operation) const;

 private:
  class Store;

  mutable absl::Mutex mu_;
  absl::CondVar changed_;  // the faults, or a store was cancelled
  // Shared with readers, which keep the bytes that they began with.
  std::map<std::string, std::shared_ptr<const std::string>, std::less<>> objects_
      ABSL_GUARDED_BY(mu_);
  std::shared_ptr<const Faults> faults_ ABSL_GUARDED_BY(mu_);  // shared with calls that ask it
  std::map<Operation, uint64_t> counts_ ABSL_GUARDED_BY(mu_);
};

}  // namespace etcdd::objects
