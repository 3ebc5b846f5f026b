#pragma once

// Reads a replayed store with the same requests as a cluster.

#include "cmd/etcddutl/undo/cluster.h"
#include "mvcc/store/store.h"

namespace etcdd::undo {

// `store` must outlive the reader.
RangeReader ReaderOf(const mvcc::Store& store);

}  // namespace etcdd::undo
