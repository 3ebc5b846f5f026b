#pragma once

// A whole RangeResponse, cut into the messages of a RangeStream (KV-064, KV-066).
//
// Pure function, thread-safe.

#include <cstddef>

#include "absl/functional/function_ref.h"
#include "server/base/reply.h"

namespace etcdd::rpc {

// Calls `send` with RangeResponses that merge to `whole`. The first has at most `first_pairs`
// pairs and each next one twice as many, but a chunk ends once it has `chunk_bytes`. The last one
// has the header, `more` and `count`. Long values are shared, not copied.
void CutIntoChunks(const base::Reply& whole, size_t first_pairs, size_t chunk_bytes,
                   absl::FunctionRef<void(base::Reply)> send);

}  // namespace etcdd::rpc
