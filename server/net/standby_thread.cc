#include "server/net/standby_thread.h"

#include <chrono>

#include "server/base/threads/thread.h"

namespace etcdd::net {
namespace {

// A call that hangs holds up the loop for one to two such intervals.
constexpr std::chrono::milliseconds kLookInterval(10);

}  // namespace

StandbyThread::~StandbyThread() {
  if (!thread_.joinable()) return;
  {
    const std::lock_guard lock(mutex_);
    ending_ = true;
  }
  changed_.notify_all();
  thread_.join();
}

void StandbyThread::RunBlocking(base::Task call) {
  if (!thread_.joinable()) thread_ = base::StartThread("etcdd-standin", [this] { Watch(); });
  std::unique_lock lock(mutex_);
  ++calls_;
  in_call_ = true;
  const bool was_asleep = std::exchange(asleep_, false);
  lock.unlock();
  if (was_asleep) changed_.notify_all();
  call();
  call = nullptr;
  lock.lock();
  in_call_ = false;
  if (!has_loop_) return;
  wake_();
  changed_.wait(lock, [this] { return !has_loop_; });
}

void StandbyThread::Watch() {
  std::unique_lock lock(mutex_);
  while (!ending_) {
    const uint64_t calls_before = calls_;
    changed_.wait_for(lock, kLookInterval, [this] { return ending_; });
    if (calls_ != calls_before) continue;
    if (in_call_) {
      TakeOver(lock);
    } else {
      asleep_ = true;
      changed_.wait(lock, [this] { return !asleep_ || ending_; });
    }
  }
}

void StandbyThread::TakeOver(std::unique_lock<std::mutex>& lock) {
  has_loop_ = true;
  while (in_call_) {
    lock.unlock();
    turn_();
    lock.lock();
  }
  has_loop_ = false;
  changed_.notify_all();
}

}  // namespace etcdd::net
