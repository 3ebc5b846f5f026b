#include "server/os/detached.h"

#include <cstddef>
#include <deque>
#include <system_error>

#include "absl/base/thread_annotations.h"
#include "absl/strings/str_cat.h"
#include "absl/synchronization/mutex.h"
#include "server/base/threads/thread.h"

namespace etcdd::os {
namespace {

// A thread ends when it has had no call for so long.
constexpr absl::Duration kIdleThreadMax = absl::Seconds(10);

class DetachedThreads {
 public:
  absl::Status Run(base::Task call) {
    {
      const absl::MutexLock lock(&mu_);
      if (idle_ > calls_.size()) {
        calls_.push_back(std::move(call));
        arrived_.Signal();
        return absl::OkStatus();
      }
    }
    try {  // the library's exception ends here
      base::StartThread("etcdd-detached", [this, call = std::move(call)]() mutable {
        for (; call != nullptr; call = TakeNext()) std::exchange(call, nullptr)();
      }).detach();
    } catch (const std::system_error& error) {
      return absl::ResourceExhaustedError(absl::StrCat("cannot start a thread: ", error.what()));
    }
    return absl::OkStatus();
  }

 private:
  // Null: none came.
  base::Task TakeNext() {
    const absl::MutexLock lock(&mu_);
    ++idle_;
    bool timed_out = false;
    while (calls_.empty() && !timed_out) timed_out = arrived_.WaitWithTimeout(&mu_, kIdleThreadMax);
    --idle_;
    if (calls_.empty()) return nullptr;
    base::Task call = std::move(calls_.front());
    calls_.pop_front();
    return call;
  }

  absl::Mutex mu_;
  absl::CondVar arrived_;
  size_t idle_ ABSL_GUARDED_BY(mu_) = 0;
  std::deque<base::Task> calls_ ABSL_GUARDED_BY(mu_);  // at most one for each idle thread
};

}  // namespace

absl::Status RunDetached(base::Task call) {
  static auto* const threads = new DetachedThreads();  // they outlive main
  return threads->Run(std::move(call));
}

struct Inbox::Shared {
  explicit Shared(base::Strand* to) : strand(to) {}
  bool IsOpen() {
    const absl::MutexLock lock(&mu);
    return strand != nullptr;
  }

  absl::Mutex mu;
  base::Strand* strand ABSL_GUARDED_BY(mu);  // null once the inbox is gone
};

Inbox::Inbox(base::Strand* strand) : shared_(std::make_shared<Shared>(strand)) {}

Inbox::~Inbox() {
  const absl::MutexLock lock(&shared_->mu);
  shared_->strand = nullptr;
}

Inbox::Sender Inbox::sender() const {
  return [shared = shared_](base::Task task) {
    const absl::MutexLock lock(&shared->mu);
    if (shared->strand == nullptr) return;
    shared->strand->Post([shared, task = std::move(task)]() mutable {
      if (shared->IsOpen()) task();
    });
  };
}

}  // namespace etcdd::os
