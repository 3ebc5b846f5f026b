#include "server/net/io_threads.h"

#include <pthread.h>

#include <algorithm>

#include "absl/synchronization/notification.h"
#include "server/base/check.h"
#include "server/base/threads/arenas.h"

namespace etcdd::net {
namespace {

// For the loop, and for the threads of the WAL and the storage.
constexpr unsigned kProcessorsForState = 2;
// Readers need processors as well.
constexpr unsigned kProcessorsPerThread = 2;
// More would wait for the loop.
constexpr unsigned kThreadsMax = 6;

}  // namespace

void TaskBatch::Post(base::Task task) {
  tasks_.push_back(std::move(task));
  from_->AfterLast(this);
}

void TaskBatch::Send() {
  if (tasks_.empty()) return;
  const size_t count = tasks_.size();
  to_->Post([tasks = std::exchange(tasks_, {})]() mutable {
    for (base::Task& task : tasks) task();
  });
  tasks_.reserve(count);
}

InputPiece::~InputPiece() {
  if (!bytes_.empty()) ::explicit_bzero(bytes_.data(), bytes_.size());
}

int IoThreads::CountFor(unsigned processors) {
  const unsigned spare = processors - std::min(processors, kProcessorsForState);
  return static_cast<int>(std::min(spare / kProcessorsPerThread, kThreadsMax));
}

IoThreads::IoThreads(EventLoop* home, int count, size_t busy_turn_bytes)
    : home_(home), busy_turn_bytes_(busy_turn_bytes) {
  ETCDD_CHECK(count > 0);
  for (int i = 0; i < count; ++i) threads_.push_back(std::make_unique<IoThread>(home));
}

IoThreads::~IoThreads() {
  for (const auto& each : threads_) {
    each->orders.Post([loop = &each->loop] { loop->Stop(); });
    each->orders.Send();
    if (each->thread.joinable()) {
      each->thread.join();
    } else {
      each->loop.Run();
    }
  }
  home_->Forget(this);
}

void IoThreads::Start() {
  for (const auto& each : threads_) {
    each->thread = std::thread([loop = &each->loop] {
      base::JoinArena();
      pthread_setname_np(pthread_self(), "io");
      loop->Run();
    });
  }
}

void IoThreads::AwaitClosed() {
  for (const auto& each : threads_) {
    ETCDD_CHECK(each->thread.joinable());
    // Shared: Notify may still be running when this thread goes on.
    const auto done = std::make_shared<absl::Notification>();
    each->orders.Post([done] { done->Notify(); });
    each->orders.Send();
    done->WaitForNotification();
  }
}

size_t IoThreads::lent() const {
  size_t count = 0;
  for (const auto& each : threads_) count += each->streams;
  return count;
}

bool IoThreads::CountCall(size_t bytes) {
  home_->AfterLast(this);
  turn_bytes_ += kIoCallBytes + bytes;
  return turn_bytes_ > busy_turn_bytes_;
}

IoThread* IoThreads::Lend() {
  IoThread* least = threads_.front().get();
  for (const auto& each : threads_) {
    if (each->streams < least->streams) least = each.get();
  }
  ++loans_;
  ++least->streams;
  return least;
}

std::string_view IoThreads::Keep(InputPiece piece) {
  home_->AfterLast(this);
  kept_ = std::move(piece);
  return kept_.view();
}

void IoThreads::OnTurn() {
  turn_bytes_ = 0;
  kept_ = InputPiece();
}

}  // namespace etcdd::net
