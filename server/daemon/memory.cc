#include "server/daemon/memory.h"

#include <sys/sysinfo.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "mvcc/backend/backend.h"
#include "server/base/log.h"
#include "server/base/text/kernel_files.h"
#include "server/base/threads/arenas.h"
#include "server/member/memory_accounting.h"
#include "server/process/processors.h"

namespace etcdd::server {
namespace {

// Keys that are passed in one step of giving back values.
constexpr uint64_t kKeysPerStep = 4096;
constexpr int kRoundsPerSecond = 10;
constexpr uint64_t kWorthReturningBytes = uint64_t{4} << 20;
// In a small heap, values and buffers keep taking each other's pages. Between arenas, each such
// page would cost a fault (ADR 0003).
constexpr uint64_t kValuesArenaLimitBytesMin = uint64_t{2} << 30;

// The allocator returns an arena's free pages only while that arena is used. Puts of long values
// may end for good.
void AgeFreedValues() {
  if (base::ValuesArena() == 0) return;
  const std::string name = "arena." + std::to_string(base::ValuesArena()) + ".decay";
  if (mallctl(name.c_str(), nullptr, nullptr, nullptr, 0) != 0) {
    ETCDD_LOG(kDebug, "failed to give freed memory back");
  }
}

// The pages that hold live allocations, and the allocator's own. Some may never have been touched.
uint64_t HeapBytes() {
#if defined(ABSL_HAVE_ADDRESS_SANITIZER) || defined(ABSL_HAVE_THREAD_SANITIZER)
  return 0;  // a sanitizer's own memory is several times the heap, and must not count as pressure
#endif
  uint64_t epoch = 1;  // writing it refreshes the statistics
  size_t active = 0;
  size_t metadata = 0;
  size_t size = sizeof(size_t);
  const bool is_known = mallctl != nullptr &&
                        mallctl("epoch", nullptr, nullptr, &epoch, sizeof(epoch)) == 0 &&
                        mallctl("stats.active", &active, &size, nullptr, 0) == 0 &&
                        mallctl("stats.metadata", &metadata, &size, nullptr, 0) == 0;
  return is_known ? active + metadata : UINT64_MAX;
}

// For a host that hides /proc/meminfo, as systemd's ProcSubset=pid does. Only for the start: a
// later reading that fails must not replace a cgroup's limit.
MemoryLimit OrPartOfMachine(MemoryLimit found) {
  struct sysinfo machine {};
  if (found.bytes != 0 || sysinfo(&machine) != 0) return found;
  return {OwnPartOfMachine(uint64_t{machine.totalram} * machine.mem_unit), "sysinfo"};
}

// Empty if there is none. systemd separates several directories with colons.
std::string FindLimitFile(base::FileSystem& fs) {
  const char* const directories = std::getenv("RUNTIME_DIRECTORY");
  if (directories == nullptr) return "";
  for (const absl::string_view directory : absl::StrSplit(directories, ':', absl::SkipEmpty())) {
    std::string path = base::JoinPath(std::string(directory), "memory-limit");
    if (fs.Exists(path)) return path;
  }
  return "";
}

}  // namespace

uint64_t AnonymousBytes(base::FileSystem& fs) {
  auto file = fs.Open("/proc/self/statm", base::OpenMode::kRead);
  std::string text;
  if (!file.ok() || !(*file)->ReadAt(0, 4096, &text).ok()) return 0;
  // Pages: all, resident, resident and backed by files or shared (proc(5)).
  const std::vector<std::string> fields = absl::StrSplit(text, ' ');
  uint64_t resident = 0;
  uint64_t of_files = 0;
  if (fields.size() < 3 || !absl::SimpleAtoi(fields[1], &resident) ||
      !absl::SimpleAtoi(fields[2], &of_files) || resident < of_files) {
    return 0;
  }
  return (resident - of_files) * static_cast<uint64_t>(getpagesize());
}

DaemonMemory::DaemonMemory(base::FileSystem& fs, const Config& config)
    : fs_(fs),
      told_bytes_(config.memory_limit_bytes),
      found_(OrPartOfMachine(Find())),
      budget_(Divide(found_.bytes)) {
  base::ReturnFreedMemory();  // of an earlier run in this process
  if (found_.bytes >= kValuesArenaLimitBytesMin) base::MakeValuesArena();
}

MemoryLimit DaemonMemory::Find() const {
  if (told_bytes_ == 0) return FindMemoryLimit(fs_);
  MemoryLimit group = FindGroupLimit(fs_);
  if (group.bytes != 0 && group.bytes < told_bytes_) return group;
  return {told_bytes_, "--memory-limit-bytes"};
}

MemoryBudget DaemonMemory::Divide(uint64_t limit_bytes) const {
  if (limit_bytes == 0) return {};
  // An operator who names a limit may want more values in memory than the usual 4 GiB.
  return told_bytes_ > 0 ? DivideMemory(limit_bytes, UINT64_MAX) : DivideMemory(limit_bytes);
}

MemoryBudget DaemonMemory::budget() const {
  const absl::MutexLock lock(&mu_);
  return budget_;
}

void DaemonMemory::LimitPeers(base::ClientMemory* peers) const {
  const auto requests = static_cast<int64_t>(budget().requests_bytes_max);
  // The longest entry still fits into what may be unfinished.
  peers->requests_bytes_max = requests / 2;
  peers->reserve_bytes = 2 * requests;
  peers->open_bytes_max = std::clamp<int64_t>(requests / 2, 4 << 20, 64 << 20);
  peers->newcomer_bytes_max = peers->open_bytes_max;
}

void DaemonMemory::LogDivision(const MemoryBudget& budget, const std::string& source) {
  ETCDD_LOG(kInfo, "memory that this member may use",
            {{"limit-bytes", budget.limit_bytes},
             {"source", source},
             {"pool-bytes", budget.pool_bytes},
             {"values-bytes-max", budget.values_bytes_max},
             {"index-bytes-max", budget.index_bytes_max},
             {"raft-entries-bytes-max", budget.raft_entries_bytes_max},
             {"requests-bytes-max", budget.requests_bytes_max},
             {"replies-bytes-max", budget.replies_bytes_max},
             {"write-buffer-bytes", budget.write_buffer_bytes},
             {"block-cache-bytes", budget.block_cache_bytes},
             {"processors", UsableProcessors()}});
  if (budget.limit_bytes == 0 || budget.limit_bytes >= kMemoryLimitBytesMin) return;
  ETCDD_LOG(kWarn, "there is less memory than a member needs; the kernel may end it",
            {{"limit-bytes", budget.limit_bytes}, {"needed-bytes", kMemoryLimitBytesMin}});
}

void DaemonMemory::Log() const {
  LogDivision(budget(), found_.source);
  const MemoryLimit allowed = FindMemoryLimit(fs_);
  if (allowed.bytes == 0 || allowed.bytes >= told_bytes_) return;
  ETCDD_LOG(kWarn,
            found_.bytes < told_bytes_
                ? "the system allows less memory than --memory-limit-bytes; this member keeps to it"
                : "--memory-limit-bytes leaves little of the machine's memory to others; the "
                  "system may end this member",
            {{"memory-limit-bytes", told_bytes_},
             {"allowed-bytes", allowed.bytes},
             {"source", allowed.source}});
}

Config DaemonMemory::WithRequestLimit(Config config) const {
  config.request_bytes_max = std::min(config.request_bytes_max, budget().request_bytes_max);
  return config;
}

void DaemonMemory::WarnOfRequestLimit(const Config& config) const {
  const MemoryBudget memory = budget();
  if (config.request_bytes_max <= memory.request_bytes_max) return;
  ETCDD_LOG(kWarn,
            "there is too little memory for requests of --max-request-bytes; this member refuses "
            "those above request-bytes-max",
            {{"max-request-bytes", config.request_bytes_max},
             {"request-bytes-max", memory.request_bytes_max},
             {"limit-bytes", memory.limit_bytes},
             {"needed-limit-bytes", LimitForRequest(config.request_bytes_max)}});
}

MemoryLimit DaemonMemory::ReadAnnouncedLimit() {
  const std::string path = FindLimitFile(fs_);
  const uint64_t bytes = path.empty() ? 0 : ParseMemorySize(base::ReadKernelFile(fs_, path));
  if (path.empty() || bytes >= kMemoryLimitBytesMin) {
    invalid_announcements_ = 0;
  } else if (++invalid_announcements_ == 2) {  // the first reading may see a half-written file
    ETCDD_LOG(kWarn,
              "ignoring the memory limit file; it must be readable, and hold a size of at least "
              "128M, such as 512M or 2G",
              {{"path", path}});
  }
  return {bytes >= kMemoryLimitBytesMin ? bytes : 0, path};
}

void DaemonMemory::Renew(LocalMember* server, base::Strand* loop) {
  MemoryLimit limit = Find();
  const MemoryLimit announced = ReadAnnouncedLimit();
  if (announced.bytes != 0 && announced.bytes < limit.bytes) limit = announced;
  if (limit.bytes == 0 || limit.bytes == budget().limit_bytes) return;
  const MemoryBudget now = Divide(limit.bytes);
  {
    const absl::MutexLock lock(&mu_);
    budget_ = now;
  }
  LogDivision(now, limit.source);
  loop->Post([server, now] { server->memory().SetBudget(now); });
}

void DaemonMemory::AddMetrics(const LocalMember* server, base::Metrics* metrics) const {
  metrics->AddGaugeFunction("etcdd_memory_limit_bytes",
                            "Memory that the process may use; 0: not known.", {},
                            [this] { return static_cast<double>(budget().limit_bytes); });
  metrics->AddGaugeFunction("etcdd_memory_process_bytes",
                            "Memory of the process that no file backs, which the kernel cannot "
                            "take away.",
                            {}, [fs = &fs_] { return static_cast<double>(AnonymousBytes(*fs)); });
  metrics->AddGaugeFunction(
      "etcdd_memory_unaccounted_bytes",
      "Memory that the process has in use, less what its parts hold.", {}, [this, server] {
        const uint64_t booked =
            server->memory().BookedBytes() + server->store().backend()->MemoryBytes();
        return static_cast<double>(std::min(AnonymousBytes(fs_), HeapBytes())) -
               static_cast<double>(booked);
      });
  metrics->AddCounterFunction("etcdd_memory_refusals_total",
                              "Connections, streams, headers and watches of clients that were "
                              "refused for lack of memory.",
                              {}, [this] { return static_cast<double>(clients_.refusals); });
}

void DaemonMemory::Govern(LocalMember* server, base::Strand* loop) {
  if (found_.bytes == 0) return;
  strand_ = base::NewThreadStrand("etcdd-memory");
  strand_->Post([=, this, strand = strand_.get()] { ShrinkCaches(server, loop, strand, 0); });
}

void DaemonMemory::ShrinkCaches(LocalMember* server, base::Strand* loop, base::Strand* strand,
                                uint64_t round) {
  if (round % kRoundsPerSecond == 0) Renew(server, loop);
  AgeFreedValues();
  const MemoryBudget now = budget();
  const uint64_t usable = UsableBytes(now.sized_for_bytes());
  uint64_t process = AnonymousBytes(fs_);
  const uint64_t others = server->memory().Reconcile(process, HeapBytes);
  const bool has_grown = others > std::exchange(other_bytes_, others) + now.replies_bytes_max / 2;
  // The allocator gives memory back only while it is used, and clients that have left use none.
  // A short dip does not count: the next requests would fault the same pages in again.
  other_bytes_peak_ = std::max(other_bytes_peak_, others);
  const bool is_low =
      other_bytes_peak_ - others > std::max(kWorthReturningBytes, other_bytes_peak_ / 4);
  low_rounds_ = is_low ? low_rounds_ + 1 : 0;
  const bool is_needed = process > usable / 8 * 7 || server->memory().is_awaited();
  if (low_rounds_ >= kRoundsPerSecond || is_needed) {
    other_bytes_peak_ = others;
    base::ReturnFreedMemory();
    process = AnonymousBytes(fs_);
  }
  mvcc::Store& store = server->store();
  store.SetResidentBytesMax(ValuesBytesMax(now, others, store.stats().resident_bytes, process));
  bool has_evicted = false;
  while (!stopped_ && store.GiveBack(kKeysPerStep)) has_evicted = true;
  // Whoever the values have made way for waits until the process is smaller.
  if (has_evicted && (has_grown || process > usable)) base::ReturnFreedMemory();
  strand->PostAfter(absl::Seconds(1) / kRoundsPerSecond,
                    [=, this] { ShrinkCaches(server, loop, strand, round + 1); });
}

void DaemonMemory::Stop() {
  stopped_ = true;
  strand_.reset();
}

}  // namespace etcdd::server
