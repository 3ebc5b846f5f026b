#include "server/net/io_threads.h"

#include <pthread.h>

#include <algorithm>

#include "server/base/check.h"
#include "server/base/threads/arenas.h"

namespace etcdd::net {
namespace {

// Up to here the loop, the WAL's thread and those of the store keep the processors busy, and a
// hand-over between threads costs more than it saves (ADR 0002).
constexpr unsigned kProcessorsForOneLoop = 4;
// More would wait for the loop.
constexpr unsigned kThreadsMax = 4;

}  // namespace

int IoThreads::CountFor(unsigned processors) {
  if (processors <= kProcessorsForOneLoop) return 0;
  return static_cast<int>(std::min(processors / kProcessorsForOneLoop, kThreadsMax));
}

IoThreads::IoThreads(const base::Clock* clock, int count) {
  ETCDD_CHECK(count > 0);
  for (int i = 0; i < count; ++i) {
    Worker& worker = *workers_.emplace_back(std::make_unique<Worker>(clock));
    worker.thread = std::thread([&worker] {
      base::JoinArena();
      pthread_setname_np(pthread_self(), "io");
      worker.loop.Run();
    });
  }
}

IoThreads::~IoThreads() {
  // Posted, so that it comes after everything the connections left behind.
  for (const auto& worker : workers_) {
    worker->loop.Post([loop = &worker->loop] { loop->Stop(); });
  }
  for (const auto& worker : workers_) worker->thread.join();
}

EventLoop* IoThreads::Next() {
  next_ = (next_ + 1) % workers_.size();
  return &workers_[next_]->loop;
}

}  // namespace etcdd::net
