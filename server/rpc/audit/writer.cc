#include "server/rpc/audit/writer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/base/abseil.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/files.h"
#include "server/base/disk/write_again.h"
#include "server/base/log.h"
#include "server/base/log/log_rotation.h"
#include "server/base/status_macros.h"

namespace etcdd::audit {
namespace {

// A start reads so much of a file's end: a whole line, and a torn one behind it.
constexpr uint64_t kEndBytes = 2 * kLineBytesMax;
// A start writes so much of a file's end again, because the last sync before it may have failed.
constexpr uint64_t kRewrittenBytes = 4 * kUnsyncedBytesMax;

struct FileEnd {
  uint64_t whole_bytes = 0;  // of the file, up to its last line end
  std::string lines;         // the last ones before that
  std::string torn;          // what follows them
};

absl::StatusOr<FileEnd> ReadEnd(base::File& file) {
  ETCDD_ASSIGN_OR_RETURN(const uint64_t size, file.Size());
  const uint64_t offset = size - std::min(size, kEndBytes);
  std::string bytes;
  if (size > 0) ETCDD_RETURN_IF_ERROR(file.ReadAt(offset, size - offset, &bytes));
  const size_t whole = bytes.rfind('\n') + 1;
  return FileEnd{offset + whole, bytes.substr(0, whole), bytes.substr(whole)};
}

Link LastLinkOf(std::string_view lines) {
  LogEnd end;
  end.Follow(lines);
  return end.last;
}

// A power failure may leave zeros in place of what was written.
bool MayBeOurs(const FileEnd& end) {
  const std::string_view torn = end.torn;
  if (LastLinkOf(end.lines).seq > 0 || torn.starts_with('\0')) return true;
  return end.whole_bytes == 0 && kLineBegin.starts_with(torn.substr(0, kLineBegin.size()));
}

bool HasZeroAt(base::File& file, uint64_t offset) {
  std::string byte;
  return file.ReadAt(offset, 1, &byte).ok() && byte.starts_with('\0');
}

}  // namespace

void LogEnd::Follow(std::string_view lines) {
  for (bool is_last = true; !lines.empty();) {
    lines.remove_suffix(1);
    const size_t begin = lines.rfind('\n') + 1;
    const std::optional<Line> line = ParseLine(lines.substr(begin));
    lines = lines.substr(0, begin);
    if (!line.has_value()) continue;
    if (std::exchange(is_last, false)) last = {line->seq, std::string(line->hash)};
    uint64_t number = 0;
    const bool has_index = absl::SimpleAtoi(Abseil(line->Field("index")), &number);
    // Lines of releases that wrote no index end the search, too.
    if (!has_index && line->Field("changed").empty() && line->Field("previous").empty()) continue;
    index = has_index && line->Field("repeated").empty() ? std::optional(number) : std::nullopt;
    if (!absl::SimpleAtoi(Abseil(line->Field("revision")), &revision)) revision = 0;
    return;
  }
}

Writer::Writer(base::FileSystem* fs, const base::Clock* clock, FileOptions options,
               std::string member)
    : fs_(fs), clock_(clock), options_(std::move(options)), member_(std::move(member)) {}

absl::StatusOr<std::unique_ptr<Writer>> Writer::Open(base::FileSystem* fs, const base::Clock* clock,
                                                     FileOptions options,
                                                     const MemberFacts& member) {
  std::unique_ptr<Writer> writer(new Writer(fs, clock, std::move(options), member.id));
  ETCDD_RETURN_IF_ERROR(writer->OpenFile(&member));
  return writer;
}

absl::Status Writer::OpenFile(const MemberFacts* member) {
  const std::string directory = base::ParentOf(options_.path);
  if (!fs_->Exists(directory)) ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(*fs_, directory));
  if (fs_->Exists(options_.path)) permissions_.reset();  // its creator has chosen them
  ETCDD_ASSIGN_OR_RETURN(auto file, fs_->Open(options_.path, base::OpenMode::kCreate));
  if (const absl::Status set = base::SetPermissions(*file, permissions_); !set.ok()) {
    ETCDD_LOG(kWarn, "a new log file lacks the permissions of the old one", {base::LogField(set)});
  }
  ETCDD_ASSIGN_OR_RETURN(const bool locked, file->TryLock());
  if (!locked) {
    return absl::FailedPreconditionError(
        absl::StrCat("another process writes ", options_.path, "; give each member its own file"));
  }
  // A pipe or a device opens, and would then fail each write.
  if (const absl::Status synced = file->Sync(); !synced.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat(synced.message(), "; name an ordinary file on a working disk"));
  }
  ETCDD_ASSIGN_OR_RETURN(const FileEnd end, ReadEnd(*file));
  if (!MayBeOurs(end)) {
    return absl::FailedPreconditionError(absl::StrCat(
        options_.path, " does not end like an audit log of etcdd; move it away, or name another"));
  }
  if (!end.torn.empty()) ETCDD_RETURN_IF_ERROR(file->Truncate(end.whole_bytes));
  if (member != nullptr) ETCDD_RETURN_IF_ERROR(FindEnd(*member, end.lines));
  file_ = std::move(file);
  has_durable_name_ = false;
  offset_ = end.whole_bytes;

  Event event;
  event.facts.unix_micros = absl::ToUnixMicros(clock_->Wall());
  event.facts.revision = synced_.revision;
  event.facts.index = synced_.index;
  event.method = member != nullptr ? kStartMethod : kRotationMethod;
  event.details = {{"member", member_}, {"previous", synced_.last.hash}};
  if (!end.torn.empty()) event.details.emplace_back("torn", end.torn.substr(0, kTextBytesMax));
  std::string body;
  chain_.Format(event, &body);
  chain_.set_last(synced_.last);
  chain_.Append(body, &text_);
  return absl::OkStatus();
}

absl::Status Writer::FindEnd(const MemberFacts& member, std::string_view lines) {
  synced_.revision = member.revision;
  synced_.Follow(lines);
  if (synced_.last.seq == 0) {
    // The file was rotated, here or by logrotate. A later one may be missing, so the index of an
    // old file does not count.
    ETCDD_ASSIGN_OR_RETURN(auto paths, base::OldLogPaths(*fs_, options_.path));
    if (paths.size() > 1) paths.erase(paths.begin(), paths.end() - 1);
    paths.push_back(options_.path + ".1");
    for (const std::string& path : paths) {
      const auto old = fs_->Open(path, base::OpenMode::kRead);
      if (!old.ok()) continue;  // the opening line then shows that a new chain begins
      ETCDD_ASSIGN_OR_RETURN(const FileEnd end, ReadEnd(**old));
      if (const Link last = LastLinkOf(end.lines); last.seq > synced_.last.seq) synced_.last = last;
    }
  }
  if (synced_.last.seq == 0 && member.is_new) synced_.index = member.last_index;
  // Such lines may be those of another history, from before a restore.
  if (synced_.index > member.last_index) synced_.index.reset();
  return absl::OkStatus();
}

void Writer::Add(const Batch& batch) {
  batch.ForEach([this](const Event& event) {
    chain_.Format(event, &waiting_);
    waiting_.push_back('\n');
  });
}

absl::Status Writer::Write(bool sync) {
  if (file_ != nullptr) {
    ETCDD_ASSIGN_OR_RETURN(const bool is_at_path, IsAtPath());
    if (!is_at_path) LeaveFile();
  }
  while (true) {
    if (file_ == nullptr) ETCDD_RETURN_IF_ERROR(OpenFile(nullptr));
    size_t taken = 0;
    while (taken < waiting_.size() && offset_ + text_.size() < options_.file_bytes_max) {
      const size_t end = waiting_.find('\n', taken);
      chain_.Append(std::string_view(waiting_).substr(taken, end - taken), &text_);
      taken = end + 1;
    }
    waiting_.erase(0, taken);
    if (waiting_.empty()) return WriteText(sync || text_.size() >= kUnsyncedBytesMax);
    ETCDD_RETURN_IF_ERROR(WriteText(/*sync=*/true));
    ETCDD_RETURN_IF_ERROR(PutFileAside());
  }
}

absl::StatusOr<bool> Writer::IsAtPath() const {
  const auto named = fs_->Open(options_.path, base::OpenMode::kReadWrite);
  if (absl::IsNotFound(named.status())) return false;
  ETCDD_RETURN_IF_ERROR(named.status());
  // This writer holds the lock of its own file.
  ETCDD_ASSIGN_OR_RETURN(const bool is_another, (*named)->TryLock());
  ETCDD_ASSIGN_OR_RETURN(const uint64_t size, (*named)->Size());
  return !is_another && size >= offset_ + written_ && (size > 0 || reached_ == 0);
}

// The old file may be gone or on a failing disk, and that must not stop the new one.
void Writer::LeaveFile() {
  ETCDD_LOG(kInfo, "the audit log was moved or emptied, and goes on in a new file");
  const std::string_view text = text_;
  const size_t kept = text.substr(0, reached_).rfind('\n') + 1;
  if (file_->Size().value_or(0) > offset_ + kept) file_->Truncate(offset_ + kept).IgnoreError();
  if (written_ < kept) base::WriteAgain(*file_, offset_, offset_ + kept).IgnoreError();
  file_->Sync().IgnoreError();
  synced_.Follow(text.substr(0, kept));
  std::string bodies;
  for (const auto each : absl::StrSplit(Abseil(text.substr(kept)), '\n')) {
    const std::optional<Line> line = ParseLine({each.data(), each.size()});
    if (line.has_value()) bodies.append(line->hashed.substr(each.find(','))).push_back('\n');
  }
  waiting_.insert(0, bodies);
  text_.clear();
  written_ = reached_ = 0;
  CloseFile();
}

absl::Status Writer::WriteText(bool sync) {
  if (text_.empty()) return absl::OkStatus();
  // After a failure nothing that was not synced counts as written.
  const size_t from = std::exchange(written_, 0);
  if (from == 0) {
    const uint64_t inherited = has_durable_name_ ? 0 : std::min(offset_, kRewrittenBytes);
    const absl::Status again = base::WriteAgain(*file_, offset_ - inherited, offset_ + reached_);
    if (!absl::IsDataLoss(again)) ETCDD_RETURN_IF_ERROR(again);  // a bad block stops no new line
  }
  if (from < text_.size()) {
    const uint64_t at = offset_ + from;
    const absl::Status wrote = file_->WriteAt(at, std::string_view(text_).substr(from));
    if (at > 0 && HasZeroAt(*file_, at - 1) && HasZeroAt(*file_, 0)) {
      ETCDD_RETURN_IF_ERROR(file_->Truncate(0));  // the next call finds it empty
      return absl::AbortedError("another program emptied the file during a write");
    }
    const uint64_t size = wrote.ok() ? offset_ + text_.size() : file_->Size().value_or(0);
    reached_ = std::max(offset_ + reached_, size) - offset_;
    ETCDD_RETURN_IF_ERROR(wrote);
  }
  if (!sync) {
    written_ = text_.size();
    return absl::OkStatus();
  }
  ETCDD_RETURN_IF_ERROR(file_->Sync());
  if (!has_durable_name_) ETCDD_RETURN_IF_ERROR(fs_->SyncDir(base::ParentOf(options_.path)));
  has_durable_name_ = true;
  synced_.Follow(text_);
  offset_ += text_.size();
  reached_ = 0;
  text_.clear();
  return absl::OkStatus();
}

absl::Status Writer::PutFileAside() {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> old,
                         base::OldLogPaths(*fs_, options_.path));
  ETCDD_RETURN_IF_ERROR(
      fs_->Rename(options_.path, base::NextOldLogPath(options_.path, old, clock_->Wall())));
  CloseFile();
  // The next rotation finds a file that stays.
  for (size_t i = 0; old.size() - i >= options_.old_files_max && i < old.size(); ++i) {
    fs_->RemoveFile(old[i]).IgnoreError();
  }
  return absl::OkStatus();
}

void Writer::CloseFile() {
  permissions_ = base::PermissionsOf(*file_);
  file_.reset();
}

}  // namespace etcdd::audit
