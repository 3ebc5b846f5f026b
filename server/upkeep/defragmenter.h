#pragma once

// Defragment: waits until the storage has given back the space of every compaction that a client
// was told of before the call. That takes three steps: the member catches up with the cluster, it
// removes the compacted records, and the storage drops them from its files.
//
// Calls share this work in rounds. One that arrives during a round waits for the next, since that
// round may have missed its compaction. A round goes on when its callers have gone.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "mvcc/store/store.h"
#include "server/base/strand.h"

namespace etcdd::server {

class Defragmenter {
 public:
  using Done = absl::AnyInvocable<void(absl::Status)>;
  // Borrowed, outliving this.
  struct Parts {
    base::Strand* strand = nullptr;
    mvcc::Store* store = nullptr;
    // Without one the member goes by what it has applied.
    std::function<bool()> has_leader;
    std::function<void(Done)> linearizable_read;
    // As CompactionRunner::WhenFinished.
    std::function<void(int64_t revision, base::Task done)> when_removed;
  };
  explicit Defragmenter(Parts parts) : parts_(std::move(parts)) {}

  // `done` runs once. Cancelled: `has_gone` has said that the caller waits no longer. Other errors
  // are those of Backend::WhenCompacted.
  void Run(std::function<bool()> has_gone, Done done);
  // Called now and then.
  void OnTick();
  // An image has replaced the storage, so the round begins again.
  void OnSwitched();
  // Fails all calls, also those still to come. Requires: `status` is an error.
  void Stop(const absl::Status& status);

 private:
  struct Call {
    std::function<bool()> has_gone;
    Done done;
  };
  enum class Step { kIdle, kCatchingUp, kReadFailed, kFreeing };

  // What earlier steps still wait for has no effect afterwards.
  std::weak_ptr<void> Enter(Step step);
  void BeginRound();
  void CatchUp();
  void Free();
  void EndRound(const absl::Status& status);

  const Parts parts_;
  Step step_ = Step::kIdle;
  std::shared_ptr<void> step_token_;
  std::vector<Call> round_;
  std::vector<Call> next_;
  absl::Status stopped_;
};

}  // namespace etcdd::server
