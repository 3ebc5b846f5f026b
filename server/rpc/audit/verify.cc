#include "server/rpc/audit/verify.h"

#include <optional>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"
#include "server/base/log/log_rotation.h"
#include "server/base/status_macros.h"

namespace etcdd::audit {
namespace {

constexpr size_t kReadBytes = 1 << 20;
constexpr int kAttemptsMax = 200;

class Verifier {
 public:
  explicit Verifier(std::string_view wanted_hash) : wanted_hash_(wanted_hash) {}

  absl::Status CheckFile(base::File& file, const std::string& path, bool is_last) {
    ++verdict_.files;
    uint64_t number = 1;
    const auto broken = [&](const std::string& why) {
      return absl::DataLossError(absl::StrCat(path, ", line ", number, ": ", why));
    };
    std::string rest;
    std::string piece;
    for (uint64_t offset = 0;; offset += piece.size()) {
      ETCDD_RETURN_IF_ERROR(file.ReadAt(offset, kReadBytes, &piece));
      if (piece.empty()) break;
      if (offset == 0 && piece.starts_with("\x1f\x8b")) {
        return absl::InvalidArgumentError(path + " is compressed; check a copy made with zcat");
      }
      rest += piece;
      size_t begin = 0;
      for (size_t end = rest.find('\n'); end != std::string::npos; end = rest.find('\n', begin)) {
        const std::string why = Check(std::string_view(rest).substr(begin, end - begin));
        if (!why.empty()) return broken(why);
        begin = end + 1;
        ++number;
      }
      rest.erase(0, begin);
      if (rest.size() > kLineBytesMax) return broken("it is longer than any line of an audit log");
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

absl::StatusOr<Verdict> CheckFiles(base::FileSystem& fs, absl::Span<const std::string> old_paths,
                                   base::File& newest, const std::string& newest_path,
                                   std::string_view wanted_hash) {
  Verifier verifier(wanted_hash);
  for (const std::string& path : old_paths) {
    ETCDD_ASSIGN_OR_RETURN(const auto file, fs.Open(path, base::OpenMode::kRead));
    ETCDD_RETURN_IF_ERROR(verifier.CheckFile(*file, path, /*is_last=*/false));
  }
  ETCDD_RETURN_IF_ERROR(verifier.CheckFile(newest, newest_path, /*is_last=*/true));
  return verifier.verdict();
}

}  // namespace

absl::StatusOr<Verdict> Verify(base::FileSystem& fs, const std::vector<std::string>& paths,
                               std::string_view wanted_hash) {
  ETCDD_ASSIGN_OR_RETURN(const auto newest, fs.Open(paths.back(), base::OpenMode::kRead));
  return CheckFiles(fs, {paths.data(), paths.size() - 1}, *newest, paths.back(), wanted_hash);
}

absl::StatusOr<Verdict> VerifyWithRotatedFiles(base::FileSystem& fs, const std::string& path,
                                               absl::FunctionRef<void()> pause,
                                               std::string_view wanted_hash) {
  for (int attempt = 1; attempt <= kAttemptsMax; ++attempt) {
    ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> old_paths, base::OldLogPaths(fs, path));
    const auto has_rotated = [&] {
      return base::OldLogPaths(fs, path).value_or(old_paths) != old_paths;
    };
    // An open file keeps its lines when the member renames it.
    const auto newest = fs.Open(path, base::OpenMode::kRead);
    if (has_rotated()) continue;
    if (absl::IsNotFound(newest.status()) && !old_paths.empty() && attempt < kAttemptsMax) {
      pause();
      continue;
    }
    ETCDD_RETURN_IF_ERROR(newest.status());
    absl::StatusOr<Verdict> verdict = CheckFiles(fs, old_paths, **newest, path, wanted_hash);
    // A rotation deletes the oldest file. A broken chain is never checked again, because its file
    // may be the next to go.
    if (!absl::IsNotFound(verdict.status()) || !has_rotated()) return verdict;
  }
  return absl::UnavailableError(absl::StrCat(
      "the member rotates ", path, " faster than it can be read; raise --audit-log-max-bytes"));
}

}  // namespace etcdd::audit
