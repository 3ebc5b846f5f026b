#include "server/backup/replay/base_load.h"

#include <algorithm>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "mvcc/backend/rocks_backend.h"
#include "mvcc/bolt/file_view.h"
#include "mvcc/record.h"
#include "server/backup/archive/base_file.h"
#include "server/backup/archive/header.h"
#include "server/backup/replay/compressed_file.h"
#include "server/backup/replay/replayer.h"
#include "server/backup/sha256.h"
#include "server/base/status_macros.h"

namespace etcdd::replay {
namespace {

// What mvcc/store/store_load.cc takes at its peak, beside values and the copies of keys.
constexpr uint64_t kLoadBytesPerRecord = 72;
constexpr uint64_t kLoadBytesPerKey = 32;
constexpr size_t kStubBytesBesideKey = 16;
// What server/lease/lessor.cc takes for a lease, and for a key of it beside the key's copy.
constexpr uint64_t kBytesPerLease = 256;
constexpr uint64_t kBytesPerLeasedKey = 48;

// Opening a store takes memory for each record, and cannot be bounded. So the records are counted
// while they are copied, and the scan fails if the store would not fit.
class MeasuredBase final : public bolt::FileView {
 public:
  MeasuredBase(std::unique_ptr<bolt::FileReader> reader, uint64_t bytes_max)
      : FileView(std::move(reader)), bytes_max_(bytes_max) {}

  absl::Status Scan(
      mvcc::Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view, std::string_view)> visit) const override {
    absl::flat_hash_map<uint32_t, Copies> copies;  // of a key, by its hash
    const auto measure = [&](std::string_view name, std::string_view record) {
      if (bucket == mvcc::Bucket::kLease) bytes_ += kBytesPerLease;
      if (bucket == mvcc::Bucket::kKey) {
        const auto pair = mvcc::DecodeRecord(record).value_or(mvcc::RecordFields());
        bytes_ += copies[static_cast<uint32_t>(absl::HashOf(pair.key))].Add(pair);
      }
      return bytes_ <= bytes_max_ && visit(name, record);
    };
    ETCDD_RETURN_IF_ERROR(FileView::Scan(bucket, begin, end, measure));
    if (bytes_ <= bytes_max_) return absl::OkStatus();
    return OutOfMemory(
        absl::StrCat("the keys of the base and their history take more than the ", bytes_max_,
                     " bytes of memory that the replay has for them: give it more memory"));
  }

 private:
  struct Copies {
    // Returns the memory that one more record of the key takes.
    uint64_t Add(const mvcc::RecordFields& pair) {
      const uint64_t copy = mvcc::HeapBytes(pair.key.size());
      uint64_t bytes = kLoadBytesPerRecord;
      if (!std::exchange(of_newest, true)) {
        bytes += kLoadBytesPerKey + mvcc::HeapBytes(pair.key.size() + kStubBytesBesideKey);
      } else if (!std::exchange(of_older, true)) {
        bytes += copy;
      }
      if (pair.lease != 0 && !std::exchange(of_lease, true)) bytes += kBytesPerLeasedKey + copy;
      return bytes;
    }

    bool of_newest = false;
    bool of_older = false;  // all older records share it
    bool of_lease = false;
  };

  const uint64_t bytes_max_;
  mutable uint64_t bytes_ = 0;
};

}  // namespace

absl::Status ReadBase(objects::ObjectStore& store, const archive::File& base,
                      absl::FunctionRef<absl::Status(std::string_view piece)> take) {
  uint64_t left = base.bytes - std::min<uint64_t>(base.bytes, backup::kSha256Bytes);
  backup::Sha256 hash;
  std::string checksum;
  // The pieces have no more than `base.bytes`, so what follows the data fits the checksum.
  ETCDD_RETURN_IF_ERROR(archive::ReadBasePieces(store, base, [&](std::string_view piece) {
    const std::string_view data = piece.substr(0, left);
    left -= data.size();
    hash.Add(data);
    checksum.append(piece.substr(data.size()));
    return data.empty() ? absl::OkStatus() : take(data);
  }));
  if (hash.Finish() == checksum) return absl::OkStatus();
  return archive::Damaged(base, "the backup in it has a wrong checksum");
}

absl::StatusOr<std::unique_ptr<bolt::FileReader>> UnpackBase(
    const ReplayOptions& place, const archive::File& base, const std::string& path,
    absl::FunctionRef<absl::Status(uint64_t done_bytes)> progress) {
  ETCDD_ASSIGN_OR_RETURN(auto file, place.fs->Open(path, base::OpenMode::kTruncate));
  // The open file keeps its bytes, and no crash leaves them behind.
  ETCDD_RETURN_IF_ERROR(place.fs->RemoveFile(path));
  std::unique_ptr<base::File> unpacked = NewCompressedFile(std::move(file));
  uint64_t written = 0;
  uint64_t synced = 0;
  const auto write = [&](std::string_view piece) {
    ETCDD_RETURN_IF_ERROR(unpacked->WriteAt(written, piece));
    written += piece.size();
    if (written - synced >= place.unsynced_bytes_max) {
      ETCDD_RETURN_IF_ERROR(unpacked->Sync());
      synced = written;
    }
    return progress(written);
  };
  ETCDD_RETURN_IF_ERROR(ReadBase(*place.store, base, write));
  return bolt::FileReader::Open(std::move(unpacked), base.Name());
}

absl::StatusOr<std::shared_ptr<mvcc::Backend>> LoadBase(
    const ReplayOptions& place, const archive::File& base, const std::string& path,
    absl::FunctionRef<absl::Status(uint64_t done_bytes)> progress) {
  ETCDD_ASSIGN_OR_RETURN(auto reader, UnpackBase(place, base, path + ".base", progress));
  const uint64_t written = reader->file_bytes();
  const MemoryShares shares(place.memory_bytes);
  const MeasuredBase view(std::move(reader), shares.load_bytes);
  const mvcc::BackendMemory& memory = shares.backend;
  ETCDD_ASSIGN_OR_RETURN(
      std::shared_ptr<mvcc::Backend> backend,
      place.open_backend ? place.open_backend(path, memory) : mvcc::OpenRocksBackend(path, memory));
  ETCDD_RETURN_IF_ERROR(bolt::CopyView(
      view, *backend, [&] { return progress(written + view.reader().bytes_read()); }));
  return backend;
}

}  // namespace etcdd::replay
