#include "server/daemon/health/storage_report.h"

#include <algorithm>
#include <cstdint>

namespace etcdd::server {

v1::KeyHistory MeasureKeyHistory(const mvcc::Store& store) {
  const auto usage = store.UsageOf({});
  v1::KeyHistory history;
  history.set_revision(store.revision());
  history.set_compact_revision(store.compact_revision());
  history.set_percent_of_bytes(
      static_cast<uint32_t>(100 * usage.history_bytes / std::max<uint64_t>(usage.all_bytes(), 1)));
  history.set_live_keys(usage.keys);
  history.set_old_versions(std::max(store.records(), usage.keys) - usage.keys);
  return history;
}

}  // namespace etcdd::server
