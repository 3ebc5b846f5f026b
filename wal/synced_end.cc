#include "wal/synced_end.h"

#include <cstddef>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "server/base/coding.h"
#include "server/base/crc32c.h"
#include "server/base/status_macros.h"
#include "wal/segment.h"

namespace etcdd::wal {
namespace {

constexpr size_t kSyncedEndBytes = 40;

std::string EncodeSyncedEnd(const SyncedEnd& end) {
  std::string bytes;
  bytes.reserve(kSyncedEndBytes);
  base::AppendBigEndian64(end.place.segment.seq, &bytes);
  base::AppendBigEndian64(end.place.segment.index, &bytes);
  base::AppendBigEndian64(end.place.offset, &bytes);
  base::AppendBigEndian64(end.last_index, &bytes);
  base::AppendBigEndian64(base::Crc32c(0, bytes), &bytes);
  return bytes;
}

}  // namespace

absl::Status WriteSyncedEnd(base::File& file, const SyncedEnd& end) {
  return file.WriteAt(0, EncodeSyncedEnd(end));
}

absl::StatusOr<std::optional<SyncedEnd>> ReadSyncedEnd(base::FileSystem& fs,
                                                       const std::string& path) {
  if (path.empty() || !fs.Exists(path)) return std::nullopt;
  ETCDD_ASSIGN_OR_RETURN(const std::string bytes, base::ReadFile(fs, path));
  if (bytes.size() < kSyncedEndBytes) return std::nullopt;
  SyncedEnd end;
  end.place.segment = {base::ReadBigEndian64(bytes.data()), base::ReadBigEndian64(&bytes[8])};
  end.place.offset = base::ReadBigEndian64(&bytes[16]);
  end.last_index = base::ReadBigEndian64(&bytes[24]);
  if (!bytes.starts_with(EncodeSyncedEnd(end))) return std::nullopt;
  return end;
}

absl::Status CheckSyncedEnd(base::FileSystem& fs, const std::string& path, const std::string& dir,
                            const Place& end) {
  ETCDD_ASSIGN_OR_RETURN(const std::optional<SyncedEnd> noted, ReadSyncedEnd(fs, path));
  const Place synced = noted.value_or(SyncedEnd()).place;
  if (std::tie(end.segment.seq, end.offset) >= std::tie(synced.segment.seq, synced.offset)) {
    return absl::OkStatus();
  }
  const std::string segment = base::JoinPath(dir, FormatSegmentName(synced.segment));
  if (end.segment.seq < synced.segment.seq) {
    return absl::DataLossError(absl::StrCat(segment, ": the last segment of the log is missing"));
  }
  return absl::DataLossError(absl::StrCat(segment, ": the records end at offset ", end.offset,
                                          ", but were synced up to offset ", synced.offset,
                                          "; the file was damaged, cut or replaced"));
}

}  // namespace etcdd::wal
