#include "server/backup/archive/zstd_stream.h"

#include <zstd.h>

#include "absl/status/status.h"
#include "server/base/check.h"

namespace etcdd::archive {
namespace {

// A damaged frame cannot ask for more memory than this; each Effort needs 2^19.
constexpr int kZstdWindowLogMax = 23;

void CheckZstd(size_t result) { ETCDD_CHECK_MSG(!ZSTD_isError(result), ZSTD_getErrorName(result)); }

// Returns what is left to flush.
size_t CompressStep(ZSTD_CCtx* context, ZSTD_inBuffer* in, ZSTD_EndDirective directive,
                    std::string* out) {
  char buffer[32 << 10];
  ZSTD_outBuffer to{buffer, sizeof buffer, 0};
  const size_t left = ZSTD_compressStream2(context, &to, in, directive);
  CheckZstd(left);
  out->append(buffer, to.pos);
  return left;
}

}  // namespace

Compressor::Compressor(Effort effort) : context_(ZSTD_createCCtx(), ZSTD_freeCCtx) {
  ETCDD_CHECK(context_ != nullptr);
  CheckZstd(ZSTD_CCtx_setParameter(context_.get(), ZSTD_c_compressionLevel, effort));
  CheckZstd(ZSTD_CCtx_setParameter(context_.get(), ZSTD_c_checksumFlag, 1));
}

void Compressor::Add(std::string_view bytes, std::string* out) {
  ZSTD_inBuffer in{bytes.data(), bytes.size(), 0};
  while (in.pos < in.size) CompressStep(context_.get(), &in, ZSTD_e_continue, out);
}

void Compressor::Finish(std::string* out) {
  ZSTD_inBuffer in{nullptr, 0, 0};
  while (CompressStep(context_.get(), &in, ZSTD_e_end, out) > 0) {
  }
}

Decompressor::Decompressor() : context_(ZSTD_createDCtx(), ZSTD_freeDCtx) {
  ETCDD_CHECK(context_ != nullptr);
  CheckZstd(ZSTD_DCtx_setParameter(context_.get(), ZSTD_d_windowLogMax, kZstdWindowLogMax));
}

absl::StatusOr<size_t> Decompressor::Take(std::string_view* in, size_t bytes_max,
                                          std::string* out) {
  if (finished_) return 0;
  const size_t before = out->size();
  out->resize(before + bytes_max);
  ZSTD_inBuffer from{in->data(), in->size(), 0};
  ZSTD_outBuffer to{out->data() + before, bytes_max, 0};
  size_t result = 0;
  do {
    result = ZSTD_decompressStream(context_.get(), &to, &from);
  } while (!ZSTD_isError(result) && result > 0 && from.pos < from.size && to.pos < to.size);
  in->remove_prefix(from.pos);
  out->resize(before + to.pos);
  if (ZSTD_isError(result)) return absl::DataLossError(ZSTD_getErrorName(result));
  finished_ = result == 0;
  return to.pos;
}

}  // namespace etcdd::archive
