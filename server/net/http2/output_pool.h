#pragma once

// Buffers for bytes that are made before their connection's turn to write. Between turns no
// connection holds one, so idle connections cost nothing.
//
// Confined to one loop. Must outlive the sessions that use it.

#include <memory>
#include <utility>
#include <vector>

#include "server/net/limits.h"
#include "server/net/output_buffer.h"

namespace etcdd::net {

class OutputPool {
 public:
  std::unique_ptr<OutputBuffer> Take() {
    if (spare_.empty()) return std::make_unique<OutputBuffer>();
    std::unique_ptr<OutputBuffer> buffer = std::move(spare_.back());
    spare_.pop_back();
    return buffer;
  }
  // Moves all bytes of `buffer` behind those of `out` and keeps the buffer for the next one.
  void Empty(std::unique_ptr<OutputBuffer> buffer, OutputBuffer* out) {
    if (out->empty() && buffer->size() > kOutputCopiedBytesMax) {
      std::swap(*out, *buffer);
    } else {
      out->AppendAll(buffer.get());
    }
    if (spare_.size() < kSpareOutputsMax) spare_.push_back(std::move(buffer));
  }

 private:
  std::vector<std::unique_ptr<OutputBuffer>> spare_;
};

}  // namespace etcdd::net
