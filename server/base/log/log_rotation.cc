#include "server/base/log/log_rotation.h"

#include <zlib.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "server/base/disk/permissions.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::base {
namespace {

constexpr char kTimeFormat[] = "%Y-%m-%dT%H-%M-%E3S";
constexpr std::string_view kCompressed = ".gz";
constexpr std::string_view kUnfinished = ".tmp";
constexpr size_t kPieceBytes = 256 << 10;

// "dir/etcd.log" as directory "dir", stem "etcd" and extension ".log".
struct PathParts {
  explicit PathParts(const std::string& path) {
    const size_t slash = path.rfind('/');
    directory = slash == std::string::npos ? "." : slash == 0 ? "/" : path.substr(0, slash);
    stem = slash == std::string::npos ? path : path.substr(slash + 1);
    const size_t dot = stem.rfind('.');
    if (dot == std::string::npos) return;
    extension = stem.substr(dot);
    stem.resize(dot);
  }
  std::string directory;
  std::string stem;
  std::string extension;
};

struct OldFile {
  absl::Time time;
  std::string name;
  bool compressed;
};

std::optional<OldFile> ParseOldName(const PathParts& parts, const std::string& name,
                                    absl::TimeZone zone) {
  std::string_view rest = name;
  const bool compressed = rest.ends_with(kCompressed);
  if (compressed) rest.remove_suffix(kCompressed.size());
  if (!rest.starts_with(parts.stem + "-") || !rest.ends_with(parts.extension)) return std::nullopt;
  rest.remove_prefix(parts.stem.size() + 1);
  if (rest.size() < parts.extension.size()) return std::nullopt;
  rest.remove_suffix(parts.extension.size());
  OldFile old{{}, name, compressed};
  if (!absl::ParseTime(kTimeFormat, std::string(rest), zone, &old.time, nullptr)) {
    return std::nullopt;
  }
  return old;
}

std::string OldPathAt(const PathParts& parts, absl::Time time, absl::TimeZone zone) {
  return JoinPath(
      parts.directory,
      absl::StrCat(parts.stem, "-", absl::FormatTime(kTimeFormat, time, zone), parts.extension));
}

// Appends what deflate makes of `input` to `to`.
absl::Status Deflate(z_stream* stream, std::string* input, int flush, File* to, uint64_t* offset) {
  std::string output(kPieceBytes, '\0');
  stream->next_in = reinterpret_cast<Bytef*>(input->data());
  stream->avail_in = static_cast<uInt>(input->size());
  do {
    stream->next_out = reinterpret_cast<Bytef*>(output.data());
    stream->avail_out = static_cast<uInt>(output.size());
    deflate(stream, flush);
    const std::string_view made(output.data(), output.size() - stream->avail_out);
    ETCDD_RETURN_IF_ERROR(to->WriteAt(*offset, made));
    *offset += made.size();
  } while (stream->avail_out == 0);
  return absl::OkStatus();
}

void WarnOfPermissions(const absl::Status& set) {
  if (set.ok()) return;
  ETCDD_LOG(kWarn, "a new log file lacks the permissions of the old one", {LogField(set)});
}

// The compressed file takes the place of the other one only when it is whole.
absl::Status Compress(FileSystem& fs, const std::string& path) {
  const std::string target = absl::StrCat(path, std::string(kCompressed));
  const std::string unfinished = absl::StrCat(target, std::string(kUnfinished));
  ETCDD_ASSIGN_OR_RETURN(const auto from, fs.Open(path, OpenMode::kRead));
  ETCDD_ASSIGN_OR_RETURN(const auto to, fs.Open(unfinished, OpenMode::kTruncate));
  WarnOfPermissions(SetPermissions(*to, PermissionsOf(*from)));
  z_stream stream{};
  constexpr int kGzip = 15 + 16;  // window bits, and gzip's header
  if (deflateInit2(&stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, kGzip, 8, Z_DEFAULT_STRATEGY) !=
      Z_OK) {
    return absl::ResourceExhaustedError("zlib: no memory");
  }
  const absl::Cleanup end = [&stream] { deflateEnd(&stream); };
  uint64_t written = 0;
  std::string piece;
  for (uint64_t offset = 0; offset == 0 || piece.size() == kPieceBytes; offset += kPieceBytes) {
    ETCDD_RETURN_IF_ERROR(from->ReadAt(offset, kPieceBytes, &piece));
    const int flush = piece.size() < kPieceBytes ? Z_FINISH : Z_NO_FLUSH;
    ETCDD_RETURN_IF_ERROR(Deflate(&stream, &piece, flush, to.get(), &written));
  }
  ETCDD_RETURN_IF_ERROR(to->Sync());
  ETCDD_RETURN_IF_ERROR(fs.Rename(unfinished, target));
  return fs.RemoveFile(path);
}

absl::TimeZone ZoneOf(const LogRotation& rotation) {
  return rotation.local_time ? absl::LocalTimeZone() : absl::UTCTimeZone();
}

void Tidy(FileSystem& fs, const std::string& path, const LogRotation& rotation, absl::Time now) {
  const PathParts parts(path);
  const absl::StatusOr<std::vector<std::string>> names = fs.List(parts.directory);
  if (!names.ok()) return;
  std::vector<OldFile> old;
  for (const std::string& name : *names) {
    if (auto found = ParseOldName(parts, name, ZoneOf(rotation))) old.push_back(*std::move(found));
  }
  std::sort(old.begin(), old.end(),
            [](const OldFile& a, const OldFile& b) { return a.time > b.time; });
  // A failure leaves a file that the next round finds again.
  for (size_t i = 0; i < old.size(); ++i) {
    const std::string full = JoinPath(parts.directory, old[i].name);
    const bool too_many = rotation.files_max > 0 && i >= static_cast<size_t>(rotation.files_max);
    const bool too_old =
        rotation.age_days_max > 0 && now - old[i].time > rotation.age_days_max * absl::Hours(24);
    if (too_many || too_old) {
      fs.RemoveFile(full).IgnoreError();
    } else if (rotation.compress && !old[i].compressed) {
      Compress(fs, full).IgnoreError();
    }
  }
}

absl::StatusOr<std::unique_ptr<File>> OpenLogFile(FileSystem& fs, const std::string& path) {
  ETCDD_RETURN_IF_ERROR(fs.CreateDirs(PathParts(path).directory));
  return fs.Open(path, OpenMode::kCreate);
}

}  // namespace

RotatingLogFile::RotatingLogFile(const Parts& parts, std::string path, const LogRotation& rotation)
    : parts_(parts), path_(std::move(path)), rotation_(rotation) {}

absl::StatusOr<std::unique_ptr<RotatingLogFile>> RotatingLogFile::Open(
    const Parts& parts, std::string path, const LogRotation& rotation) {
  std::unique_ptr<RotatingLogFile> log(new RotatingLogFile(parts, std::move(path), rotation));
  {
    absl::MutexLock lock(&log->mu_);
    ETCDD_ASSIGN_OR_RETURN(log->file_, OpenLogFile(*parts.fs, log->path_));
    ETCDD_ASSIGN_OR_RETURN(log->size_, log->file_->Size());
  }
  log->TidyLater();
  return log;
}

void RotatingLogFile::Write(std::string_view line) {
  absl::MutexLock lock(&mu_);
  size_ = file_->Size().value_or(size_);  // an operator may have emptied the file
  const uint64_t size = line.size() + 1;
  if (size_ > 0 && size_ + size > rotation_.file_bytes_max) Rotate();
  const std::string_view pieces[] = {line, "\n"};
  if (file_->WriteAt(size_, pieces).ok()) size_ += size;
}

// Where a step fails, the lines go on into the file there is.
void RotatingLogFile::Rotate() {
  const std::string old_path = FreeOldPath();
  if (!parts_.fs->Rename(path_, old_path).ok() && parts_.fs->Exists(path_)) return;
  absl::StatusOr<std::unique_ptr<File>> fresh = OpenLogFile(*parts_.fs, path_);
  if (!fresh.ok()) {
    parts_.fs->Rename(old_path, path_).IgnoreError();
    return;
  }
  const absl::Status set = SetPermissions(**fresh, PermissionsOf(*file_));
  parts_.background->Post([set] { WarnOfPermissions(set); });  // this thread holds the log's lock
  file_ = *std::move(fresh);
  size_ = 0;
  TidyLater();
}

std::string RotatingLogFile::FreeOldPath() const {
  const PathParts parts(path_);
  for (absl::Time time = parts_.clock->Wall();; time += absl::Milliseconds(1)) {
    std::string path = OldPathAt(parts, time, ZoneOf(rotation_));
    if (!parts_.fs->Exists(path)) return path;
  }
}

void RotatingLogFile::TidyLater() {
  parts_.background->Post([parts = parts_, path = path_, rotation = rotation_] {
    Tidy(*parts.fs, path, rotation, parts.clock->Wall());
  });
}

absl::StatusOr<std::vector<std::string>> OldLogPaths(FileSystem& fs, const std::string& path) {
  const PathParts parts(path);
  // Sorted by name, which is by time.
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> names, fs.List(parts.directory));
  std::vector<std::string> paths;
  for (const std::string& name : names) {
    const std::optional<OldFile> old = ParseOldName(parts, name, absl::UTCTimeZone());
    if (old.has_value() && !old->compressed) paths.push_back(JoinPath(parts.directory, name));
  }
  return paths;
}

std::string NextOldLogPath(const std::string& path, const std::vector<std::string>& old_paths,
                           absl::Time now) {
  const PathParts parts(path);
  for (const std::string& old_path : old_paths) {
    const auto old =
        ParseOldName(parts, old_path.substr(old_path.rfind('/') + 1), absl::UTCTimeZone());
    if (old.has_value()) now = std::max(now, old->time + absl::Milliseconds(1));
  }
  return OldPathAt(parts, now, absl::UTCTimeZone());
}

}  // namespace etcdd::base
