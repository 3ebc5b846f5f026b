#include "server/os/fresh_reading.h"

#include <cstdint>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "server/os/detached.h"

namespace etcdd::os {

class FreshReading::Shared : public std::enable_shared_from_this<Shared> {
 public:
  explicit Shared(std::function<void()> read) : read_(std::move(read)) {}

  // `tell` may be null; it runs on any thread. Returns the number of readings that have ended.
  uint64_t Want(base::Task tell) {
    bool begin = false;
    uint64_t ended = 0;
    {
      const absl::MutexLock lock(&mu_);
      wanted_ = true;
      if (tell != nullptr && !hangs_) waiting_.push_back(std::exchange(tell, nullptr));
      begin = !std::exchange(running_, true);
      ended = ended_;
    }
    if (tell != nullptr) tell();
    if (begin && !RunDetached([self = shared_from_this()] { self->Run(self->read_); }).ok()) {
      Run([] {});  // without a thread the last result must do
    }
    return ended;
  }

  // A wait that began after `ended` readings has run out.
  void OnTimeout(uint64_t ended) {
    const absl::MutexLock lock(&mu_);
    if (running_ && ended_ == ended) hangs_ = true;
  }

 private:
  void Run(const std::function<void()>& read) {
    while (true) {
      std::vector<base::Task> waiting;
      {
        const absl::MutexLock lock(&mu_);
        running_ = std::exchange(wanted_, false);
        if (!running_) return;
        waiting.swap(waiting_);
      }
      read();
      {
        const absl::MutexLock lock(&mu_);
        hangs_ = false;
        ++ended_;
      }
      for (base::Task& tell : waiting) tell();
    }
  }

  const std::function<void()> read_;

  absl::Mutex mu_;
  bool running_ ABSL_GUARDED_BY(mu_) = false;
  bool wanted_ ABSL_GUARDED_BY(mu_) = false;  // another reading
  bool hangs_ ABSL_GUARDED_BY(mu_) = false;
  uint64_t ended_ ABSL_GUARDED_BY(mu_) = 0;
  std::vector<base::Task> waiting_ ABSL_GUARDED_BY(mu_);  // for the next reading
};

FreshReading::FreshReading(std::function<void()> read)
    : shared_(std::make_shared<Shared>(std::move(read))) {}

void FreshReading::Start() { shared_->Want(nullptr); }

std::shared_ptr<void> FreshReading::Await(base::Strand* strand, base::Task done) {
  struct Wait {
    Wait(base::Strand* on, base::Task then) : inbox(on), done(std::move(then)) {}
    Inbox inbox;
    base::Task done;
  };
  auto wait = std::make_shared<Wait>(strand, std::move(done));
  const auto finish = [weak = std::weak_ptr<Wait>(wait)] {
    const std::shared_ptr<Wait> alive = weak.lock();
    if (alive != nullptr && alive->done != nullptr) std::exchange(alive->done, nullptr)();
  };
  const uint64_t ended = shared_->Want([send = wait->inbox.sender(), finish] { send(finish); });
  strand->PostAfter(kFreshReadingWaitMax, [shared = shared_, ended, finish] {
    shared->OnTimeout(ended);
    finish();
  });
  return wait;
}

}  // namespace etcdd::os
