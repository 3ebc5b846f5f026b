#include "snap/db_file.h"

#include <utility>

#include "absl/strings/str_format.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::snap {
namespace {

constexpr size_t kReadBytes = 1 << 20;

}  // namespace

std::string FormatDbName(uint64_t index) { return absl::StrFormat("%016x.snap.db", index); }

std::optional<uint64_t> ParseDbName(std::string_view file_name) {
  const uint64_t index = base::HexAt(file_name, 0);
  return FormatDbName(index) == file_name ? std::optional(index) : std::nullopt;
}

DbFileReader::DbFileReader(std::unique_ptr<base::File> file, uint64_t bytes)
    : file_(std::move(file)), bytes_(bytes) {}

absl::StatusOr<std::string> DbFileReader::Next() {
  std::string piece;
  ETCDD_RETURN_IF_ERROR(file_->ReadAt(offset_, kReadBytes, &piece));
  offset_ += piece.size();
  return piece;
}

DbFiles::DbFiles(base::FileSystem& fs, std::string dir) : fs_(fs), dir_(std::move(dir)) {}

absl::StatusOr<DbFileReader> DbFiles::Open(uint64_t index) const {
  ETCDD_ASSIGN_OR_RETURN(auto file, fs_.Open(PathOf(index), base::OpenMode::kRead));
  ETCDD_ASSIGN_OR_RETURN(const uint64_t bytes, file->Size());
  return DbFileReader(std::move(file), bytes);
}

std::string DbFiles::PathOf(uint64_t index) const {
  return base::JoinPath(dir_, FormatDbName(index));
}

absl::Status DbFiles::RemoveAll() {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<std::string> names, fs_.List(dir_));
  for (const std::string& name : names) {
    const std::optional<uint64_t> index = ParseDbName(name);
    if (!index) continue;
    ETCDD_RETURN_IF_ERROR(fs_.RemoveFile(PathOf(*index)));
    ETCDD_LOG(kInfo, "purged", {{"path", PathOf(*index)}});
  }
  return absl::OkStatus();
}

}  // namespace etcdd::snap
