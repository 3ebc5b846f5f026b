#pragma once

// Calls that may hang and cannot be interrupted: the system's resolver, a file on a dead mount.
// Each has a thread to itself, which nobody joins, so it holds up neither another call nor the end
// of the process. Such a call may outlive its caller, so it must own all that it uses.
//
// Thread-safe, unless a class says otherwise.

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/synchronization/notification.h"
#include "absl/time/time.h"
#include "server/base/strand.h"

namespace etcdd::os {

// Runs `call` on an idle thread, or on a new one. The caller limits how many it has under way.
// ResourceExhausted: the system gives no thread, and `call` does not run.
absl::Status RunDetached(base::Task call);

// The way back from a detached call to a strand that may be gone by then. Confined to the strand.
class Inbox {
 public:
  // From any thread. The task runs on the strand, unless the inbox is destroyed first. So any
  // thread may destroy the task.
  using Sender = std::function<void(base::Task)>;

  // `strand` outlives the inbox.
  explicit Inbox(base::Strand* strand);
  ~Inbox();
  Inbox(const Inbox&) = delete;
  Inbox& operator=(const Inbox&) = delete;

  Sender sender() const;

 private:
  struct Shared;

  const std::shared_ptr<Shared> shared_;
};

// A detached call for a thread that may wait. `Result` is a Status or a StatusOr.
template <typename Result>
class DetachedCall {
 public:
  explicit DetachedCall(absl::AnyInvocable<Result()> call) {
    const absl::Status started = RunDetached([shared = shared_, call = std::move(call)]() mutable {
      shared->result = call();
      shared->ended.Notify();
    });
    if (started.ok()) return;
    shared_->result = started;
    shared_->ended.Notify();
  }

  // Waits for at most `wait_max`. Returns null if the call has not ended.
  const Result* Await(absl::Duration wait_max) const {
    return shared_->ended.WaitForNotificationWithTimeout(wait_max) ? &*shared_->result : nullptr;
  }

  // Waits while `go_on` says so, which it is asked every few milliseconds. Else Cancelled.
  Result AwaitWhile(absl::FunctionRef<bool()> go_on) const {
    while (go_on()) {
      if (const Result* result = Await(absl::Milliseconds(5))) return *result;
    }
    return absl::CancelledError("the process is asked to stop");
  }

 private:
  struct Shared {
    std::optional<Result> result;
    absl::Notification ended;
  };

  std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
};

}  // namespace etcdd::os
