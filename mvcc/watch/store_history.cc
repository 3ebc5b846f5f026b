#include "mvcc/watch/store_history.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "server/base/api_error.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {

int64_t StoreHistory::CompactRevision() const {
  if (hold_ == nullptr || !store_.Keeps(*hold_)) return store_.compact_revision();
  return std::min(store_.compact_revision(), held_);
}

absl::Status StoreHistory::Scan(Revision from, int64_t to, Visit visit) const {
  // The backend in use now: it changes when a snapshot is installed.
  const std::shared_ptr<Backend> backend = store_.backend();
  return ScanHistory(*this, *backend, from, to, visit);
}

absl::StatusOr<base::Bytes> StoreHistory::PairAt(std::string_view key, int64_t revision) const {
  // To the store, 0 means the newest state.
  if (revision <= 0) return base::Bytes();
  const HistoryHold* const hold = revision < held_ ? nullptr : hold_.get();
  auto pair = store_.GetAt(key, revision, hold);
  // An image has ended the hold, but may have the pair.
  if (!pair.ok() && hold != nullptr) pair = store_.GetAt(key, revision);
  if (base::IsApiError(pair.status(), base::ErrorId::kCompacted)) return base::Bytes();
  return pair;
}

std::shared_ptr<const HistoryReader> StoreHistory::Pin(int64_t revision) const {
  return std::make_shared<StoreHistory>(&store_, store_.HoldHistory(revision), revision);
}

absl::Status ScanHistory(const HistoryReader& history, const Backend& backend, Revision from,
                         int64_t to, HistoryReader::Visit visit) {
  const std::unique_ptr<View> view = backend.NewView();
  // Asked for after the view was taken: a compaction that begins later cannot reach into it.
  if (from.main < history.CompactRevision()) return base::ApiError(base::ErrorId::kCompacted);
  absl::Status broken;
  ETCDD_RETURN_IF_ERROR(
      view->Scan(Bucket::kKey, EncodeRevision(from), EncodeRevision({to + 1, 0}),
                 [&](std::string_view key, std::string_view value) {
                   const std::optional<DecodedRevision> decoded = DecodeRevision(key);
                   if (!decoded.has_value()) {
                     broken = absl::DataLossError(absl::StrCat("a record near revision ", from.main,
                                                               " has a malformed revision"));
                     return false;
                   }
                   return visit(decoded->revision, decoded->tombstone, value);
                 }));
  return broken;
}

}  // namespace etcdd::mvcc
