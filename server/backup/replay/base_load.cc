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
#include "server/backup/replay/replayer.h"
#include "server/backup/sha256.h"
#include "server/base/status_macros.h"

namespace etcdd::replay {
namespace {

// What mvcc/store/store_load.cc takes at its peak, beside values and the copies of keys.
constexpr uint64_t kLoadBytesPerRecord = 72;
constexpr uint64_t kLoadBytesPerKey = 32;
constexpr size_t kStubBytesBesideKey = 16;

// Opening a store takes memory for each record, and cannot be bounded. So the records are counted
// while they are copied, and the scan fails if the store would not fit.
class MeasuredBase final : public bolt::FileView {
 public:
  MeasuredBase(std::unique_ptr<bolt::FileReader> reader, uint64_t bytes_max)
      : FileView(std::move(reader)), bytes_max_(bytes_max) {}

  absl::Status Scan(
      mvcc::Bucket bucket, std::string_view begin, std::string_view end,
      absl::FunctionRef<bool(std::string_view, std::string_view)> visit) const override {
    if (bucket != mvcc::Bucket::kKey) return FileView::Scan(bucket, begin, end, visit);
    absl::flat_hash_map<uint32_t, uint8_t> copies;  // of a key, by its hash
    uint64_t bytes = 0;
    const auto measure = [&](std::string_view revision, std::string_view record) {
      const std::string_view key = mvcc::DecodeRecord(record).value_or(mvcc::RecordFields()).key;
      bytes += kLoadBytesPerRecord;
      // One for the newest record, and one for all older ones.
      if (uint8_t& count = copies[static_cast<uint32_t>(absl::HashOf(key))]; count < 2) {
        bytes += ++count == 1 ? kLoadBytesPerKey + mvcc::HeapBytes(key.size() + kStubBytesBesideKey)
                              : mvcc::HeapBytes(key.size());
      }
      return bytes <= bytes_max_ && visit(revision, record);
    };
    ETCDD_RETURN_IF_ERROR(FileView::Scan(bucket, begin, end, measure));
    if (bytes <= bytes_max_) return absl::OkStatus();
    return absl::ResourceExhaustedError(
        absl::StrCat("the keys of the base and their history take more than the ", bytes_max_,
                     " bytes of memory that the replay has for them: give it more memory"));
  }

 private:
  const uint64_t bytes_max_;
};

}  // namespace

absl::Status ReadBase(objects::ObjectStore& store, const archive::File& base,
                      absl::FunctionRef<absl::Status(std::string_view piece)> take) {
  ETCDD_ASSIGN_OR_RETURN(const auto reader, archive::BaseReader::Open(store, base));
  uint64_t left = base.bytes - std::min<uint64_t>(base.bytes, backup::kSha256Bytes);
  backup::Sha256 hash;
  std::string checksum;
  while (true) {
    ETCDD_ASSIGN_OR_RETURN(const std::string_view piece, reader->Next());
    if (piece.empty()) break;
    const std::string_view data = piece.substr(0, left);
    left -= data.size();
    hash.Add(data);
    checksum.append(piece.substr(data.size()));
    if (checksum.size() > backup::kSha256Bytes) break;
    if (!data.empty()) ETCDD_RETURN_IF_ERROR(take(data));
  }
  if (hash.Finish() == checksum) return absl::OkStatus();
  return archive::Damaged(base, "the backup in it has a wrong checksum");
}

absl::StatusOr<std::shared_ptr<mvcc::Backend>> LoadBase(
    const ReplayOptions& place, const archive::File& base, const std::string& path,
    absl::FunctionRef<absl::Status(uint64_t done_bytes)> progress) {
  const std::string unpacked_path = path + ".base";
  ETCDD_ASSIGN_OR_RETURN(auto unpacked, place.fs->Open(unpacked_path, base::OpenMode::kTruncate));
  // The open file keeps its bytes, and no crash leaves them behind.
  ETCDD_RETURN_IF_ERROR(place.fs->RemoveFile(unpacked_path));
  uint64_t written = 0;
  const auto write = [&](std::string_view piece) {
    ETCDD_RETURN_IF_ERROR(unpacked->WriteAt(written, piece));
    written += piece.size();
    return progress(written);
  };
  ETCDD_RETURN_IF_ERROR(ReadBase(*place.store, base, write));
  ETCDD_ASSIGN_OR_RETURN(auto reader, bolt::FileReader::Open(std::move(unpacked), base.Name()));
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
