#include "server/base/threads/thread_pool.h"

#include <algorithm>
#include <utility>

#include "server/base/check.h"
#include "server/base/threads/thread.h"

namespace etcdd::base {

ThreadPool::ThreadPool(const char* thread_name, const std::vector<int>& running_max,
                       const std::function<void()>& begin)
    : classes_(running_max.size()) {
  const absl::MutexLock lock(&mu_);
  for (size_t i = 0; i < classes_.size(); ++i) {
    ETCDD_CHECK(running_max[i] > 0);
    classes_[i].pool = this;
    classes_[i].running_max = running_max[i];
    spare_ = std::max(spare_, running_max[i] - 1);
  }
  while (threads_.size() < classes_.size() + static_cast<size_t>(spare_)) {
    threads_.push_back(StartThread(thread_name, [this, begin] {
      if (begin) begin();
      Run();
    }));
  }
}

ThreadPool::~ThreadPool() {
  {
    const absl::MutexLock lock(&mu_);
    stopping_ = true;
  }
  for (std::thread& thread : threads_) thread.join();
}

void ThreadPool::Class::Post(Task task) {
  const absl::MutexLock lock(&pool->mu_);
  queue.push_back(std::move(task));
}

size_t ThreadPool::Next() const {
  for (size_t i = 1; i <= classes_.size(); ++i) {
    const size_t place = (last_ + i) % classes_.size();
    const Class& each = classes_[place];
    const bool has_thread = each.running == 0 || (each.running < each.running_max && spare_ > 0);
    if (has_thread && !each.queue.empty()) return place;
  }
  return classes_.size();
}

bool ThreadPool::HasNews() const { return stopping_ || Next() < classes_.size(); }

void ThreadPool::Run() {
  mu_.Lock();
  while (true) {
    mu_.Await(absl::Condition(this, &ThreadPool::HasNews));
    const size_t place = Next();
    // What is still queued belongs to a class that runs, and its thread goes on with it.
    if (place == classes_.size()) break;
    Class& next = classes_[place];
    if (next.running++ > 0) {
      --spare_;
      last_ = place;
    }
    Task task = std::move(next.queue.front());
    next.queue.pop_front();
    mu_.Unlock();
    std::exchange(task, nullptr)();
    mu_.Lock();
    if (--next.running > 0) ++spare_;
  }
  mu_.Unlock();
}

}  // namespace etcdd::base
