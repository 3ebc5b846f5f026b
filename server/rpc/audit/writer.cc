#include "server/rpc/audit/writer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"
#include "server/base/disk/directories.h"
#include "server/base/disk/files.h"
#include "server/base/log/log_rotation.h"
#include "server/base/status_macros.h"

namespace etcdd::audit {
namespace {

// A start reads so much of a file's end: a whole line, and a torn one behind it.
constexpr uint64_t kEndBytes = 2 * kLineBytesMax;

struct FileEnd {
  uint64_t whole_bytes = 0;  // of the file, up to its last line end
  std::string torn;          // what follows that
  std::optional<Link> last;
  std::optional<int64_t> revision;
};

// The lines of other requests may name an older revision than the line before.
std::optional<int64_t> RevisionReached(const Line& line) {
  const std::string_view method = line.Field("method");
  const bool tells =
      line.Field("changed") == "true" || method == kStartMethod || method == kRotationMethod;
  int64_t revision = 0;
  if (tells && absl::SimpleAtoi(Abseil(line.Field("revision")), &revision)) return revision;
  return std::nullopt;
}

absl::StatusOr<FileEnd> ReadEnd(base::File& file) {
  ETCDD_ASSIGN_OR_RETURN(const uint64_t size, file.Size());
  const uint64_t offset = size - std::min(size, kEndBytes);
  std::string bytes;
  if (size > 0) ETCDD_RETURN_IF_ERROR(file.ReadAt(offset, size - offset, &bytes));
  std::string_view lines = std::string_view(bytes).substr(0, bytes.rfind('\n') + 1);
  FileEnd end{offset + lines.size(), bytes.substr(lines.size()), {}, {}};
  while (!lines.empty() && !end.revision.has_value()) {
    lines.remove_suffix(1);
    const size_t begin = lines.rfind('\n') + 1;
    if (const std::optional<Line> line = ParseLine(lines.substr(begin))) {
      if (!end.last.has_value()) end.last = Link{line->seq, std::string(line->hash)};
      end.revision = RevisionReached(*line);
    }
    lines = lines.substr(0, begin);
  }
  return end;
}

// A power failure may leave zeros in place of what was written.
bool MayBeOurs(const FileEnd& end) {
  const std::string_view torn = end.torn;
  if (end.last.has_value() || torn.starts_with('\0')) return true;
  return end.whole_bytes == 0 && kLineBegin.starts_with(torn.substr(0, kLineBegin.size()));
}

}  // namespace

Writer::Writer(base::FileSystem* fs, const base::Clock* clock, FileOptions options,
               std::string member)
    : fs_(fs), clock_(clock), options_(std::move(options)), member_(std::move(member)) {}

absl::StatusOr<std::unique_ptr<Writer>> Writer::Open(base::FileSystem* fs, const base::Clock* clock,
                                                     FileOptions options, std::string member,
                                                     int64_t revision) {
  std::unique_ptr<Writer> writer(new Writer(fs, clock, std::move(options), std::move(member)));
  const std::string directory = base::ParentOf(writer->options_.path);
  if (!fs->Exists(directory)) ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(*fs, directory));
  ETCDD_RETURN_IF_ERROR(writer->OpenFile());
  // A pipe or a device opens, and would then fail each write.
  if (const absl::Status synced = writer->file_->Sync(); !synced.ok()) {
    return absl::FailedPreconditionError(
        absl::StrCat(synced.message(), "; name an ordinary file on a working disk"));
  }
  ETCDD_ASSIGN_OR_RETURN(std::string torn, writer->FindEnd());
  writer->revision_ = writer->found_revision_.value_or(revision);
  writer->AddOpening(kStartMethod, std::move(torn));
  return writer;
}

absl::Status Writer::OpenFile() {
  ETCDD_ASSIGN_OR_RETURN(auto file, fs_->Open(options_.path, base::OpenMode::kCreate));
  ETCDD_ASSIGN_OR_RETURN(const bool locked, file->TryLock());
  if (!locked) {
    return absl::FailedPreconditionError(
        absl::StrCat("another process writes ", options_.path, "; give each member its own file"));
  }
  file_ = std::move(file);
  has_durable_name_ = false;
  return absl::OkStatus();
}

absl::StatusOr<std::string> Writer::FindEnd() {
  ETCDD_ASSIGN_OR_RETURN(FileEnd end, ReadEnd(*file_));
  if (!MayBeOurs(end)) {
    return absl::FailedPreconditionError(absl::StrCat(
        options_.path, " does not end like an audit log of etcdd; move it away, or name another"));
  }
  parts_.front().offset = end.whole_bytes;
  std::string torn = std::move(end.torn);
  if (!torn.empty()) ETCDD_RETURN_IF_ERROR(file_->Truncate(end.whole_bytes));
  if (!end.last.has_value()) {  // the member may have ended in a rotation
    ETCDD_ASSIGN_OR_RETURN(const auto old_paths, base::OldLogPaths(*fs_, options_.path));
    if (old_paths.empty()) return torn;
    ETCDD_ASSIGN_OR_RETURN(const auto old, fs_->Open(old_paths.back(), base::OpenMode::kRead));
    ETCDD_ASSIGN_OR_RETURN(end, ReadEnd(*old));
  }
  chain_.set_last(end.last.value_or(Link()));
  found_revision_ = end.revision;
  return torn;
}

void Writer::AddOpening(std::string_view method, std::string torn) {
  Event event;
  event.facts.unix_micros = absl::ToUnixMicros(clock_->Wall());
  event.facts.revision = revision_;
  event.method = method;
  event.details = {{"member", member_}, {"previous", chain_.last().hash}};
  if (!torn.empty()) event.details.emplace_back("torn", torn.substr(0, kTextBytesMax));
  chain_.Append(event, &parts_.back().text);
}

void Writer::Add(const Batch& batch) {
  batch.ForEach([this](const Event& event) {
    if (parts_.back().offset + parts_.back().text.size() >= options_.file_bytes_max) {
      parts_.emplace_back();
      AddOpening(kRotationMethod, {});
    }
    chain_.Append(event, &parts_.back().text);
    if (event.facts.changed) revision_ = event.facts.revision;
  });
}

absl::Status Writer::Write(bool sync) {
  for (; parts_.size() > 1; parts_.pop_front()) {
    ETCDD_RETURN_IF_ERROR(WritePart(parts_.front(), /*sync=*/true));
    ETCDD_RETURN_IF_ERROR(PutFileAside());
  }
  return WritePart(parts_.front(), sync || parts_.front().text.size() >= kUnsyncedBytesMax);
}

absl::Status Writer::WritePart(Part& part, bool sync) {
  if (part.text.empty()) return absl::OkStatus();
  if (file_ == nullptr) ETCDD_RETURN_IF_ERROR(OpenFile());
  // After a failure nothing that was not synced counts as written.
  const size_t from = std::exchange(part.written, 0);
  if (from < part.text.size()) {
    ETCDD_RETURN_IF_ERROR(
        file_->WriteAt(part.offset + from, std::string_view(part.text).substr(from)));
  }
  if (!sync) {
    part.written = part.text.size();
    return absl::OkStatus();
  }
  ETCDD_RETURN_IF_ERROR(file_->Sync());
  if (!has_durable_name_) ETCDD_RETURN_IF_ERROR(fs_->SyncDir(base::ParentOf(options_.path)));
  has_durable_name_ = true;
  part.offset += part.text.size();
  part.text.clear();
  return absl::OkStatus();
}

absl::Status Writer::PutFileAside() {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> old,
                         base::OldLogPaths(*fs_, options_.path));
  absl::Status renamed =
      fs_->Rename(options_.path, base::NextOldLogPath(options_.path, old, clock_->Wall()));
  // Somebody else has taken the file away: the chain goes on in a new one.
  if (!renamed.ok() && fs_->Exists(options_.path)) return renamed;
  file_.reset();
  // The next rotation finds a file that stays.
  for (size_t i = 0; old.size() - i >= options_.old_files_max && i < old.size(); ++i) {
    fs_->RemoveFile(old[i]).IgnoreError();
  }
  return absl::OkStatus();
}

}  // namespace etcdd::audit
