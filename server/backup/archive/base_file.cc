#include "server/backup/archive/base_file.h"

#include <utility>

#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

constexpr size_t kBasePieceBytes = 256 << 10;

}  // namespace

std::string BasePacker::Add(std::string_view piece) {
  compressor_.Add(piece, &out_);
  return std::exchange(out_, {});
}

std::string BasePacker::Finish() {
  compressor_.Finish(&out_);
  return std::exchange(out_, {});
}

absl::StatusOr<std::unique_ptr<BaseReader>> BaseReader::Open(objects::ObjectStore& store,
                                                             const File& base) {
  ETCDD_ASSIGN_OR_RETURN(OpenedFile opened, OpenFile(store, base, 0));
  return std::unique_ptr<BaseReader>(new BaseReader(base, std::move(opened)));
}

BaseReader::BaseReader(const File& file, OpenedFile opened)
    : file_(file), opened_(std::move(opened)), input_(opened_.rest) {}

absl::StatusOr<std::string_view> BaseReader::Next() {
  piece_.clear();
  while (true) {
    const absl::StatusOr<size_t> taken = decompressor_.Take(&input_, kBasePieceBytes, &piece_);
    if (!taken.ok()) return Damaged(file_, taken.status().message());
    bytes_ += *taken;
    if (bytes_ > file_.bytes) break;
    if (*taken > 0) return piece_;
    if (!input_.empty()) return Damaged(file_, "it has bytes behind its end");
    if (opened_.reader == nullptr) break;
    ETCDD_ASSIGN_OR_RETURN(input_, opened_.reader->Next());
    if (input_.empty()) opened_.reader = nullptr;
  }
  if (bytes_ <= file_.bytes && !decompressor_.finished()) return Damaged(file_, "it is cut short");
  if (bytes_ != file_.bytes) return Damaged(file_, "its length is not the one in its name");
  return std::string_view();
}

}  // namespace etcdd::archive
