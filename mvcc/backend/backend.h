#pragma once

// The small store below mvcc, lease, alarm and membership: buckets of ordered byte strings, atomic
// batches, stable views, an explicit flush. The raft WAL is the durability; what was written but
// not flushed may be lost by a crash, always as a suffix of whole batches (architecture.md D6).
//
// Thread-safe unless said otherwise; Write is called by one thread at a time.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "mvcc/backend/view.h"
#include "server/base/strand.h"

namespace etcdd::mvcc {

// Puts records into an empty backend. Confined to one thread; blocks.
class Loader {
 public:
  virtual ~Loader() = default;
  // Records come in ascending order of bucket and key.
  virtual absl::Status Add(Bucket bucket, std::string_view key, std::string_view value) = 0;
  // All were added. Before, any part of them may show; after an error the backend is of no use.
  virtual absl::Status Finish() = 0;
};

// What a backend may take of the memory.
struct BackendMemory {
  // Uncompressed blocks kept in memory for reads, with the indexes of the files. The store keeps
  // values in memory itself.
  uint64_t block_cache_bytes = 32ull << 20;
  // One memtable; all together take up to four times as much (one filling, others being flushed).
  uint64_t write_buffer_bytes = 32ull << 20;
};

// The writes that are only in memory.
struct MemtableUsage {
  uint64_t all_bytes = 0;
  // Of one memtable. Backend::HasRoom stays true while fewer than three are full.
  uint64_t memtable_bytes_max = 0;
  // The disk has no space for `all_bytes`, so the full memtables stay in memory.
  bool flush_awaits_space = false;
};

// A writer that must not block asks Backend::HasRoom again after this time.
inline constexpr absl::Duration kRoomAwaited = absl::Milliseconds(2);

class Backend {
 public:
  virtual ~Backend() = default;

  virtual std::unique_ptr<Batch> NewBatch() = 0;
  // Applies the batch atomically; visible to views made afterwards. Not durable until Flush. An
  // error means the store is broken and the member must stop.
  virtual absl::Status Write(Batch& batch) = 0;
  // True: the next Write does not wait for the disk. False: earlier batches fill the memory, and
  // further ones may block until those are flushed.
  virtual bool HasRoom() { return true; }
  // How long the oldest write or sync that is under way has lasted.
  virtual absl::Duration DiskWait() const { return absl::ZeroDuration(); }

  // Cheaper than batches for a whole store at once. Requires: the backend is empty, and nobody else
  // writes before the loader is gone; it must not outlive the backend.
  virtual std::unique_ptr<Loader> NewLoader() = 0;

  // Point read of the newest state. NotFound when absent.
  virtual absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const = 0;
  // Point reads of several records, which the backend may do together. `take` hears of each once,
  // by its place in `keys`, in any order; the value is valid during the call only.
  virtual void GetMany(
      Bucket bucket, absl::Span<const std::string> keys,
      absl::FunctionRef<void(size_t place, const absl::StatusOr<std::string_view>& value)> take)
      const = 0;
  // As View::Scan, of the newest state. Cheaper than a view, whose end makes RocksDB write anew
  // all files that came before it.
  virtual absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const = 0;
  virtual std::unique_ptr<View> NewView() const = 0;

  // Makes everything written before the call durable. Blocks; call it on a worker strand. Writes
  // may go on meanwhile.
  virtual absl::Status Flush() = 0;

  // A compaction has deleted records of the key bucket, which had about `deleted_bytes` before
  // compression. Their space is garbage. The backend removes it in the background (ADR 0030).
  virtual void CompactHint(uint64_t deleted_bytes) = 0;
  // Records of the bucket kIndex were deleted. The backend frees their space soon.
  virtual void CompactIndexHint() {}

  // Removes all records that were deleted before this call from the files, and then runs `done` on
  // any thread. It waits for older views. ResourceExhausted: the disk has no space for that work.
  using Compacted = absl::AnyInvocable<void(absl::Status)>;
  virtual void WhenCompacted(Compacted done) = 0;
  // Whether the removal of garbage waits for free disk space. It resumes by itself.
  virtual bool AwaitsDiskSpace() const { return false; }
  // The rate of new keys and values that keeps the garbage within its limit. It is never 0, and
  // UINT64_MAX while the cleanup keeps up. The caller enforces it; Write never waits for it.
  virtual uint64_t PutBytesPerSecondMax() const { return UINT64_MAX; }

  // The bytes of all files and memtables, with garbage.
  virtual uint64_t SizeBytes() const = 0;
  // The part of them that the live records of the key bucket take (MAINT-020, KV-080). It falls
  // shortly after a compaction, when the backend has measured the new garbage.
  virtual uint64_t SizeInUseBytes() const = 0;
  // At most this much of SizeInUseBytes is garbage that is not measured yet.
  virtual uint64_t UnmeasuredGarbageBytes() const { return 0; }

  // What the backend holds in memory: for reads, and because it is not on disk yet.
  virtual uint64_t MemoryBytes() const { return 0; }
  // Never blocks.
  virtual MemtableUsage Memtables() const { return {}; }
  // From now on. What is not on disk yet goes there soon when it is more.
  virtual void SetMemory(const BackendMemory& /*memory*/) {}
};

// Passes every call on to another backend. A wrapper overrides the calls that it changes.
class ForwardingBackend : public Backend {
 public:
  explicit ForwardingBackend(std::shared_ptr<Backend> backend) : backend_(std::move(backend)) {}

  std::unique_ptr<Batch> NewBatch() override { return backend_->NewBatch(); }
  absl::Status Write(Batch& batch) override { return backend_->Write(batch); }
  bool HasRoom() override { return backend_->HasRoom(); }
  absl::Duration DiskWait() const override { return backend_->DiskWait(); }
  std::unique_ptr<Loader> NewLoader() override { return backend_->NewLoader(); }
  absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const override {
    return backend_->Get(bucket, key);
  }
  void GetMany(Bucket bucket, absl::Span<const std::string> keys,
               absl::FunctionRef<void(size_t place, const absl::StatusOr<std::string_view>& value)>
                   take) const override {
    backend_->GetMany(bucket, keys, take);
  }
  absl::Status Scan(
      Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit) const override {
    return backend_->Scan(bucket, begin, end, visit);
  }
  std::unique_ptr<View> NewView() const override { return backend_->NewView(); }
  absl::Status Flush() override { return backend_->Flush(); }
  void CompactHint(uint64_t deleted_bytes) override { backend_->CompactHint(deleted_bytes); }
  void CompactIndexHint() override { backend_->CompactIndexHint(); }
  void WhenCompacted(Compacted done) override { backend_->WhenCompacted(std::move(done)); }
  bool AwaitsDiskSpace() const override { return backend_->AwaitsDiskSpace(); }
  uint64_t PutBytesPerSecondMax() const override { return backend_->PutBytesPerSecondMax(); }
  uint64_t SizeBytes() const override { return backend_->SizeBytes(); }
  uint64_t SizeInUseBytes() const override { return backend_->SizeInUseBytes(); }
  uint64_t UnmeasuredGarbageBytes() const override { return backend_->UnmeasuredGarbageBytes(); }
  uint64_t MemoryBytes() const override { return backend_->MemoryBytes(); }
  MemtableUsage Memtables() const override { return backend_->Memtables(); }
  void SetMemory(const BackendMemory& memory) override { backend_->SetMemory(memory); }

 private:
  const std::shared_ptr<Backend> backend_;
};

}  // namespace etcdd::mvcc
