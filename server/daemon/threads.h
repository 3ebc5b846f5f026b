#pragma once

// The readers, the I/O threads, the threads that give way to others, and where they take memory
// from.
//
// Thread-safe, but for the I/O threads.

#include <cstdint>
#include <memory>

#include "server/base/metrics.h"
#include "server/base/strand.h"
#include "server/base/threads/thread_pool.h"
#include "server/net/io_threads.h"
#include "server/os/memory/memory_budget.h"

namespace etcdd::server {

// A third of the weight of a thread that serves requests. Less would have an image under way for
// minutes on a busy machine, and the entries behind it in memory for as long.
inline constexpr int kPatientNice = 5;
// A tenth, for work that no client waits for.
inline constexpr int kMostPatientNice = 10;

// As base::NewThreadStrand, for work that may wait: on a busy machine requests come first.
std::unique_ptr<base::Strand> NewPatientStrand(const char* thread_name, int nice = kPatientNice);

// The pool of readers. A thread cannot raise its priority again, so it has threads of two kinds.
class Readers {
 public:
  // Long reads get a thread for each usable processor, as far as there is memory for them.
  explicit Readers(const MemoryBudget& memory);

  // Small requests and apply wait for these.
  base::Executor* cold() { return urgent_.executor(0); }
  base::Executor* history() { return urgent_.executor(1); }
  base::Executor* decider() { return urgent_.executor(2); }
  // These are patient, so that the loop waits for none.
  base::Executor* ranges() { return patient_.executor(0); }
  base::Executor* txns() { return patient_.executor(1); }
  base::Executor* json() { return patient_.executor(2); }
  base::Executor* hashes() { return patient_.executor(3); }

 private:
  base::ThreadPool urgent_;
  base::ThreadPool patient_;
};

// As many as --io-threads says; null for none. `loop` outlives them, and `metrics` are not read
// after they have gone.
std::unique_ptr<net::IoThreads> StartIoThreads(int64_t flag, net::EventLoop* loop,
                                               base::Metrics* metrics);

// From now on the strand's thread allocates from the calling thread's part of the heap. For a
// strand that loads what the caller then replaces bit by bit: a block returns to the part it came
// from, and a page there is free only when all its blocks are, so the content would take up to
// twice its room. Without effect where jemalloc (ADR 0003) is not linked.
void ShareHeapWith(base::Strand& strand);

}  // namespace etcdd::server
