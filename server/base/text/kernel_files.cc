#include "server/base/text/kernel_files.h"

#include <vector>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "server/base/abseil.h"

namespace etcdd::base {

// Files of the kernel have no size: read until they end.
std::string ReadKernelFile(FileSystem& fs, const std::string& path) {
  constexpr size_t kPieceBytes = 16 << 10;
  constexpr size_t kBytesMax = 4 << 20;
  auto file = fs.Open(path, OpenMode::kRead);
  std::string content;
  std::string piece(kPieceBytes, '\0');
  while (file.ok() && piece.size() == kPieceBytes && content.size() < kBytesMax) {
    if (!(*file)->ReadAt(content.size(), kPieceBytes, &piece).ok()) return {};
    content += piece;
  }
  return content;
}

uint64_t NumberBehind(std::string_view name, const std::string& text) {
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const std::vector<absl::string_view> words =
        absl::StrSplit(line, absl::ByAnyChar(" \t"), absl::SkipEmpty());
    uint64_t number = 0;
    if (words.size() >= 2 && words[0] == Abseil(name) && absl::SimpleAtoi(words[1], &number)) {
      return number;
    }
  }
  return 0;
}

// The second field, the command in parentheses, may hold blanks, so counting starts behind it.
std::string StatField(const std::string& stat, size_t number) {
  const size_t command_end = stat.rfind(')');
  if (command_end == std::string::npos) return "";
  const std::vector<std::string> fields =
      absl::StrSplit(stat.substr(command_end + 1), ' ', absl::SkipEmpty());
  return number - 3 < fields.size() ? fields[number - 3] : "";
}

}  // namespace etcdd::base
