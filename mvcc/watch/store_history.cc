#include "mvcc/watch/store_history.h"

#include <algorithm>
#include <memory>

namespace etcdd::mvcc {
namespace {

// `hold` keeps the history from `held` on; it may be null.
BackendHistorySources SourcesOf(const Store& store, const std::shared_ptr<const HistoryHold>& hold,
                                int64_t held) {
  BackendHistorySources sources;
  sources.backend = [&store] { return store.backend(); };
  sources.compact_revision = [&store, hold, held] {
    if (hold == nullptr || !store.Keeps(*hold)) return store.compact_revision();
    return std::min(store.compact_revision(), held);
  };
  sources.pair_at = [&store, hold, held](std::string_view key,
                                         int64_t revision) -> absl::StatusOr<base::Bytes> {
    // To the store, 0 means the newest state.
    if (revision <= 0) return base::Bytes();
    if (revision < held) return store.GetAt(key, revision);
    auto pair = store.GetAt(key, revision, hold.get());
    // An image has ended the hold, but may have the pair.
    return pair.ok() || hold == nullptr ? pair : store.GetAt(key, revision);
  };
  return sources;
}

}  // namespace

BackendHistorySources HistoryOf(const Store& store) {
  BackendHistorySources sources = SourcesOf(store, nullptr, 0);
  sources.pin = [&store](int64_t revision) {
    return SourcesOf(store, store.HoldHistory(revision), revision);
  };
  return sources;
}

}  // namespace etcdd::mvcc
