#include "server/daemon/threads.h"

#include <sys/types.h>

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/threads/arenas.h"
#include "server/base/threads/low_priority.h"
#include "server/process/processors.h"

namespace etcdd::server {

namespace {

// They wait for the disk most of the time.
constexpr int kColdReaderThreads = 4;
// Where the machine has one or two processors, a request still does not wait for the one before it.
constexpr uint64_t kReaderThreadsMin = 2;
// Of the limit, for each thread of a pool: its stack, cache and arena are outside of all shares.
constexpr uint64_t kLimitBytesPerReader = uint64_t{64} << 20;

// Readers pass through much more than they keep, in pieces of many lengths. jemalloc uses little of
// what they have freed for the next one, and would hold the rest for ten seconds. But each page
// that it returns costs the next list a fault, so a member with more memory waits longer.
void ReturnFreedSoon(uint64_t limit_bytes) {
  unsigned arena = 0;
  if (!base::ReadThreadArena(&arena)) return;
  auto decay = static_cast<ssize_t>(std::clamp<uint64_t>(limit_bytes >> 23, 100, 2000));  // ms
  const std::string name = absl::StrCat("arena.", arena, ".dirty_decay_ms");
  if (mallctl(name.c_str(), nullptr, nullptr, &decay, sizeof(decay)) != 0) {
    ETCDD_LOG(kDebug, "failed to set the allocator's decay time");
  }
}

int LongReadsMax(const MemoryBudget& memory) {
  auto threads = static_cast<uint64_t>(UsableProcessors());
  if (memory.limit_bytes > 0) {
    threads = std::min(threads, memory.limit_bytes / kLimitBytesPerReader);
  }
  return static_cast<int>(std::max(threads, kReaderThreadsMin));
}

}  // namespace

std::unique_ptr<base::Strand> NewPatientStrand(const char* thread_name, int nice) {
  auto strand = base::NewThreadStrand(thread_name);
  strand->Post([nice] { base::LowerThreadPriority(nice); });
  return strand;
}

Readers::Readers(const MemoryBudget& memory)
    : urgent_("etcdd-urgent", {kColdReaderThreads, 1, 1}),
      patient_("etcdd-reader", {LongReadsMax(memory), LongReadsMax(memory), 1, 1},
               [limit_bytes = memory.limit_bytes] {
                 base::LowerThreadPriority(kPatientNice);
                 ReturnFreedSoon(limit_bytes);
               }) {}

std::unique_ptr<net::IoThreads> StartIoThreads(int64_t flag, net::EventLoop* loop,
                                               base::Metrics* metrics) {
  const int count = flag < 0 ? net::IoThreads::CountFor(static_cast<unsigned>(UsableProcessors()))
                             : static_cast<int>(flag);
  if (count == 0) return nullptr;
  auto threads = std::make_unique<net::IoThreads>(loop, count);
  threads->Start();
  metrics->AddCounterFunction("etcdd_io_threads_handovers_total",
                              "How often the loop has handed a connection to an I/O thread.", {},
                              [all = threads.get()] { return static_cast<double>(all->loans()); });
  metrics->AddGaugeFunction("etcdd_io_threads_connections",
                            "Connections of clients and peers that I/O threads have now.", {},
                            [all = threads.get()] { return static_cast<double>(all->lent()); });
  return threads;
}

void ShareHeapWith(base::Strand& strand) {
  unsigned arena = 0;
  if (!base::ReadThreadArena(&arena)) return;
  strand.Post([arena]() mutable {
    if (mallctl("thread.arena", nullptr, nullptr, &arena, sizeof(arena)) != 0) {
      ETCDD_LOG(kDebug, "failed to share the loop's part of the heap");
    }
  });
}

}  // namespace etcdd::server
