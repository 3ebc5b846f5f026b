#include "server/base/disk/files.h"

#include <algorithm>
#include <charconv>

#include "absl/strings/str_cat.h"
#include "server/base/crc32c.h"
#include "server/base/status_macros.h"

namespace etcdd::base {

std::string ParentOf(const std::string& path) {
  const size_t slash = path.rfind('/');
  if (slash == std::string::npos) return ".";
  return slash == 0 ? "/" : path.substr(0, slash);
}

std::string WithoutLastSlashes(std::string path) {
  while (path.size() > 1 && path.back() == '/') path.pop_back();
  return path;
}

uint64_t HexAt(std::string_view name, size_t offset) {
  uint64_t number = 0;
  name.remove_prefix(std::min(offset, name.size()));
  std::from_chars(name.data(), name.data() + name.size(), number, 16);
  return number;
}

absl::Status WriteWhole(FileSystem& fs, const std::string& path, std::string_view text) {
  const std::string draft = path + ".tmp";
  {
    ETCDD_ASSIGN_OR_RETURN(const auto file, fs.Open(draft, OpenMode::kTruncate));
    ETCDD_RETURN_IF_ERROR(file->WriteAt(0, text));
    ETCDD_RETURN_IF_ERROR(file->Sync());
  }
  return fs.Rename(draft, path);
}

absl::Status WriteDurably(FileSystem& fs, const std::string& path, std::string_view text) {
  ETCDD_RETURN_IF_ERROR(WriteWhole(fs, path, text));
  return fs.SyncDir(ParentOf(path));
}

absl::Status RemoveDurably(FileSystem& fs, const std::string& path) {
  if (!fs.Exists(path)) return absl::OkStatus();
  ETCDD_RETURN_IF_ERROR(fs.RemoveFile(path));
  return fs.SyncDir(ParentOf(path));
}

absl::Status CopyFile(FileSystem& fs, File& from, const std::string& to) {
  constexpr size_t kPieceBytes = 1 << 20;
  ETCDD_ASSIGN_OR_RETURN(const auto copy, fs.Open(to, OpenMode::kTruncate));
  std::string piece;
  for (uint64_t at = 0;; at += kPieceBytes) {
    ETCDD_RETURN_IF_ERROR(from.ReadAt(at, kPieceBytes, &piece));
    ETCDD_RETURN_IF_ERROR(copy->WriteAt(at, piece));
    if (piece.size() < kPieceBytes) return copy->Sync();
  }
}

std::string WithChecksum(const std::string& text) {
  return absl::StrCat(absl::Hex(Crc32c(0, text), absl::kZeroPad8), " ", text);
}

std::optional<std::string> WithoutChecksum(const std::string& content) {
  std::string text = content.substr(content.find(' ') + 1);
  return content == WithChecksum(text) ? std::optional(std::move(text)) : std::nullopt;
}

}  // namespace etcdd::base
