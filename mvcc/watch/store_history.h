#pragma once

// The watch hub's view of the store's history.

#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>

#include "mvcc/store/store.h"
#include "mvcc/watch/history_reader.h"

namespace etcdd::mvcc {

class StoreHistory final : public HistoryReader {
 public:
  // `store` must outlive it. `hold` keeps the history from `held` on; it may be null.
  explicit StoreHistory(const Store* store, std::shared_ptr<const HistoryHold> hold = nullptr,
                        int64_t held = 0)
      : store_(*store), hold_(std::move(hold)), held_(held) {}

  int64_t CompactRevision() const override;
  absl::Status Scan(Revision from, int64_t to, Visit visit) const override;
  absl::StatusOr<base::Bytes> PairAt(std::string_view key, int64_t revision) const override;
  std::shared_ptr<const HistoryReader> Pin(int64_t revision) const override;

 private:
  const Store& store_;
  const std::shared_ptr<const HistoryHold> hold_;
  const int64_t held_;
};

// What Scan of `history` does, in the key bucket of `backend`. Its compact revision must be raised
// before the first record at or below it is removed.
absl::Status ScanHistory(const HistoryReader& history, const Backend& backend, Revision from,
                         int64_t to, HistoryReader::Visit visit);

}  // namespace etcdd::mvcc
