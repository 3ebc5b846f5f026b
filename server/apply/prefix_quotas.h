#pragma once

// The quotas of prefixes, replicated and durable (ADR 0020). They judge a write by numbers that the
// log alone decides: the live keys and bytes that the store counts, and a ledger of history that is
// part of each quota's record. How far a member's compaction has come plays no part.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "mvcc/backend/backend.h"
#include "mvcc/backend/buckets.h"
#include "mvcc/store/store.h"
#include "mvcc/usage.h"

namespace etcdd::apply {

class NetChange;

inline constexpr mvcc::FeatureLevel kQuotaFeatureLevel = 2;
// Apply enforces these two, so they are part of that level.
inline constexpr size_t kQuotasMax = 1000;
inline constexpr size_t kQuotaPrefixBytesMax = 1024;

// 0 is no limit.
struct QuotaLimits {
  uint64_t bytes = 0;
  uint64_t keys = 0;
  uint64_t history_bytes = 0;
  bool warn_only = false;
};

struct PrefixQuota {
  struct HistoryPart {
    int64_t last_revision = 0;
    uint64_t bytes = 0;
  };

  std::string prefix;
  QuotaLimits limits = {};
  std::vector<HistoryPart> history = {};  // ascending; empty without a limit of history
  // Requests to this member that it has refused. Not replicated.
  mutable uint64_t refusals = 0;
};

// InvalidArgument: there is no limit, or the prefix is too long.
absl::Status CheckQuota(std::string_view prefix, const QuotaLimits& limits);
absl::Status NoSuchQuota(std::string_view prefix);
// Whether `status` is the refusal of a write by a quota.
bool IsOverQuota(const absl::Status& status);
// A prefix in errors, logs and labels: printable ASCII, with \xNN for other bytes.
std::string PrefixText(std::string_view prefix);

class PrefixQuotas {
 public:
  // Loads what `view` holds, dropping what was there, and listens to `store` from here on. That
  // must hold the same state, and must not change after this object is gone.
  absl::Status Restore(const mvcc::View& view, mvcc::Store* store);

  // Request errors: CheckQuota's, or there are kQuotasMax already. A ledger stays.
  absl::Status Set(std::string_view prefix, const QuotaLimits& limits, mvcc::Batch& batch);
  // Request error: NoSuchQuota.
  absl::Status Remove(std::string_view prefix, mvcc::Batch& batch);
  // After each entry: writes the ledgers that it has changed.
  void SaveLedgers(mvcc::Batch& batch) {
    if (!unsaved_.empty()) SaveUnsaved(batch);
  }

  // By prefix.
  const std::vector<PrefixQuota>& all() const { return quotas_; }
  bool empty() const { return quotas_.empty(); }
  // What counts against its limits, in the store's newest state.
  mvcc::Usage UseOf(const PrefixQuota& quota) const;
  // Whether a quota that refuses writes covers the key.
  bool Limits(std::string_view key) const;
  // Whether any quota covers a part of the span.
  bool Overlaps(const mvcc::KeySpan& span) const;

  // ResourceExhausted, if the change grows the keys or bytes of a prefix beyond its limit, or puts
  // a key where the history has reached its limit. Requires: the store knows its sizes.
  enum class Count { kNothing, kRefusal };
  absl::Status Check(const NetChange& change, Count count) const;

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
  // Empty: the change may be made.
  std::string Excess(const PrefixQuota& quota, const NetChange& change) const;

  const mvcc::Store* store_ = nullptr;
  std::vector<PrefixQuota> quotas_;
  std::vector<size_t> outer_;    // of each quota: the next one around it, or kNone
  std::vector<size_t> unsaved_;  // empty between entries
};

}  // namespace etcdd::apply
