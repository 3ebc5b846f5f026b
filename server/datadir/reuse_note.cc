#include "server/datadir/reuse_note.h"

#include <cstdint>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/base/check.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/config/file_names.h"
#include "server/health/advice.h"

namespace etcdd::server {
namespace {

using membership::RevisionReuse;

constexpr absl::Duration kReuseNoteLifetime = absl::Hours(24);

std::string ReuseNotePath(const DataDir& dir) {
  return base::JoinPath(dir.SnapDir(), kReuseNoteName);
}

absl::Status WriteReuseNote(base::FileSystem& fs, const DataDir& dir, const ReuseNote& note) {
  const std::string text =
      absl::StrCat(static_cast<int>(note.reuse), " ", absl::ToUnixSeconds(note.started_at));
  return base::WriteDurably(fs, ReuseNotePath(dir), base::WithChecksum(text));
}

}  // namespace

std::optional<std::string> ReuseNote::TextAt(absl::Time now) const {
  // The clock may have gone back since the start.
  if (reuse == RevisionReuse::kNone || absl::AbsDuration(now - started_at) > kReuseNoteLifetime) {
    return std::nullopt;
  }
  return absl::StrCat("Since ",
                      absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", started_at, absl::UTCTimeZone()), ", ",
                      ReuseText(reuse), ". This note ends after a day.");
}

std::string ReuseText(RevisionReuse reuse) {
  ETCDD_CHECK(reuse != RevisionReuse::kNone);
  return absl::StrCat(
      "revisions may repeat, because ",
      reuse == RevisionReuse::kUnseenBump
          ? "an earlier failover or restore may have used them. Unless you can rule that out, "
          : "the cluster may lack writes, and may not be bumped past them. Once it serves, ",
      kRestartClients);
}

absl::Status NoteRevisionReuse(base::FileSystem& fs, const DataDir& dir, RevisionReuse reuse) {
  return reuse == RevisionReuse::kNone ? absl::OkStatus() : WriteReuseNote(fs, dir, {reuse});
}

ReuseNote ReadReuseNote(base::FileSystem& fs, const DataDir& dir) {
  const std::string content = base::ReadFile(fs, ReuseNotePath(dir)).value_or("");
  const std::vector<std::string> words =
      absl::StrSplit(base::WithoutChecksum(content).value_or(""), ' ');
  uint32_t reuse = 0;
  int64_t seconds = 0;
  if (words.size() < 2 || !absl::SimpleAtoi(words[0], &reuse) ||
      !absl::SimpleAtoi(words[1], &seconds)) {
    return {};
  }
  return {static_cast<RevisionReuse>(reuse), absl::FromUnixSeconds(seconds)};
}

ReuseNote AnnounceRevisionReuse(base::FileSystem& fs, const DataDir& dir, absl::Time now) {
  ReuseNote note = ReadReuseNote(fs, dir);
  if (note.reuse == RevisionReuse::kNone || note.started_at != absl::UnixEpoch()) return note;
  ETCDD_LOG(kWarn, "this cluster may use revisions that clients have seen",
            {{"detail", ReuseText(note.reuse)}});
  note.started_at = now;
  // After a failure, the next start logs the note again.
  const absl::Status written = WriteReuseNote(fs, dir, note);
  if (!written.ok()) ETCDD_LOG(kWarn, "failed to write a note", {base::LogField(written)});
  return note;
}

}  // namespace etcdd::server
