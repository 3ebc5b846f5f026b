// Executor with a few threads and one queue.

#include <deque>
#include <thread>
#include <utility>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "server/base/check.h"
#include "server/base/strand.h"
#include "server/base/threads/thread.h"

namespace etcdd::base {
namespace {

class ThreadPool final : public Executor {
 public:
  ThreadPool(const char* name, int threads, const std::function<void()>& begin) {
    ETCDD_CHECK(threads > 0);
    for (int i = 0; i < threads; ++i) {
      threads_.push_back(StartThread(name, [this, begin] {
        if (begin) begin();
        Run();
      }));
    }
  }

  ~ThreadPool() override {
    {
      absl::MutexLock lock(&mu_);
      stopping_ = true;
    }
    for (std::thread& thread : threads_) thread.join();
  }

  void Post(Task task) override {
    absl::MutexLock lock(&mu_);
    queue_.push_back(std::move(task));
  }

 private:
  bool HasNews() const ABSL_SHARED_LOCKS_REQUIRED(mu_) { return stopping_ || !queue_.empty(); }

  void Run() {
    while (true) {
      Task task;
      {
        absl::MutexLock lock(&mu_, absl::Condition(this, &ThreadPool::HasNews));
        if (queue_.empty()) return;
        task = std::move(queue_.front());
        queue_.pop_front();
      }
      task();
    }
  }

  absl::Mutex mu_;
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  std::deque<Task> queue_ ABSL_GUARDED_BY(mu_);

  std::vector<std::thread> threads_;  // last: they use all of the above
};

}  // namespace

std::unique_ptr<Executor> NewThreadPool(const char* thread_name, int threads,
                                        const std::function<void()>& begin) {
  return std::make_unique<ThreadPool>(thread_name, threads, begin);
}

}  // namespace etcdd::base
