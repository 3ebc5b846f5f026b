#pragma once

// One zstd frame with a checksum, in pieces. Each object is used by one thread at a time.

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

struct ZSTD_CCtx_s;
struct ZSTD_DCtx_s;

namespace etcdd::archive {

class Compressor {
 public:
  Compressor();
  ~Compressor();
  Compressor(const Compressor&) = delete;
  Compressor& operator=(const Compressor&) = delete;

  // Both append to `out`.
  void Add(std::string_view bytes, std::string* out);
  void Finish(std::string* out);

 private:
  ZSTD_CCtx_s* const context_;
};

class Decompressor {
 public:
  Decompressor();
  ~Decompressor();
  Decompressor(const Decompressor&) = delete;
  Decompressor& operator=(const Decompressor&) = delete;

  // Takes bytes off the front of `in`, and appends at most `bytes_max` to `out`. Returns how many;
  // none means that it needs more input, or has finished. DataLoss: the frame is damaged.
  absl::StatusOr<size_t> Take(std::string_view* in, size_t bytes_max, std::string* out);
  // The frame has ended, and its checksum was right.
  bool finished() const { return finished_; }

 private:
  ZSTD_DCtx_s* const context_;
  bool finished_ = false;
};

}  // namespace etcdd::archive
