#include "server/rpc/audit/verify.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"
#include "server/base/log/log_rotation.h"
#include "server/base/status_macros.h"

namespace etcdd::audit {
namespace {

constexpr size_t kReadBytes = 2 * kLineBytesMax;
constexpr int kAttemptsMax = 200;
// Far below the usual limit of 1024 open files.
constexpr size_t kHeldOldFilesMax = 100;

class Verifier {
 public:
  explicit Verifier(std::string_view wanted_hash) : wanted_hash_(wanted_hash) {}

  absl::Status CheckFile(base::File& file, const std::string& path, bool is_last) {
    ++verdict_.files;
    uint64_t number = 1;
    const auto broken = [&](const std::string& why) {
      return absl::DataLossError(absl::StrCat(path, ", line ", number, ": ", why));
    };
    std::string piece;
    std::string_view rest;
    // A member that starts replaces an unfinished last line. So no line is joined from two reads,
    // and no read goes on beyond this size.
    ETCDD_ASSIGN_OR_RETURN(const uint64_t size, file.Size());
    for (uint64_t offset = 0;; offset += piece.size() - rest.size()) {
      // At least one byte, so that a pipe fails, and does not count as an empty file.
      const size_t wanted = std::clamp<uint64_t>(size - offset, 1, kReadBytes);
      ETCDD_RETURN_IF_ERROR(file.ReadAt(offset, wanted, &piece));
      if (offset == 0 && piece.starts_with("\x1f\x8b")) {
        return absl::InvalidArgumentError(path + " is compressed; check a copy made with zcat");
      }
      rest = piece;
      for (size_t end = rest.find('\n'); end != std::string_view::npos; end = rest.find('\n')) {
        const std::string why = Check(rest.substr(0, end));
        if (!why.empty()) return broken(why);
        rest.remove_prefix(end + 1);
        ++number;
      }
      if (rest.size() > kLineBytesMax) return broken("it is longer than any line of an audit log");
      if (piece.size() < kReadBytes) break;
    }
    if (rest.empty()) return absl::OkStatus();
    if (!is_last) return broken("the file ends within this line");
    verdict_.has_torn_end = true;
    return absl::OkStatus();
  }

  Verdict verdict() {
    verdict_.last = chain_.last();
    return verdict_;
  }

 private:
  // Returns what is wrong with the line, or nothing.
  std::string Check(std::string_view text) {
    const std::optional<Line> line = ParseLine(text);
    if (!line.has_value()) return "it is no line of an audit log";
    const std::string_view method = line->Field("method");
    if (verdict_.lines == 0 && line->seq > 1) {
      if (method != kStartMethod && method != kRotationMethod) {
        return "the lines before it were removed from the file";
      }
      chain_.set_last({line->seq - 1, std::string(line->Field("previous"))});
      verdict_.has_wanted_hash = chain_.last().hash == wanted_hash_;
    }
    if (line->seq == 1 && verdict_.lines > 0 && method == kStartMethod) {
      return "a new chain begins here: the member found no earlier line at its start";
    }
    if (line->seq != chain_.last().seq + 1) {
      return absl::StrCat("seq ", line->seq, " follows seq ", chain_.last().seq,
                          ": lines or files were removed, added or moved");
    }
    if (!chain_.Accept(*line)) return "its hash is wrong: this line or the one before was changed";
    if (method == kStartMethod && verdict_.lines > 0 && !has_stopped_) ++verdict_.crashes;
    has_stopped_ = method == kStopMethod || (has_stopped_ && method == kRotationMethod);
    uint64_t lines = 0;
    if ((method == kDroppedMethod || method == kOmittedMethod) &&
        absl::SimpleAtoi(Abseil(line->Field("lines")), &lines)) {
      (method == kDroppedMethod ? verdict_.dropped_lines : verdict_.omitted_lines) += lines;
    }
    if (method == kGapMethod) ++verdict_.gaps;
    if (verdict_.lines++ == 0) verdict_.first_seq = line->seq;
    verdict_.has_wanted_hash |= line->hash == wanted_hash_;
    return {};
  }

  const std::string_view wanted_hash_;
  Chain chain_;
  Verdict verdict_;
  bool has_stopped_ = false;
};

struct LogFile {
  std::string path;
  std::unique_ptr<base::File> file;  // null: not open yet
};

// A rotation renames the newest file and deletes the oldest ones. An open file keeps its lines.
std::vector<LogFile> HoldFiles(base::FileSystem& fs, const std::vector<std::string>& paths) {
  std::vector<LogFile> files;
  files.reserve(paths.size());
  for (const std::string& path : paths) {
    LogFile& added = files.emplace_back(LogFile{path, nullptr});
    if (files.size() > kHeldOldFilesMax && files.size() < paths.size()) continue;
    // CheckFiles reports an error, after the faults of the earlier files.
    added.file = fs.Open(path, base::OpenMode::kRead).value_or(nullptr);
  }
  return files;
}

absl::StatusOr<Verdict> CheckFiles(base::FileSystem& fs, std::vector<LogFile> files,
                                   std::string_view wanted_hash) {
  Verifier verifier(wanted_hash);
  for (LogFile& each : files) {
    if (each.file == nullptr) {
      ETCDD_ASSIGN_OR_RETURN(each.file, fs.Open(each.path, base::OpenMode::kRead));
    }
    ETCDD_RETURN_IF_ERROR(verifier.CheckFile(*each.file, each.path, &each == &files.back()));
    each.file.reset();
  }
  return verifier.verdict();
}

}  // namespace

absl::StatusOr<Verdict> Verify(base::FileSystem& fs, const std::vector<std::string>& paths,
                               std::string_view wanted_hash) {
  return CheckFiles(fs, HoldFiles(fs, paths), wanted_hash);
}

absl::StatusOr<Verdict> VerifyWithRotatedFiles(base::FileSystem& fs, const std::string& path,
                                               absl::FunctionRef<void()> pause,
                                               std::string_view wanted_hash) {
  for (int attempt = 1; attempt <= kAttemptsMax; ++attempt) {
    ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> old_paths, base::OldLogPaths(fs, path));
    std::vector<std::string> paths = old_paths;
    paths.push_back(path);
    std::vector<LogFile> files = HoldFiles(fs, paths);
    ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> old_after, base::OldLogPaths(fs, path));
    if (old_after != old_paths) continue;
    const bool may_be_rotating = files.back().file == nullptr && !old_paths.empty();
    if (!may_be_rotating || attempt == kAttemptsMax) {
      return CheckFiles(fs, std::move(files), wanted_hash);
    }
    pause();
  }
  return absl::UnavailableError(absl::StrCat(
      "the member rotates ", path, " faster than it can be read; raise --audit-log-max-bytes"));
}

}  // namespace etcdd::audit
