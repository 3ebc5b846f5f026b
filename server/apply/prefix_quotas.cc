#include "server/apply/prefix_quotas.h"

#include <algorithm>
#include <functional>
#include <set>

#include "absl/strings/cord.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "proto/usage.pb.h"
#include "server/apply/net_change.h"
#include "server/apply/quota_messages.h"
#include "server/base/abseil.h"
#include "server/base/api_error.h"
#include "server/base/status_macros.h"

namespace etcdd::apply {
namespace {

// In Bucket::kEtcdd, followed by the prefix.
constexpr std::string_view kQuotaRecordName = "quota/";
constexpr absl::string_view kOverQuotaUrl = "etcdd/over-quota";

// A part of a ledger is full with this share of the limit. A compaction releases whole parts, so
// the ledger may count about that much too long. Deletions go on beyond the limit, and there the
// last part grows.
constexpr uint64_t kLedgerPartsPerLimit = 16;
constexpr size_t kLedgerPartsMax = 32;

std::string QuotaRecordName(std::string_view prefix) {
  return std::string(kQuotaRecordName).append(prefix);
}

void SaveQuota(const PrefixQuota& quota, mvcc::Batch& batch) {
  v1::QuotaRecord record;
  *record.mutable_limits() = ToMessage(quota.limits);
  for (const PrefixQuota::HistoryPart& part : quota.history) {
    v1::QuotaRecord::HistoryPart* stored = record.add_history();
    stored->set_last_revision(part.last_revision);
    stored->set_bytes(part.bytes);
  }
  batch.Put(mvcc::Bucket::kEtcdd, QuotaRecordName(quota.prefix), record.SerializeAsString());
}

void AddToLedger(uint64_t bytes, int64_t revision, int64_t compact_revision, PrefixQuota* quota) {
  std::vector<PrefixQuota::HistoryPart>& parts = quota->history;
  std::erase_if(parts, [=](const auto& part) { return part.last_revision <= compact_revision; });
  const bool begins_part =
      parts.empty() || (parts.back().last_revision < revision && parts.size() < kLedgerPartsMax &&
                        parts.back().bytes >= quota->limits.history_bytes / kLedgerPartsPerLimit);
  if (begins_part) parts.emplace_back();
  parts.back().last_revision = revision;
  parts.back().bytes += bytes;
}

// Empty unless `growth` takes `use` beyond a limit.
std::string GrowthExcess(uint64_t use, int64_t growth, uint64_t limit, absl::string_view unit) {
  if (limit == 0 || growth <= 0 || use + static_cast<uint64_t>(growth) <= limit) return {};
  return absl::StrCat("it holds ", use, " ", unit, ", the request adds ", growth,
                      ", and the limit is ", limit, "; delete keys there, or raise the quota");
}

}  // namespace

absl::Status CheckQuota(std::string_view prefix, const QuotaLimits& limits) {
  if (prefix.size() > kQuotaPrefixBytesMax) {
    return base::RequestError(absl::StatusCode::kInvalidArgument,
                              absl::StrCat("etcdserver: the prefix of a quota may have at most ",
                                           kQuotaPrefixBytesMax, " bytes"));
  }
  if (limits.bytes != 0 || limits.keys != 0 || limits.history_bytes != 0) return absl::OkStatus();
  return base::RequestError(absl::StatusCode::kInvalidArgument,
                            "etcdserver: a quota needs a limit of bytes, keys or history bytes");
}

absl::Status NoSuchQuota(std::string_view prefix) {
  return base::RequestError(
      absl::StatusCode::kNotFound,
      absl::StrCat("etcdserver: the prefix \"", PrefixText(prefix.substr(0, kQuotaPrefixBytesMax)),
                   "\" has no quota"));
}

bool IsOverQuota(const absl::Status& status) {
  return status.GetPayload(kOverQuotaUrl).has_value();
}

std::string PrefixText(std::string_view prefix) { return absl::CHexEscape(Abseil(prefix)); }

absl::Status PrefixQuotas::Restore(const mvcc::View& view, mvcc::Store* store) {
  std::vector<PrefixQuota> quotas;
  bool readable = true;
  const auto load = [&](std::string_view name, std::string_view value) {
    v1::QuotaRecord record;
    readable = record.ParseFromArray(value.data(), static_cast<int>(value.size()));
    PrefixQuota& quota = quotas.emplace_back();
    quota.prefix = name.substr(kQuotaRecordName.size());
    quota.limits = FromMessage(record.limits());
    for (const auto& part : record.history()) {
      quota.history.push_back({part.last_revision(), part.bytes()});
    }
    return readable;
  };
  const mvcc::KeySpan names = mvcc::KeySpan::OfPrefix(kQuotaRecordName);
  ETCDD_RETURN_IF_ERROR(view.Scan(mvcc::Bucket::kEtcdd, names.begin, names.end, load));
  if (!readable) return absl::DataLossError("the record of a quota cannot be read");
  quotas_ = std::move(quotas);
  Link();
  store_ = store;
  store->OnReplaced([this](std::string_view key, uint64_t bytes, int64_t revision) {
    if (!quotas_.empty()) OnReplaced(key, bytes, revision);
  });
  store->OnSwept([this](const mvcc::KeySpan& span, int64_t revision) { OnSwept(span, revision); });
  return absl::OkStatus();
}

absl::Status PrefixQuotas::Set(std::string_view prefix, const QuotaLimits& limits,
                               mvcc::Batch& batch) {
  ETCDD_RETURN_IF_ERROR(CheckQuota(prefix, limits));
  const size_t place = PlaceOf(prefix);
  if (place == quotas_.size() || quotas_[place].prefix != prefix) {
    if (quotas_.size() >= kQuotasMax) {
      return base::RequestError(
          absl::StatusCode::kFailedPrecondition,
          absl::StrCat("etcdserver: there are ", kQuotasMax, " quotas already; remove one first"));
    }
    quotas_.insert(quotas_.begin() + static_cast<ptrdiff_t>(place), {std::string(prefix)});
    Link();
  }
  PrefixQuota& quota = quotas_[place];
  quota.limits = limits;
  if (limits.history_bytes == 0) quota.history.clear();
  SaveQuota(quota, batch);
  return absl::OkStatus();
}

absl::Status PrefixQuotas::Remove(std::string_view prefix, mvcc::Batch& batch) {
  const size_t place = PlaceOf(prefix);
  if (place == quotas_.size() || quotas_[place].prefix != prefix) return NoSuchQuota(prefix);
  quotas_.erase(quotas_.begin() + static_cast<ptrdiff_t>(place));
  Link();
  batch.Delete(mvcc::Bucket::kEtcdd, QuotaRecordName(prefix));
  return absl::OkStatus();
}

mvcc::Usage PrefixQuotas::UseOf(const PrefixQuota& quota) const {
  mvcc::Usage use = store_->UsageOf(mvcc::KeySpan::OfPrefix(quota.prefix));
  use.history_bytes = HistoryBytes(quota);
  return use;
}

bool PrefixQuotas::Limits(std::string_view key) const {
  for (size_t at = Innermost(key); at != kNone; at = outer_[at]) {
    if (!quotas_[at].limits.warn_only) return true;
  }
  return false;
}

bool PrefixQuotas::Overlaps(const mvcc::KeySpan& span) const {
  return std::any_of(quotas_.begin(), quotas_.end(), [&span](const PrefixQuota& quota) {
    return !span.Within(mvcc::KeySpan::OfPrefix(quota.prefix)).empty();
  });
}

absl::Status PrefixQuotas::Check(const NetChange& change, Count count) const {
  std::set<size_t, std::greater<>> touched;  // inner ones before those around them
  for (const auto& [key, value_bytes] : change.put_keys()) {
    for (size_t at = Innermost(key); at != kNone && touched.insert(at).second;) at = outer_[at];
  }
  for (const size_t at : touched) {
    const PrefixQuota& quota = quotas_[at];
    const std::string excess = quota.limits.warn_only ? std::string() : Excess(quota, change);
    if (excess.empty()) continue;
    if (count == Count::kRefusal) ++quota.refusals;
    absl::Status status =
        base::RequestError(absl::StatusCode::kResourceExhausted,
                           absl::StrCat("etcdserver: quota of prefix \"", PrefixText(quota.prefix),
                                        "\" exceeded: ", excess));
    status.SetPayload(kOverQuotaUrl, absl::Cord());
    return status;
  }
  return absl::OkStatus();
}

// All keys between a prefix and a key that has it begin with that prefix too.
size_t PrefixQuotas::Innermost(std::string_view key) const {
  const auto after = std::partition_point(quotas_.begin(), quotas_.end(),
                                          [key](const auto& quota) { return quota.prefix <= key; });
  if (after == quotas_.begin()) return kNone;
  size_t at = static_cast<size_t>(after - quotas_.begin()) - 1;
  while (at != kNone && !key.starts_with(quotas_[at].prefix)) at = outer_[at];
  return at;
}

size_t PrefixQuotas::PlaceOf(std::string_view prefix) const {
  const auto place = std::partition_point(quotas_.begin(), quotas_.end(),
                                          [=](const auto& quota) { return quota.prefix < prefix; });
  return static_cast<size_t>(place - quotas_.begin());
}

void PrefixQuotas::Link() {
  outer_.clear();
  for (const PrefixQuota& quota : quotas_) {
    size_t at = outer_.empty() ? kNone : outer_.size() - 1;
    while (at != kNone && !quota.prefix.starts_with(quotas_[at].prefix)) at = outer_[at];
    outer_.push_back(at);
  }
}

void PrefixQuotas::OnReplaced(std::string_view key, uint64_t bytes, int64_t revision) {
  for (size_t at = Innermost(key); at != kNone; at = outer_[at]) {
    if (quotas_[at].limits.history_bytes != 0) AddHistory(at, bytes, revision);
  }
}

// All pairs of one revision go into one part of a ledger, so their sum does the same as they do.
void PrefixQuotas::OnSwept(const mvcc::KeySpan& span, int64_t revision) {
  for (size_t at = 0; at < quotas_.size(); ++at) {
    if (quotas_[at].limits.history_bytes == 0) continue;
    const mvcc::KeySpan part = span.Within(mvcc::KeySpan::OfPrefix(quotas_[at].prefix));
    const mvcc::Usage deleted = part.empty() ? mvcc::Usage() : store_->UsageOf(part);
    if (deleted.keys > 0) AddHistory(at, deleted.bytes, revision);
  }
}

void PrefixQuotas::AddHistory(size_t place, uint64_t bytes, int64_t revision) {
  if (std::find(unsaved_.rbegin(), unsaved_.rend(), place) == unsaved_.rend()) {
    unsaved_.push_back(place);
  }
  AddToLedger(bytes, revision, store_->latest_compact_revision(), &quotas_[place]);
}

void PrefixQuotas::SaveUnsaved(mvcc::Batch& batch) {
  for (const size_t at : unsaved_) SaveQuota(quotas_[at], batch);
  unsaved_.clear();
}

uint64_t PrefixQuotas::HistoryBytes(const PrefixQuota& quota) const {
  uint64_t bytes = 0;
  for (const PrefixQuota::HistoryPart& part : quota.history) {
    if (part.last_revision > store_->latest_compact_revision()) bytes += part.bytes;
  }
  return bytes;
}

std::string PrefixQuotas::Excess(const PrefixQuota& quota, const NetChange& change) const {
  const QuotaLimits& limits = quota.limits;
  if (limits.history_bytes != 0 && HistoryBytes(quota) >= limits.history_bytes) {
    return absl::StrCat("its history holds ", HistoryBytes(quota), " bytes, and the limit is ",
                        limits.history_bytes, "; compact the history, or raise the quota");
  }
  if (limits.keys == 0 && limits.bytes == 0) return {};
  const mvcc::KeySpan span = mvcc::KeySpan::OfPrefix(quota.prefix);
  const Growth growth = change.GrowthOf(span);
  if (growth.keys <= 0 && growth.bytes <= 0) return {};
  const mvcc::Usage use = store_->UsageOf(span);
  const std::string keys = GrowthExcess(use.keys, growth.keys, limits.keys, "keys");
  return keys.empty() ? GrowthExcess(use.bytes, growth.bytes, limits.bytes, "bytes") : keys;
}

}  // namespace etcdd::apply
