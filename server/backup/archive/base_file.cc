#include "server/backup/archive/base_file.h"

#include "server/backup/archive/header.h"
#include "server/backup/archive/zstd_stream.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

constexpr size_t kBasePieceBytes = 256 << 10;

}  // namespace

absl::Status ReadBasePieces(objects::ObjectStore& store, const File& base,
                            absl::FunctionRef<absl::Status(std::string_view piece)> take) {
  ETCDD_ASSIGN_OR_RETURN(OpenedFile opened, OpenFile(store, base, 0));
  std::string_view input = opened.rest;
  Decompressor decompressor;
  uint64_t bytes = 0;
  for (std::string piece;; piece.clear()) {
    const absl::StatusOr<size_t> taken = decompressor.Take(&input, kBasePieceBytes, &piece);
    if (!taken.ok()) return Damaged(base, taken.status().message());
    bytes += *taken;
    if (bytes > base.bytes) break;
    if (*taken > 0) {
      ETCDD_RETURN_IF_ERROR(take(piece));
      continue;
    }
    if (!input.empty()) return Damaged(base, "it has bytes behind its end");
    if (opened.reader == nullptr) break;
    ETCDD_ASSIGN_OR_RETURN(input, opened.reader->Next());
    if (input.empty()) opened.reader = nullptr;
  }
  if (bytes <= base.bytes && !decompressor.finished()) return Damaged(base, "it is cut short");
  if (bytes != base.bytes) return Damaged(base, "its length is not the one in its name");
  return absl::OkStatus();
}

}  // namespace etcdd::archive
