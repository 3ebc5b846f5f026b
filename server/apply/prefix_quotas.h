#pragma once

// The quotas of prefixes, replicated and durable (ADR 0020). They judge a write by numbers that the
// log alone decides: the live keys and bytes that the store counts, and a ledger of history that is
// part of each quota's record. How far a member's compaction has come plays no part.
//
// Confined to the loop.

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/backend/view.h"
#include "mvcc/store/store.h"
#include "mvcc/usage.h"
#include "server/auth/auth_store.h"
#include "server/membership/cluster.h"

namespace etcdd::v1 {
class QuotaLimits;
class QuotaRecord;
}  // namespace etcdd::v1

namespace etcdd::apply {

class NetChange;
struct PrefixQuota;

inline constexpr mvcc::FeatureLevel kQuotaFeatureLevel = 2;
// Apply enforces these two, so they are part of that level.
inline constexpr size_t kQuotasMax = 1000;
inline constexpr size_t kQuotaPrefixBytesMax = 1024;
// From here on all quotas have reserves for deletions, and a finer ledger.
inline constexpr mvcc::FeatureLevel kReserveFeatureLevel = 3;

struct QuotaUse {
  enum Resource { kHistoryBytes, kKeys, kBytes };
  Resource resource = kBytes;
  uint64_t use = 0;
  uint64_t limit = 0;  // 0: none

  const char* name() const { return std::array{"history_bytes", "keys", "bytes"}[resource]; }
};

// InvalidArgument: there is no limit, or the prefix is too long.
absl::Status CheckQuota(std::string_view prefix, const v1::QuotaLimits& limits);
absl::Status NoSuchQuota(std::string_view prefix);
// Whether `status` is the refusal of a write by a quota.
bool IsOverQuota(const absl::Status& status);
// A prefix in errors, logs and labels: printable ASCII, with \xNN for other bytes.
std::string PrefixText(std::string_view prefix);

class PrefixQuotas {
 public:
  // Both are borrowed.
  PrefixQuotas(const membership::Cluster* cluster, auth::AuthStore* auth);
  ~PrefixQuotas();

  // Loads what `view` holds, dropping what was there, and listens to `store` from here on. That
  // must hold the same state, and must not change after this object is gone.
  absl::Status Restore(const mvcc::View& view, mvcc::Store* store);

  // Request errors: CheckQuota's, or there are kQuotasMax already. A ledger stays; reserves end.
  absl::Status Set(std::string_view prefix, const v1::QuotaLimits& limits);
  // Request error: NoSuchQuota.
  absl::Status Remove(std::string_view prefix, mvcc::Batch& batch);
  // After each entry: writes the records that it has changed.
  void SaveRecords(mvcc::Batch& batch) {
    if (!unsaved_.empty()) SaveUnsaved(batch);
  }

  // By prefix.
  const std::vector<PrefixQuota>& all() const { return quotas_; }
  bool empty() const { return outer_.empty(); }
  // What counts against its limits, in the store's newest state.
  std::array<QuotaUse, 3> UseOf(const PrefixQuota& quota) const;
  // Whether a quota that refuses writes covers the key.
  bool Limits(std::string_view key) const;
  // Whether any quota covers a part of the span.
  bool Overlaps(const mvcc::KeySpan& span) const;

  // ResourceExhausted, if the change grows the keys or bytes of a prefix beyond its limit, or puts
  // a key where the history has reached its limit, and no reserve has room for it. `caller` is null
  // unless a client of this member gets the refusal. Requires: the store knows its sizes.
  using NewReserves = std::map<size_t, v1::QuotaRecord>;
  absl::Status Check(const NetChange& change, const auth::AuthInfo* caller,
                     NewReserves* begun = nullptr) const;
  // Once that change is made, within its entry.
  void Begin(const NewReserves& begun);

 private:
  static constexpr size_t kNone = SIZE_MAX;

  // The quota with the longest prefix of `key`. `outer_` leads to the others.
  size_t Innermost(std::string_view key) const;
  size_t PlaceOf(std::string_view prefix) const;
  void Link();
  void OnReplaced(std::string_view key, uint64_t bytes, int64_t revision);
  void OnSwept(const mvcc::KeySpan& span, int64_t revision);
  void AddHistory(size_t place, uint64_t bytes, int64_t revision);
  void SaveUnsaved(mvcc::Batch& batch);
  uint64_t HistoryBytes(const PrefixQuota& quota) const;
  bool has_reserves() const { return cluster_->feature_level() >= kReserveFeatureLevel; }
  absl::Status CheckOne(size_t place, const NetChange& change, const auth::AuthInfo* caller,
                        NewReserves* begun) const;
  absl::Status Refuse(const PrefixQuota& quota, const QuotaUse& at, int64_t growth,
                      const auth::AuthInfo* caller) const;

  const membership::Cluster* const cluster_;
  auth::AuthStore* const auth_;
  const mvcc::Store* store_ = nullptr;
  std::vector<PrefixQuota> quotas_;
  std::vector<size_t> outer_;  // of each quota: the next one around it, or kNone
  std::set<size_t> unsaved_;   // empty between entries
};

}  // namespace etcdd::apply
