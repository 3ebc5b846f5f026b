#include "server/rpc/audit/verify.h"

#include <optional>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"
#include "server/base/status_macros.h"

namespace etcdd::audit {
namespace {

constexpr size_t kReadBytes = 1 << 20;

class Verifier {
 public:
  explicit Verifier(std::string_view wanted_hash) : wanted_hash_(wanted_hash) {}

  absl::Status CheckFile(base::File& file, const std::string& path, bool is_last) {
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

}  // namespace

absl::StatusOr<Verdict> Verify(base::FileSystem& fs, const std::vector<std::string>& paths,
                               std::string_view wanted_hash) {
  Verifier verifier(wanted_hash);
  for (const std::string& path : paths) {
    ETCDD_ASSIGN_OR_RETURN(const auto file, fs.Open(path, base::OpenMode::kRead));
    ETCDD_RETURN_IF_ERROR(verifier.CheckFile(*file, path, &path == &paths.back()));
  }
  return verifier.verdict();
}

}  // namespace etcdd::audit
