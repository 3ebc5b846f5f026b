#pragma once

// Threads that several classes of work share. Each class has a queue, and one thread is kept free
// for it, so no class waits for another. Classes that run several tasks at a time take turns at the
// spare threads.
//
// Thread-safe.

#include <cstddef>
#include <deque>
#include <functional>
#include <thread>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/synchronization/mutex.h"
#include "server/base/strand.h"

namespace etcdd::base {

class ThreadPool {
 public:
  // For each class, how many of its tasks may run at a time. They begin in the order of posting.
  // `begin` (may be null) runs first on each thread.
  ThreadPool(const char* thread_name, const std::vector<int>& running_max,
             const std::function<void()>& begin = nullptr);
  // Runs what was posted, and joins the threads.
  ~ThreadPool();

  // Of the class at this place in `running_max`.
  Executor* executor(size_t place) { return &classes_[place]; }

 private:
  // `running` and `queue` are guarded by the pool's mutex.
  struct Class final : Executor {
    void Post(Task task) override;

    ThreadPool* pool = nullptr;
    int running_max = 0;
    int running = 0;
    std::deque<Task> queue;
  };

  // The class whose task may begin; classes_.size(): none.
  size_t Next() const ABSL_SHARED_LOCKS_REQUIRED(mu_);
  bool HasNews() const ABSL_SHARED_LOCKS_REQUIRED(mu_);
  void Run();

  absl::Mutex mu_;
  std::vector<Class> classes_;
  size_t last_ ABSL_GUARDED_BY(mu_) = 0;  // the class that took a spare thread last
  int spare_ ABSL_GUARDED_BY(mu_) = 0;    // threads that are free and kept for no class
  bool stopping_ ABSL_GUARDED_BY(mu_) = false;
  std::vector<std::thread> threads_;
};

}  // namespace etcdd::base
