#include "server/lease/lessor.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "proto/lease.pb.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/log.h"

namespace etcdd::lease {
namespace {

// Measured: a lease without keys, and a key's place in the tree of its lease.
constexpr uint64_t kBytesPerLease = 256;
constexpr uint64_t kBytesPerKey = 48;
// A string holds so many bytes without the heap.
constexpr size_t kShortStringBytes = 15;
// Revoked leases may leave so many entries in the queue, and one more for each lease.
constexpr size_t kStaleExpiriesMax = 1024;

uint64_t CopyBytes(std::string_view key) {
  if (key.size() <= kShortStringBytes) return kBytesPerKey;
  return kBytesPerKey + key.size() + key.size() / 8 + 16;  // the allocator rounds up
}

}  // namespace

std::string LeaseRecordKey(int64_t id) { return base::BigEndian64(static_cast<uint64_t>(id)); }

Lessor::Lessor(const base::Clock& clock, LessorOptions options)
    : clock_(clock), options_(options) {}

Lessor::~Lessor() = default;

absl::Status Lessor::Restore(const mvcc::View& view, uint64_t index) {
  ETCDD_CHECK(!hides_changes());
  leases_.clear();
  large_.clear();
  copies_bytes_ = 0;
  expiries_ = DueQueue();
  checkpoints_ = DueQueue();
  primary_ = false;
  knows_renewals_ = false;
  absl::Status broken;
  auto status = view.Scan(
      mvcc::Bucket::kLease, "", "", [&](std::string_view key, std::string_view value) {
        leasepb::Lease record;
        if (key.size() != 8 ||
            !record.ParseFromArray(value.data(), static_cast<int>(value.size()))) {
          broken = absl::DataLossError(
              "the lease bucket holds a record that is no lease; see docs/damage.md");
          return false;
        }
        auto lease = std::make_unique<Lease>();
        lease->id = static_cast<int64_t>(base::ReadBigEndian64(key.data()));
        lease->ttl_seconds = std::max<int64_t>(record.ttl(), 1);
        lease->remaining_ttl_seconds = record.remainingttl();
        lease->granted_by = index;
        leases_.emplace(lease->id, std::move(lease));
        return true;
      });
  return broken.ok() ? status : broken;
}

absl::StatusOr<int64_t> Lessor::Grant(int64_t id, int64_t ttl_seconds, mvcc::Batch& batch,
                                      uint64_t index) {
  ETCDD_CHECK(id != 0);
  ETCDD_CHECK(!hides_changes());
  if (ttl_seconds > kLeaseTtlSecondsMax) {
    return base::ApiError(base::ErrorId::kLeaseTTLTooLarge);
  }
  if (Exists(id)) return base::ApiError(base::ErrorId::kLeaseExist);
  auto lease = std::make_unique<Lease>();
  lease->id = id;
  lease->ttl_seconds = std::max<int64_t>(ttl_seconds, 1);
  lease->granted_by = index;
  WriteRecord(*lease, batch);
  if (primary_) Start(*lease, clock_.Now() + FullTerm(*lease), kCheckpointInterval);
  const int64_t ttl = lease->ttl_seconds;
  leases_.emplace(id, std::move(lease));
  return ttl;
}

void Lessor::Remove(int64_t id, mvcc::Batch& batch) {
  batch.Delete(mvcc::Bucket::kLease, LeaseRecordKey(id));
  if (hides_changes()) return hidden_->removed.push_back(id);
  Forget(id);
}

absl::btree_set<std::string> Lessor::TakeKeys(int64_t id) {
  Lease* lease = Find(id);
  ETCDD_CHECK(lease != nullptr && !hides_changes());
  large_.erase(id);
  lease->key_bytes = 0;
  copies_bytes_ -= std::exchange(lease->copies_bytes, 0);
  return std::exchange(lease->keys, {});
}

std::pair<std::string, std::string> Lessor::AttachedBounds(int64_t id) const {
  const Lease* lease = Find(id);
  ETCDD_CHECK(lease != nullptr && !lease->keys.empty());
  return {*lease->keys.begin(), *lease->keys.rbegin()};
}

void Lessor::Forget(int64_t id) {
  auto found = leases_.find(id);
  ETCDD_CHECK(found != leases_.end());
  std::unique_ptr<Lease> lease = std::move(found->second);
  leases_.erase(found);
  large_.erase(id);
  copies_bytes_ -= lease->copies_bytes;
  if (expiries_.size() > 2 * leases_.size() + kStaleExpiriesMax) DropStaleExpiries();
  for (auto& done : lease->on_gone) done(true);
}

void Lessor::ApplyCheckpoint(const Checkpoint& checkpoint, mvcc::Batch& batch) {
  ETCDD_CHECK(!hides_changes());
  Lease* lease = Find(checkpoint.id);
  if (lease == nullptr) return;
  // A renewal takes a checkpoint back. The previous leader may have answered it, while this member
  // was promoted before it applied the entry, and began with the checkpoint's time.
  const bool takes_back = lease->remaining_ttl_seconds > 0 && checkpoint.remaining_ttl_seconds == 0;
  if (primary_ && takes_back && lease->expiry > clock_.Now()) {
    lease->expiry = std::max(lease->expiry, clock_.Now() + FullTerm(*lease));
  }
  lease->remaining_ttl_seconds = checkpoint.remaining_ttl_seconds;
  WriteRecord(*lease, batch);
  if (checkpoint.remaining_ttl_seconds > 0) lease->checkpoint_proposed = false;
  if (primary_) QueueCheckpoint(*lease, NextCheckpointAfter(*lease));
}

// A lease that nobody renews must end even if no leader lasts for kCheckpointInterval. So a new
// leader begins with short intervals, and doubles them.
absl::Duration Lessor::NextCheckpointAfter(const Lease& lease) const {
  if (lease.renewed) return kCheckpointInterval;
  return std::clamp(clock_.Now() - promoted_at_, kFirstCheckpointAfter, kCheckpointInterval);
}

void Lessor::HideChanges() {
  ETCDD_CHECK(!hides_changes());
  hidden_ = std::make_unique<Hidden>();
}

void Lessor::ShowChanges(base::Executor* disposer) {
  ETCDD_CHECK(hides_changes());
  std::unique_ptr<Hidden> hidden = std::move(hidden_);
  for (const int64_t id : hidden->removed) Forget(id);
  if (disposer != nullptr && !hidden->keys.empty()) disposer->Post([hidden = std::move(hidden)] {});
}

void Lessor::HideKeyChange(const Lease& lease, std::string_view key, bool attach) {
  const absl::string_view name(key.data(), key.size());
  if (lease.keys.contains(name) == attach) return;
  const auto [place, is_first] = hidden_->keys.try_emplace(lease.id);
  HiddenKeys& keys = place->second;
  if (is_first) keys.shown = {lease.keys.size(), lease.key_bytes};
  if ((attach ? keys.detached : keys.attached).erase(name) > 0) return;
  (attach ? keys.attached : keys.detached).emplace(key);
  if (!attach) hidden_->detached_bytes += CopyBytes(key);
}

const Lessor::HiddenKeys& Lessor::HiddenKeysOf(int64_t id) const {
  static const HiddenKeys* const none = new HiddenKeys();
  if (!hides_changes()) return *none;
  const auto found = hidden_->keys.find(id);
  return found == hidden_->keys.end() ? *none : found->second;
}

bool Lessor::Exists(int64_t id) const { return Find(id) != nullptr; }

void Lessor::Attach(int64_t id, std::string_view key) {
  if (id == 0) return;
  Lease* lease = Find(id);
  if (lease == nullptr) {
    ETCDD_LOG(kError, "failed to attach a lease", {{"lease-id", base::LogId(
        static_cast<uint64_t>(id))}, {"error", "requested lease not found"}});
    return;
  }
  if (hides_changes()) HideKeyChange(*lease, key, /*attach=*/true);
  const bool was_large = lease->large();
  if (!lease->keys.emplace(key).second) return;
  lease->key_bytes += key.size();
  lease->copies_bytes += CopyBytes(key);
  copies_bytes_ += CopyBytes(key);
  if (!was_large && lease->large()) large_.insert(id);
}

void Lessor::Detach(int64_t id, std::string_view key) {
  Lease* lease = Find(id);
  if (lease == nullptr) return;
  if (hides_changes()) HideKeyChange(*lease, key, /*attach=*/false);
  const bool was_large = lease->large();
  if (lease->keys.erase(absl::string_view(key.data(), key.size())) == 0) return;
  lease->key_bytes -= key.size();
  lease->copies_bytes -= CopyBytes(key);
  copies_bytes_ -= CopyBytes(key);
  if (was_large && !lease->large()) large_.erase(id);
}

void Lessor::Promote(absl::Duration extend) {
  primary_ = true;
  expiries_ = DueQueue();
  checkpoints_ = DueQueue();
  knows_renewals_ = true;
  promoted_at_ = clock_.Now();
  for (auto& [id, lease] : leases_) {
    const int64_t left = lease->remaining_ttl_seconds;
    lease->renewed = false;
    lease->checkpoint_proposed = false;
    Start(*lease, promoted_at_ + extend + (left > 0 ? absl::Seconds(left) : FullTerm(*lease)),
          extend + kFirstCheckpointAfter);
  }
}

bool Lessor::IsInherited(int64_t id, uint64_t index) const {
  const Lease* lease = Find(id);
  return knows_renewals_ && lease != nullptr && !lease->renewed && lease->granted_by <= index;
}

void Lessor::Shorten(const TimeLeft& left) {
  ETCDD_CHECK(primary_);
  Lease* lease = Find(left.id);
  ETCDD_CHECK(lease != nullptr);
  const absl::Duration expiry = clock_.Now() + absl::Milliseconds(left.milliseconds);
  if (expiry >= lease->expiry) return;
  lease->expiry = expiry;
  QueueExpiry(*lease, expiry);
}

// The entry of a revoked lease would stay until its TTL is over, which may be years.
void Lessor::DropStaleExpiries() {
  expiries_ = DueQueue();
  for (const auto& [id, lease] : leases_) {
    if (lease->queued_at != absl::InfiniteDuration()) expiries_.emplace(lease->queued_at, id);
  }
}

std::vector<TimeLeft> Lessor::Demote() {
  if (!primary_) return {};
  primary_ = false;
  expiries_ = DueQueue();
  checkpoints_ = DueQueue();
  std::vector<GoneDone> waiting;
  std::vector<TimeLeft> times;
  times.reserve(leases_.size());
  const absl::Duration now = clock_.Now();
  for (auto& [id, lease] : leases_) {
    const absl::Duration left = lease->expiry - now;
    times.push_back({id, left > absl::ZeroDuration() ? absl::ToInt64Milliseconds(left) + 1 : 0});
    lease->expiry = absl::InfiniteDuration();
    lease->queued_at = absl::InfiniteDuration();
    lease->next_checkpoint = absl::InfiniteDuration();
    std::move(lease->on_gone.begin(), lease->on_gone.end(), std::back_inserter(waiting));
    lease->on_gone.clear();
  }
  for (GoneDone& done : waiting) done(false);
  return times;
}

Renewal Lessor::Renew(int64_t id) {
  ETCDD_CHECK(primary_);
  Lease* lease = Find(id);
  if (lease == nullptr) return {};
  const absl::Duration now = clock_.Now();
  if (lease->expiry <= now) return {Renewal::Outcome::kExpired, 0};
  // Also without the feature: an earlier leader may have had it, and the next one would go by it.
  if (lease->remaining_ttl_seconds > 0 || lease->checkpoint_proposed) {
    return {Renewal::Outcome::kNeedsCheckpoint, 0};
  }
  return Extend(*lease, now);
}

Renewal Lessor::Prolong(int64_t id) {
  ETCDD_CHECK(primary_);
  Lease* lease = Find(id);
  if (lease == nullptr) return {};
  const absl::Duration now = clock_.Now();
  if (lease->expiry <= now) return {Renewal::Outcome::kExpired, 0};
  return Extend(*lease, now);
}

Renewal Lessor::Extend(Lease& lease, absl::Duration now) {
  if (!std::exchange(lease.renewed, true)) QueueCheckpoint(lease, kCheckpointInterval);
  lease.expiry = now + FullTerm(lease);
  // The queue may keep an earlier time: TakeExpired sees that the lease has been renewed. A later
  // one, from a promotion, would make it end late.
  if (lease.queued_at > lease.expiry) QueueExpiry(lease, lease.expiry);
  return {Renewal::Outcome::kRenewed, lease.ttl_seconds};
}

absl::Duration Lessor::FullTerm(const Lease& lease) const {
  return absl::Seconds(std::max(lease.ttl_seconds, options_.min_ttl_seconds));
}

void Lessor::OnGone(int64_t id, GoneDone done) {
  Lease* lease = Find(id);
  if (lease == nullptr) {
    done(true);
    return;
  }
  lease->on_gone.push_back(std::move(done));
}

std::optional<int64_t> Lessor::TakeExpired() {
  const absl::Duration now = clock_.Now();
  while (!expiries_.empty() && expiries_.top().first <= now) {
    const auto [queued_at, id] = expiries_.top();
    expiries_.pop();
    Lease* lease = Find(id);
    if (lease == nullptr || lease->queued_at != queued_at) continue;
    if (lease->expiry > now) {
      QueueExpiry(*lease, lease->expiry);
      continue;
    }
    lease->queued_at = absl::InfiniteDuration();
    return id;
  }
  return std::nullopt;
}

void Lessor::HandBack(int64_t id) {
  Lease* lease = Find(id);
  if (!primary_ || lease == nullptr || lease->queued_at != absl::InfiniteDuration()) return;
  QueueExpiry(*lease, lease->expiry);
}

std::vector<Checkpoint> Lessor::TakeCheckpoints() {
  std::vector<Checkpoint> due;
  const absl::Duration now = clock_.Now();
  while (due.size() < kCheckpointsPerEntryMax && !checkpoints_.empty() &&
         checkpoints_.top().first <= now) {
    const int64_t id = checkpoints_.top().second;
    checkpoints_.pop();
    Lease* lease = Find(id);
    if (lease == nullptr || lease->next_checkpoint > now) continue;
    lease->next_checkpoint = absl::InfiniteDuration();
    const int64_t remaining =
        absl::ToInt64Seconds(absl::Ceil(lease->expiry - now, absl::Seconds(1)));
    if (remaining <= 0 || remaining >= lease->ttl_seconds || lease->checkpoint_proposed) continue;
    lease->checkpoint_proposed = true;
    due.push_back({id, remaining});
  }
  return due;
}

TimeToLive Lessor::GetTimeToLive(int64_t id) const {
  const Lease* lease = Find(id);
  if (lease == nullptr) return {};
  int64_t remaining = lease->RemainingSeconds();
  if (lease->expiry != absl::InfiniteDuration()) {
    remaining = absl::ToInt64Seconds(
        absl::Floor(lease->expiry - clock_.Now(), absl::Seconds(1)));
  }
  return {std::max<int64_t>(remaining, 0), lease->ttl_seconds};
}

void Lessor::ForEachKey(int64_t id, std::string_view from,
                        absl::FunctionRef<bool(const std::string& key)> visit) const {
  const Lease* lease = Find(id);
  if (lease == nullptr) return;
  const HiddenKeys& hidden = HiddenKeysOf(id);
  const absl::string_view first(from.data(), from.size());
  auto detached = hidden.detached.lower_bound(first);
  for (auto key = lease->keys.lower_bound(first); key != lease->keys.end(); ++key) {
    for (; detached != hidden.detached.end() && *detached < *key; ++detached) {
      if (!visit(*detached)) return;
    }
    if (is_deleted_ != nullptr && is_deleted_(*key)) continue;
    if (!hidden.attached.contains(*key) && !visit(*key)) return;
  }
  while (detached != hidden.detached.end() && visit(*detached)) ++detached;
}

std::optional<std::pair<std::string_view, std::string_view>> Lessor::KeyBounds(int64_t id) const {
  const Lease* lease = Find(id);
  if (lease == nullptr) return std::nullopt;
  const HiddenKeys& hidden = HiddenKeysOf(id);
  std::optional<std::pair<std::string_view, std::string_view>> bounds;
  const auto widen = [&bounds](std::string_view first, std::string_view last) {
    if (!bounds) bounds.emplace(first, last);
    bounds = {std::min(bounds->first, first), std::max(bounds->second, last)};
  };
  const auto is_shown = [&hidden](const std::string& key) {
    return !hidden.attached.contains(key);
  };
  const absl::btree_set<std::string>& keys = lease->keys;
  if (const auto first = std::find_if(keys.begin(), keys.end(), is_shown); first != keys.end()) {
    widen(*first, *std::find_if(keys.rbegin(), keys.rend(), is_shown));
  }
  if (!hidden.detached.empty()) widen(*hidden.detached.begin(), *hidden.detached.rbegin());
  return bounds;
}

std::vector<Lessor::End> Lessor::Ends() const {
  std::vector<End> ends;
  ends.reserve(leases_.size());
  for (const auto& [id, lease] : leases_) ends.emplace_back(lease->expiry, id);
  return ends;
}

std::vector<int64_t> Lessor::InListOrder(std::vector<End> ends) {
  std::sort(ends.begin(), ends.end());
  std::vector<int64_t> ids;
  ids.reserve(ends.size());
  for (const auto& [expiry, id] : ends) ids.push_back(id);
  return ids;
}

uint64_t Lessor::bytes() const {
  const size_t stale = expiries_.size() - std::min(expiries_.size(), leases_.size());
  const uint64_t detached = hides_changes() ? hidden_->detached_bytes : 0;
  return bytes_without_keys() + copies_bytes_ + detached + stale * sizeof(Due);
}

uint64_t Lessor::bytes_without_keys() const { return leases_.size() * kBytesPerLease; }

LeaseSize Lessor::SizeOf(int64_t id) const {
  if (hides_changes() && hidden_->keys.contains(id)) return hidden_->keys.at(id).shown;
  const Lease* lease = Find(id);
  return lease == nullptr ? LeaseSize() : LeaseSize{lease->keys.size(), lease->key_bytes};
}

std::vector<LeaseSize> Lessor::LargeLeases() const {
  std::vector<LeaseSize> sizes;
  sizes.reserve(large_.size());
  for (const int64_t id : large_) sizes.push_back(SizeOf(id));
  return sizes;
}

Lessor::Lease* Lessor::Find(int64_t id) const {
  auto found = leases_.find(id);
  return found == leases_.end() ? nullptr : found->second.get();
}

void Lessor::Start(Lease& lease, absl::Duration expiry, absl::Duration checkpoint_after) {
  lease.expiry = expiry;
  QueueExpiry(lease, expiry);
  QueueCheckpoint(lease, checkpoint_after);
}

void Lessor::QueueCheckpoint(Lease& lease, absl::Duration after) {
  if (!options_.checkpoint) return;
  lease.next_checkpoint = clock_.Now() + after;
  checkpoints_.emplace(lease.next_checkpoint, lease.id);
}

void Lessor::QueueExpiry(Lease& lease, absl::Duration at) {
  lease.queued_at = at;
  expiries_.emplace(at, lease.id);
}

void Lessor::WriteRecord(const Lease& lease, mvcc::Batch& batch) const {
  std::string record;
  base::AppendVarintField(1, static_cast<uint64_t>(lease.id), &record);
  base::AppendVarintField(2, static_cast<uint64_t>(lease.ttl_seconds), &record);
  base::AppendVarintField(3, static_cast<uint64_t>(lease.remaining_ttl_seconds), &record);
  batch.Put(mvcc::Bucket::kLease, LeaseRecordKey(lease.id), record);
}

void Lessor::CheckInvariants() const {
  for (const auto& [id, lease] : leases_) {
    ETCDD_CHECK(lease->large() == large_.contains(id));
    ETCDD_CHECK(id == lease->id);
    ETCDD_CHECK(id != 0);
    ETCDD_CHECK(lease->ttl_seconds >= 1);
    ETCDD_CHECK(primary_ == (lease->expiry != absl::InfiniteDuration()));
    ETCDD_CHECK(!primary_ || lease->queued_at <= lease->expiry || lease->expiry <= clock_.Now());
  }
  if (!hides_changes()) return;
  for (const auto& [id, keys] : hidden_->keys) {
    ETCDD_CHECK(Exists(id));
    ETCDD_CHECK(keys.shown.keys + keys.attached.size() ==
                Find(id)->keys.size() + keys.detached.size());
  }
}

absl::StatusOr<std::vector<std::string>> Lessor::Keys(int64_t id) const {
  if (!Exists(id)) return base::ApiError(base::ErrorId::kLeaseNotFound);
  std::vector<std::string> keys;
  ForEachKey(id, "", [&keys](const std::string& key) {
    keys.push_back(key);
    return true;
  });
  return keys;
}

}  // namespace etcdd::lease
