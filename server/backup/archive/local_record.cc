#include "server/backup/archive/local_record.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "server/backup/archive/name_fields.h"
#include "server/base/crc32c.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/config/file_names.h"

namespace etcdd::archive {
namespace {

std::string RecordPath(const std::string& snap_dir) {
  return base::JoinPath(snap_dir, server::kTimelineFileName);
}

}  // namespace

LocalRecord RestoredFrom(const TimelineId& timeline, const Position& end, uint64_t raise_by) {
  return {.timeline = timeline,
          .index = end.index,
          .revision = end.revision,
          .restored_before = end.revision + static_cast<int64_t>(std::max<uint64_t>(raise_by, 1))};
}

std::optional<LocalRecord> ReadLocalRecord(base::FileSystem& fs, const std::string& snap_dir) {
  const absl::StatusOr<std::string> content = base::ReadFile(fs, RecordPath(snap_dir));
  if (absl::IsNotFound(content.status())) return std::nullopt;
  const std::optional<std::string> text = base::WithoutChecksum(content.value_or(""));
  if (!text.has_value()) {
    ETCDD_LOG(kWarn,
              "ignored an unreadable timeline file; the member finds its timeline by its log",
              {{"path", RecordPath(snap_dir)}});
    return std::nullopt;
  }
  NameFields fields(*text);
  return LocalRecord{fields.Timeline(),         fields.Take<uint64_t>(10),
                     fields.Take<int64_t>(10),  fields.Take<uint64_t>(10),
                     fields.Take<int64_t>(10),  fields.Take<uint32_t>(10),
                     fields.Take<int>(10) != 0, MovedPeers::From(fields)};
}

absl::Status WriteLocalRecord(base::FileSystem& fs, const std::string& snap_dir,
                              const LocalRecord& record) {
  std::string text = absl::StrCat(record.timeline.Name(), "-", record.index, "-", record.revision,
                                  "-", record.fingerprint, "-", record.restored_before, "-",
                                  record.url_hash, "-", record.is_encrypted ? 1 : 0);
  if (!record.moved_peers.after.empty()) absl::StrAppend(&text, "-", record.moved_peers.Text());
  return base::WriteDurably(fs, RecordPath(snap_dir), base::WithChecksum(text));
}

uint64_t DirectoryFingerprint(base::FileSystem& fs, const std::string& snap_dir,
                              std::string_view member_name) {
  // A fact that this system does not give counts as 0 or empty, at every start.
  struct statx info {};
  statx(AT_FDCWD, snap_dir.c_str(), 0, STATX_INO | STATX_BTIME, &info);
  if ((info.stx_mask & STATX_BTIME) == 0) info.stx_btime = {};
  return base::Crc32c(
      0, absl::StrCat(uint64_t{info.stx_ino}, " ", int64_t{info.stx_btime.tv_sec}, " ",
                      info.stx_btime.tv_nsec, " ",
                      base::ReadFile(fs, "/etc/machine-id").value_or(""), Abseil(member_name)));
}

}  // namespace etcdd::archive
