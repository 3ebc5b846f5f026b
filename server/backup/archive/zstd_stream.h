#pragma once

// Streaming compression and decompression of one zstd frame with a checksum. Each object is used by
// one thread at a time.

#include <cstddef>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

struct ZSTD_CCtx_s;
struct ZSTD_DCtx_s;

namespace etcdd::archive {

// zstd's levels. The quick one is five times as fast on random text; objects get 25 % longer.
enum Effort : int { kQuickEffort = -3, kUsualEffort = 1 };

class Compressor {
 public:
  explicit Compressor(Effort effort = kUsualEffort);

  // Both append to `out`.
  void Add(std::string_view bytes, std::string* out);
  void Finish(std::string* out);

 private:
  const std::unique_ptr<ZSTD_CCtx_s, size_t (*)(ZSTD_CCtx_s*)> context_;
};

class Decompressor {
 public:
  Decompressor();

  // Takes bytes off the front of `in`, and appends at most `bytes_max` to `out`. Returns how many;
  // none means that it needs more input, or has finished. DataLoss: the frame is damaged.
  absl::StatusOr<size_t> Take(std::string_view* in, size_t bytes_max, std::string* out);
  // The frame has ended, and its checksum was right.
  bool finished() const { return finished_; }

 private:
  const std::unique_ptr<ZSTD_DCtx_s, size_t (*)(ZSTD_DCtx_s*)> context_;
  bool finished_ = false;
};

}  // namespace etcdd::archive
