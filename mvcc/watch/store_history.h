#pragma once

// The watch hub's view of the store's history.

#include "mvcc/store/store.h"
#include "mvcc/watch/backend_history.h"

namespace etcdd::mvcc {

// For BackendHistory. `store` must outlive it.
BackendHistorySources HistoryOf(const Store& store);

}  // namespace etcdd::mvcc
