#include "mvcc/store/value_prefetch.h"

#include "absl/types/span.h"
#include "mvcc/index/inventory.h"
#include "mvcc/store/store_state.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

constexpr size_t kStepBytes = 1 << 20;
constexpr size_t kStepRecordsMax = 4000;
// The exclusive lock is held for so many records at a time.
constexpr size_t kRecordsPerLock = 32;

}  // namespace

ValuePrefetch::ValuePrefetch(StoreState* state) : state_(state) {
  absl::ReaderMutexLock lock(&state_->mu_);
  backend_ = state_->backend_;
  load_ = state_->loads_;
}

absl::StatusOr<bool> ValuePrefetch::Step() {
  std::vector<std::pair<Revision, base::Bytes>> records;
  size_t bytes = 0;
  size_t seen = 0;
  bool more = false;
  const auto read = [&](const DecodedRevision& decoded, std::string_view,
                        std::string_view value) -> absl::StatusOr<bool> {
    if (bytes >= kStepBytes || seen++ == kStepRecordsMax) {
      next_ = decoded.revision;
      more = true;
      return false;
    }
    bytes += value.size();
    if (decoded.tombstone || value.empty()) return true;
    ETCDD_ASSIGN_OR_RETURN(base::Bytes record, NormalRecord(value, decoded.revision));
    records.emplace_back(decoded.revision, std::move(record));
    return true;
  };
  ETCDD_RETURN_IF_ERROR(ScanRevisions(*backend_->NewView(), EncodeRevision(next_), {}, read));
  return Admit(records) && more;
}

bool ValuePrefetch::Admit(const std::vector<std::pair<Revision, base::Bytes>>& records) {
  const auto all = absl::MakeConstSpan(records);
  for (size_t at = 0; at < all.size(); at += kRecordsPerLock) {
    absl::MutexLock lock(&state_->mu_);
    if (state_->loads_ != load_ || state_->evicted_ == 0 || !state_->HasRoom()) return false;
    state_->AdmitLocked(all.subspan(at, kRecordsPerLock), /*touch=*/false);
  }
  return true;
}

}  // namespace etcdd::mvcc
