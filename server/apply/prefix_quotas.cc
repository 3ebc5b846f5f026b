#include "server/apply/prefix_quotas.h"

#include <algorithm>
#include <functional>
#include <set>

#include "absl/strings/cord.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "mvcc/index/tree_index.h"
#include "server/apply/net_change.h"
#include "server/apply/quota_record.h"
#include "server/base/abseil.h"
#include "server/base/api_error.h"
#include "server/base/status_macros.h"

namespace etcdd::apply {
namespace {

// In Bucket::kEtcdd, followed by the prefix.
constexpr std::string_view kQuotaRecordName = "quota/";
constexpr absl::string_view kOverQuotaUrl = "etcdd/over-quota";

// A compaction releases whole parts of a ledger, so the part that it cuts counts too long. A part
// holds at most this share of all newer ones. At level 2 it is full with this share of the limit,
// and the last of kLedgerPartsMax takes all the rest.
constexpr uint64_t kLedgerPartShare = 16;
constexpr int kLedgerPartsMax = 32;

std::string QuotaRecordName(std::string_view prefix) {
  return std::string(kQuotaRecordName).append(prefix);
}

void JoinSmallParts(v1::QuotaRecord* record) {
  auto& parts = *record->mutable_history();
  uint64_t newer_bytes = 0;
  for (int at = parts.size() - 1; at > 0; --at) {
    const uint64_t joined_bytes = parts[at - 1].bytes() + parts[at].bytes();
    if (joined_bytes > newer_bytes / kLedgerPartShare) {
      newer_bytes += parts[at].bytes();
    } else {
      parts[at].set_bytes(joined_bytes);
      parts.DeleteSubrange(at - 1, 1);
    }
  }
}

// Kubernetes updates an object before it deletes it, so small updates may go beyond a limit. The
// numbers below are part of kReserveFeatureLevel.
struct ReserveAllowance {
  uint64_t key_growth_bytes_max;
  size_t key_updates_max;  // at a limit of history
  uint64_t shares_max;     // for all keys together
};
// A share is a quarter of the live bytes plus this, and so many times as large for history.
constexpr uint64_t kShareBytesMin = 16 << 10;
constexpr uint64_t kHistoryShareFactor = 8;

// A likelier deletion gets more, so that other updates cannot use up what it needs.
ReserveAllowance AllowanceOf(std::string_view value) {
  // In protobuf the path is Unknown.raw, the object's metadata, and its deletionTimestamp.
  if (value.starts_with(std::string_view("k8s\0", 4))
          ? !BytesField(BytesField(BytesField(value.substr(4), 2), 1), 9).empty()
          : value.find("deletionTimestamp") != std::string_view::npos) {
    return {8 << 10, 32, 4};
  }
  if (value.starts_with("k8s:enc:")) return {2 << 10, 16, 2};
  return {512, 8, 1};
}

bool FitsReserve(const v1::QuotaRecord::Reserve& reserve, const QuotaUse& at,
                 const etcdserverpb::PutRequest& put, const mvcc::Store& store) {
  // Members remove compacted versions at their own pace, so none of those may count.
  const int64_t since = std::max(reserve.revision(), store.latest_compact_revision());
  const uint64_t old_bytes = store.UsageOfKey(put.key()).bytes - put.key().size();
  const uint64_t new_bytes = put.value().size();
  uint64_t first_bytes = old_bytes;
  size_t updates = 0;
  store.ReadIndex([&](const mvcc::TreeIndex& index) {
    const mvcc::KeySlot& slot = *index.Find(put.key());
    size_t first = slot.CountUpTo(since);
    if (first > 0 && !slot.revision_at(first - 1).tombstone) --first;
    updates = slot.revision_count() - 1 - first;
    if (updates > 0) first_bytes = slot.revision_at(first).value_bytes;
  });
  const ReserveAllowance most = AllowanceOf(put.value());
  if (new_bytes > std::max(old_bytes, first_bytes + most.key_growth_bytes_max)) return false;
  const uint64_t room = most.shares_max * (reserve.live_bytes() / 4 + kShareBytesMin);
  if (at.resource == QuotaUse::kBytes)
    return at.use + new_bytes - old_bytes <= reserve.use() + room;
  // Heartbeats keep the length of a value, and most steps of a deletion change it.
  const uint64_t divisor = new_bytes == old_bytes ? 2 : 1;
  return updates < most.key_updates_max / divisor &&
         at.use + put.key().size() + old_bytes <=
             reserve.use() + room * kHistoryShareFactor / divisor;
}

}  // namespace

absl::Status CheckQuota(std::string_view prefix, const v1::QuotaLimits& limits) {
  if (prefix.size() > kQuotaPrefixBytesMax) {
    return base::RequestError(absl::StatusCode::kInvalidArgument,
                              absl::StrCat("etcdserver: the prefix of a quota may have at most ",
                                           kQuotaPrefixBytesMax, " bytes"));
  }
  if ((limits.bytes() | limits.keys() | limits.history_bytes()) != 0) return absl::OkStatus();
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

PrefixQuotas::PrefixQuotas(const membership::Cluster* cluster, auth::AuthStore* auth)
    : cluster_(cluster), auth_(auth) {}
PrefixQuotas::~PrefixQuotas() = default;

absl::Status PrefixQuotas::Restore(const mvcc::View& view, mvcc::Store* store) {
  std::vector<PrefixQuota> quotas;
  bool readable = true;
  const auto load = [&](std::string_view name, std::string_view value) {
    PrefixQuota& quota = quotas.emplace_back();
    quota.prefix = name.substr(kQuotaRecordName.size());
    readable = quota.record.ParseFromArray(value.data(), static_cast<int>(value.size()));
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

absl::Status PrefixQuotas::Set(std::string_view prefix, const v1::QuotaLimits& limits) {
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
  v1::QuotaRecord record;
  *record.mutable_limits() = limits;
  if (limits.history_bytes() != 0) *record.mutable_history() = quotas_[place].record.history();
  const v1::QuotaRecord& old = quotas_[place].record;
  if (old.has_bytes_reserve() && old.limits().bytes() == limits.bytes()) {
    record.mutable_bytes_reserve()->set_live_bytes(old.bytes_reserve().live_bytes());
  }
  quotas_[place].record = std::move(record);
  unsaved_.insert(place);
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

std::array<QuotaUse, 3> PrefixQuotas::UseOf(const PrefixQuota& quota) const {
  const mvcc::Usage use = store_->UsageOf(mvcc::KeySpan::OfPrefix(quota.prefix));
  const v1::QuotaLimits& limits = quota.record.limits();
  return {{{QuotaUse::kHistoryBytes, HistoryBytes(quota), limits.history_bytes()},
           {QuotaUse::kKeys, use.keys, limits.keys()},
           {QuotaUse::kBytes, use.bytes, limits.bytes()}}};
}

bool PrefixQuotas::Limits(std::string_view key) const {
  for (size_t at = Innermost(key); at != kNone; at = outer_[at]) {
    if (!quotas_[at].record.limits().warn_only()) return true;
  }
  return false;
}

bool PrefixQuotas::Overlaps(const mvcc::KeySpan& span) const {
  return std::any_of(quotas_.begin(), quotas_.end(), [&span](const PrefixQuota& quota) {
    return !span.Within(mvcc::KeySpan::OfPrefix(quota.prefix)).empty();
  });
}

absl::Status PrefixQuotas::Check(const NetChange& change, const auth::AuthInfo* caller,
                                 NewReserves* begun) const {
  std::set<size_t, std::greater<>> touched;  // inner ones before those around them
  for (const auto& [key, value_bytes] : change.put_keys()) {
    for (size_t at = Innermost(key); at != kNone && touched.insert(at).second;) at = outer_[at];
  }
  for (const size_t at : touched) ETCDD_RETURN_IF_ERROR(CheckOne(at, change, caller, begun));
  return absl::OkStatus();
}

absl::Status PrefixQuotas::CheckOne(size_t place, const NetChange& change,
                                    const auth::AuthInfo* caller, NewReserves* begun) const {
  const PrefixQuota& quota = quotas_[place];
  if (quota.record.limits().warn_only()) return absl::OkStatus();
  const std::array<QuotaUse, 3> uses = UseOf(quota);
  const Growth live = change.GrowthOf(mvcc::KeySpan::OfPrefix(quota.prefix));
  for (const QuotaUse& at : uses) {
    // Every put needs some room for history.
    const int64_t growth = std::array{int64_t{1}, live.keys, live.bytes}[at.resource];
    if (at.limit == 0 || growth <= 0 || at.use + static_cast<uint64_t>(growth) <= at.limit)
      continue;
    if (!has_reserves() || change.update() == nullptr) return Refuse(quota, at, growth, caller);
    const bool is_history = at.resource == QuotaUse::kHistoryBytes;
    auto reserve = is_history ? quota.record.history_reserve() : quota.record.bytes_reserve();
    // A prefix that has come back within its limit gets a new reserve.
    if (reserve.revision() == 0 || at.use <= at.limit) {
      reserve.set_revision(store_->latest_revision());
      reserve.set_use(at.use);
      // What one reserve has added must not enlarge the next, or each renewal would double it.
      const bool renews = !is_history && reserve.live_bytes() != 0;
      const uint64_t most = renews ? std::max(reserve.live_bytes(), at.limit) : UINT64_MAX;
      reserve.set_live_bytes(std::min(uses[QuotaUse::kBytes].use, most));
      if (v1::QuotaRecord* const into = begun == nullptr ? nullptr : &(*begun)[place]) {
        *(is_history ? into->mutable_history_reserve() : into->mutable_bytes_reserve()) = reserve;
      }
    }
    if (!FitsReserve(reserve, at, *change.update(), *store_))
      return Refuse(quota, at, growth, caller);
  }
  return absl::OkStatus();
}

// No field of a reserve is 0, so the merge replaces all of them.
void PrefixQuotas::Begin(const NewReserves& begun) {
  for (const auto& [place, reserves] : begun) {
    quotas_[place].record.MergeFrom(reserves);
    unsaved_.insert(place);
  }
}

absl::Status PrefixQuotas::Refuse(const PrefixQuota& quota, const QuotaUse& at, int64_t growth,
                                  const auth::AuthInfo* caller) const {
  const bool is_history = at.resource == QuotaUse::kHistoryBytes;
  std::string excess = absl::StrCat("the request does not fit its limit of ", at.name());
  if (caller != nullptr) {
    ++quota.refusals;
    quota.last_refusal = at;
    quota.refusal_age = 0;
    const mvcc::KeySpan span = mvcc::KeySpan::OfPrefix(quota.prefix);
    const auto readable = auth_->ReadableParts(*caller, span);
    if (readable.ok() && *readable == std::vector{span}) {
      excess = is_history ? absl::StrCat("its history holds ", at.use, " bytes")
                          : absl::StrCat("it holds ", at.use, " ", at.name(), ", the request adds ",
                                         growth);
      absl::StrAppend(&excess, ", and the limit is ", at.limit);
    }
  }
  absl::Status status = base::RequestError(
      absl::StatusCode::kResourceExhausted,
      absl::StrCat(
          "etcdserver: quota of prefix \"", PrefixText(quota.prefix), "\" exceeded: ", excess,
          is_history ? "; compact the history" : "; delete keys there", ", or raise the quota"));
  status.SetPayload(kOverQuotaUrl, absl::Cord());
  return status;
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
    if (quotas_[at].record.limits().history_bytes() != 0) AddHistory(at, bytes, revision);
  }
}

// All pairs of one revision go into one part of a ledger, so their sum does the same as they do.
void PrefixQuotas::OnSwept(const mvcc::KeySpan& span, int64_t revision) {
  for (size_t at = 0; at < quotas_.size(); ++at) {
    if (quotas_[at].record.limits().history_bytes() == 0) continue;
    const mvcc::KeySpan part = span.Within(mvcc::KeySpan::OfPrefix(quotas_[at].prefix));
    const mvcc::Usage deleted = part.empty() ? mvcc::Usage() : store_->UsageOf(part);
    if (deleted.keys > 0) AddHistory(at, deleted.bytes, revision);
  }
}

void PrefixQuotas::AddHistory(size_t place, uint64_t bytes, int64_t revision) {
  unsaved_.insert(place);
  v1::QuotaRecord& record = quotas_[place].record;
  auto& parts = *record.mutable_history();
  if (parts.empty() || parts.rbegin()->last_revision() < revision) {
    const uint64_t limit = record.limits().history_bytes();
    if (HistoryBytes(quotas_[place]) < limit) record.clear_history_reserve();
    const int64_t compacted = store_->latest_compact_revision();
    while (!parts.empty() && parts[0].last_revision() <= compacted) parts.DeleteSubrange(0, 1);
    if (has_reserves()) JoinSmallParts(&record);
    if (has_reserves() || parts.empty() ||
        (parts.size() < kLedgerPartsMax && parts.rbegin()->bytes() >= limit / kLedgerPartShare)) {
      parts.Add();
    }
  }
  parts.rbegin()->set_last_revision(revision);
  parts.rbegin()->set_bytes(parts.rbegin()->bytes() + bytes);
}

void PrefixQuotas::SaveUnsaved(mvcc::Batch& batch) {
  for (const size_t at : unsaved_) {
    batch.Put(mvcc::Bucket::kEtcdd, QuotaRecordName(quotas_[at].prefix),
              quotas_[at].record.SerializeAsString());
  }
  unsaved_.clear();
}

uint64_t PrefixQuotas::HistoryBytes(const PrefixQuota& quota) const {
  const int64_t compacted = store_->latest_compact_revision();
  uint64_t bytes = 0;
  for (const auto& part : quota.record.history()) {
    if (part.last_revision() > compacted) bytes += part.bytes();
  }
  return bytes;
}

}  // namespace etcdd::apply
