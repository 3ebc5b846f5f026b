#include "server/backup/replay/compressed_file.h"

#include <zstd.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::replay {
namespace {

class CompressedFile final : public base::File {
 public:
  explicit CompressedFile(std::unique_ptr<base::File> file) : file_(std::move(file)) {
    ETCDD_CHECK(compressor_ != nullptr && decompressor_ != nullptr);
  }

  absl::Status ReadAt(uint64_t offset, size_t size, std::string* out) override {
    out->clear();
    for (uint64_t at = offset; out->size() < size && at < size_; at = offset + out->size()) {
      ETCDD_ASSIGN_OR_RETURN(const std::string_view block, ReadBlock(at / kBlockBytes));
      out->append(block.substr(at % kBlockBytes, size - out->size()));
    }
    return absl::OkStatus();
  }

  absl::Status WriteAt(uint64_t offset, absl::Span<const std::string_view> pieces) override {
    ETCDD_CHECK(offset == size_);
    for (std::string_view piece : pieces) {
      while (!piece.empty()) {
        const std::string_view part = piece.substr(0, kBlockBytes - last_block_.size());
        piece.remove_prefix(part.size());
        last_block_.append(part);
        size_ += part.size();
        if (last_block_.size() == kBlockBytes) ETCDD_RETURN_IF_ERROR(WriteBlock());
      }
    }
    return absl::OkStatus();
  }

  absl::Status Sync() override { return file_->Sync(); }
  absl::StatusOr<uint64_t> Size() override { return size_; }
  absl::Status Truncate(uint64_t /*size*/) override { return Unsupported(); }
  absl::Status Preallocate(uint64_t /*size*/) override { return Unsupported(); }
  absl::StatusOr<bool> TryLock() override { return Unsupported(); }

 private:
  static constexpr size_t kBlockBytes = 128 << 10;
  // Like the database's LZ4, this level only replaces repetitions.
  static constexpr int kLevel = -1;

  static absl::Status Unsupported() {
    return absl::UnimplementedError("a compressed file only appends and reads");
  }

  absl::Status WriteBlock() {
    compressed_.resize(ZSTD_compressBound(kBlockBytes));
    const size_t bytes =
        ZSTD_compressCCtx(compressor_.get(), compressed_.data(), compressed_.size(),
                          last_block_.data(), kBlockBytes, kLevel);
    ETCDD_CHECK_MSG(ZSTD_isError(bytes) == 0, ZSTD_getErrorName(bytes));
    ETCDD_RETURN_IF_ERROR(
        file_->WriteAt(offsets_.back(), std::string_view(compressed_).substr(0, bytes)));
    offsets_.push_back(offsets_.back() + bytes);
    last_block_.clear();
    return absl::OkStatus();
  }

  // The result is valid until the next read or write.
  absl::StatusOr<std::string_view> ReadBlock(size_t number) {
    if (number + 1 == offsets_.size()) return std::string_view(last_block_);
    if (cached_number_ == number) return std::string_view(cached_block_);
    cached_number_.reset();
    ETCDD_RETURN_IF_ERROR(
        file_->ReadAt(offsets_[number], offsets_[number + 1] - offsets_[number], &compressed_));
    cached_block_.resize(kBlockBytes);
    if (ZSTD_decompressDCtx(decompressor_.get(), cached_block_.data(), kBlockBytes,
                            compressed_.data(), compressed_.size()) != kBlockBytes) {
      // DataLoss would blame the archive.
      return absl::InternalError("the scratch disk has returned corrupt data");
    }
    cached_number_ = number;
    return std::string_view(cached_block_);
  }

  const std::unique_ptr<base::File> file_;
  const std::unique_ptr<ZSTD_CCtx, size_t (*)(ZSTD_CCtx*)> compressor_{ZSTD_createCCtx(),
                                                                       ZSTD_freeCCtx};
  const std::unique_ptr<ZSTD_DCtx, size_t (*)(ZSTD_DCtx*)> decompressor_{ZSTD_createDCtx(),
                                                                         ZSTD_freeDCtx};
  uint64_t size_ = 0;
  std::deque<uint64_t> offsets_ = {0};  // where each block begins in `file_`, the last one included
  std::string last_block_;              // incomplete, and not written yet
  std::optional<size_t> cached_number_;
  std::string cached_block_;
  std::string compressed_;
};

}  // namespace

std::unique_ptr<base::File> NewCompressedFile(std::unique_ptr<base::File> file) {
  return std::make_unique<CompressedFile>(std::move(file));
}

}  // namespace etcdd::replay
