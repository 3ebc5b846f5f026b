#include "server/replay/base_load.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/rocks_backend.h"
#include "mvcc/bolt/file_view.h"
#include "server/archive/base_file.h"
#include "server/backup/sha256.h"
#include "server/base/status_macros.h"
#include "server/replay/replayer.h"

namespace etcdd::replay {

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
    const Workplace& place, const archive::File& base, const std::string& path,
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
  const bolt::FileView view(std::move(reader));
  const mvcc::BackendMemory memory = MemoryShares(place.memory_bytes).backend;
  ETCDD_ASSIGN_OR_RETURN(
      std::shared_ptr<mvcc::Backend> backend,
      place.open_backend ? place.open_backend(path, memory) : mvcc::OpenRocksBackend(path, memory));
  ETCDD_RETURN_IF_ERROR(bolt::CopyView(
      view, *backend, [&] { return progress(written + view.reader().bytes_read()); }));
  return backend;
}

}  // namespace etcdd::replay
