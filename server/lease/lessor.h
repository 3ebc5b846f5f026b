#pragma once

// Leases: which exist, which keys hang on them, and when they end. The records (id, TTL, remaining
// TTL) are replicated state, changed only by applied entries; expiry times are the leader's local
// matter and never enter the state (LEASE-014..018).
//
// Time is that of a LeaseClock. A lessor starts as a follower's: nothing expires until Promote.
//
// Confined to the loop.

#include <cstdint>
#include <memory>
#include <optional>
#include <queue>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/btree_map.h"
#include "absl/container/btree_set.h"
#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/functional/any_invocable.h"
#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "mvcc/backend/view.h"
#include "mvcc/lease_attacher.h"
#include "server/base/clock.h"
#include "server/base/strand.h"
#include "server/lease/lease_clock.h"

namespace etcdd::lease {

inline constexpr int64_t kLeaseTtlSecondsMax = 9'000'000'000;  // LEASE-002
// The shortest TTL with the default election timeout (LEASE-003).
inline constexpr int64_t kLeaseTtlSecondsMinDefault = 2;
// LEASE-019.
inline constexpr absl::Duration kCheckpointInterval = absl::Minutes(5);
inline constexpr absl::Duration kFirstCheckpointAfter = absl::Seconds(2);
inline constexpr size_t kCheckpointsPerEntryMax = 1000;

// A lease is large from so many keys on, or when they are so long together.
inline constexpr uint64_t kLargeLeaseKeys = 1024;
inline constexpr uint64_t kLargeLeaseKeyBytes = 128 << 10;

// The keys of one lease.
struct LeaseSize {
  uint64_t keys = 0;
  uint64_t key_bytes = 0;  // their lengths together
};

// For what this member proposes, and for its clocks; they change no record.
struct LessorOptions {
  int64_t min_ttl_seconds = kLeaseTtlSecondsMinDefault;  // no lease ends sooner while it leads
  bool checkpoint = false;                               // feature LeaseCheckpoint
};

struct TimeToLive {
  int64_t ttl_seconds = -1;  // remaining, rounded down; -1: no such lease
  int64_t granted_ttl_seconds = 0;
};

struct Renewal {
  enum class Outcome {
    kRenewed,          // ttl_seconds is the full granted TTL
    kNotFound,         // no such lease
    kExpired,          // past its end, not revoked yet: wait for OnGone (LEASE-011)
    kNeedsCheckpoint,  // a checkpoint must be reset through raft before the renewal counts
  };
  Outcome outcome = Outcome::kNotFound;
  int64_t ttl_seconds = 0;
};

struct Checkpoint {
  int64_t id = 0;
  int64_t remaining_ttl_seconds = 0;
};

// What a lease had left when its leader stepped down.
struct TimeLeft {
  int64_t id = 0;
  int64_t milliseconds = 0;  // rounded up
};

class Lessor final : public mvcc::LeaseAttacher {
 public:
  // `clock` must outlive the lessor.
  Lessor(const base::Clock& clock, LessorOptions options);
  ~Lessor() override;

  // Loads all lease records, dropping what was there. Keys are attached afterwards by the store's
  // own restore (snap-format.md section 3). `index`: of the last entry in `view`.
  absl::Status Restore(const mvcc::View& view, uint64_t index = 0);

  // --- Applied entries. Records go into `batch`. ---

  // Returns the TTL, which is 1 at least. Errors: too large TTL, lease exists. Requires: id != 0.
  // `index`: of the entry.
  absl::StatusOr<int64_t> Grant(int64_t id, int64_t ttl_seconds, mvcc::Batch& batch,
                                uint64_t index = 0);
  // Forgets the lease and its record, and tells those waiting in OnGone. Requires: it exists.
  void Remove(int64_t id, mvcc::Batch& batch);
  // Detaches all keys at once and returns them. Requires: it exists, and no changes are hidden.
  absl::btree_set<std::string> TakeKeys(int64_t id);
  // The first and the last of those keys. Requires: there is one.
  std::pair<std::string, std::string> AttachedBounds(int64_t id) const;
  // LEASE-019. Unknown leases are ignored.
  void ApplyCheckpoint(const Checkpoint& checkpoint, mvcc::Batch& batch);

  // For an entry that takes several turns: until ShowChanges all queries, renewals and expiries go
  // by the state of this moment. Meanwhile keys may be attached and detached, and leases removed.
  void HideChanges();
  // Its cost does not grow with the keys: `disposer` frees them, unless it is null.
  void ShowChanges(base::Executor* disposer);
  bool hides_changes() const { return hidden_ != nullptr; }

  // --- mvcc::LeaseAttacher ---
  bool Exists(int64_t id) const override;
  void Attach(int64_t id, std::string_view key) override;
  void Detach(int64_t id, std::string_view key) override;
  void SetDeletedKeys(const KeyTest& is_deleted) override { is_deleted_ = is_deleted; }

  // --- Leader ---

  // This member leads: every lease runs for `extend` plus its remaining TTL from now (LEASE-016).
  void Promote(absl::Duration extend);
  // This member no longer leads: nothing expires here. Returns what each lease had left, by no
  // order.
  std::vector<TimeLeft> Demote();
  bool primary() const { return primary_; }
  LeaseClock& clock() { return clock_; }
  // Whether the leader before this member knew all renewals of the lease, if it had applied the
  // log up to `index`: the lease is that old, and has not been renewed here since Promote. Also
  // after Demote.
  bool IsInherited(int64_t id, uint64_t index) const;
  // Ends the lease after this time, unless it ends sooner. Requires: primary(), and it exists.
  void Shorten(const TimeLeft& left);
  // Extends the lease by its full TTL. Requires: primary().
  Renewal Renew(int64_t id);
  // As Renew, whatever the checkpoint says. The next leader may go by that, so no client may hear
  // of it before the checkpoint is reset. Requires: primary().
  Renewal Prolong(int64_t id);
  // Runs `done` once the lease is gone (at once if it is).
  // False: this member was demoted first, and others decide about the lease now.
  using GoneDone = absl::AnyInvocable<void(bool gone)>;
  void OnGone(int64_t id, GoneDone done);
  // The lease that is longest past its end, if there is one. It is handed out once.
  std::optional<int64_t> TakeExpired();
  // Its revocation has failed: TakeExpired gives it again, if it is still the same lease.
  void HandBack(int64_t id);
  // Leases whose remaining TTL is due to be checkpointed, at most kCheckpointsPerEntryMax.
  std::vector<Checkpoint> TakeCheckpoints();

  // --- Queries ---
  TimeToLive GetTimeToLive(int64_t id) const;
  // The keys of the lease in ascending order. Error: lease not found.
  absl::StatusOr<std::vector<std::string>> Keys(int64_t id) const;
  // The same without a copy, from `from` on until `visit` says false. It must not change leases.
  void ForEachKey(int64_t id, std::string_view from,
                  absl::FunctionRef<bool(const std::string& key)> visit) const;
  // The first and the last of them, valid until the next change; nullopt when there is none.
  // Both may be keys that are deleted and still attached.
  std::optional<std::pair<std::string_view, std::string_view>> KeyBounds(int64_t id) const;
  // All ids, ordered by remaining time, then id (LEASE-013).
  std::vector<int64_t> List() const { return InListOrder(Ends()); }
  // The same in two steps; the second takes longer and may run on any thread.
  using End = std::pair<absl::Duration, int64_t>;  // of a lease, and its id
  std::vector<End> Ends() const;
  static std::vector<int64_t> InListOrder(std::vector<End> ends);
  int64_t min_ttl_seconds() const { return options_.min_ttl_seconds; }
  size_t size() const { return leases_.size(); }
  // The memory of all leases with their copies of their keys, about.
  uint64_t bytes() const;
  uint64_t bytes_without_keys() const;
  // Zero for an unknown lease. It counts keys that are deleted and still attached.
  LeaseSize SizeOf(int64_t id) const;
  // In no order.
  std::vector<LeaseSize> LargeLeases() const;
  void CheckInvariants() const;

 private:
  struct Lease {
    int64_t id = 0;
    int64_t ttl_seconds = 0;
    int64_t remaining_ttl_seconds = 0;  // from a checkpoint; 0 = none
    uint64_t granted_by = 0;            // this entry of the log, or an earlier one
    bool renewed = false;               // since Promote
    bool checkpoint_proposed = false;   // and not applied yet
    absl::Duration expiry = absl::InfiniteDuration();
    // Time of its entry in expiries_; entries with another time are left over from a lease of the
    // same id that has been revoked. Infinite: it has none, as after TakeExpired.
    absl::Duration queued_at = absl::InfiniteDuration();
    absl::Duration next_checkpoint = absl::InfiniteDuration();
    absl::btree_set<std::string> keys;
    uint64_t key_bytes = 0;
    uint64_t copies_bytes = 0;  // the memory of `keys`
    std::vector<GoneDone> on_gone;
    bool large() const {
      return keys.size() >= kLargeLeaseKeys || key_bytes >= kLargeLeaseKeyBytes;
    }
    int64_t RemainingSeconds() const {
      return remaining_ttl_seconds > 0 ? remaining_ttl_seconds : ttl_seconds;
    }
  };
  // Earliest first. Entries may be stale: a lease's own fields decide when an entry is popped, so
  // a renewal costs no queue operation.
  using Due = std::pair<absl::Duration, int64_t>;
  using DueQueue = std::priority_queue<Due, std::vector<Due>, std::greater<Due>>;

  // How the keys that queries see differ from Lease::keys.
  struct HiddenKeys {
    LeaseSize shown;
    absl::btree_set<std::string> attached;  // in Lease::keys, not shown yet
    absl::btree_set<std::string> detached;  // not in Lease::keys, still shown
  };
  struct Hidden {
    absl::btree_map<int64_t, HiddenKeys> keys;  // by lease
    std::vector<int64_t> removed;
    uint64_t detached_bytes = 0;  // of memory
  };

  Lease* Find(int64_t id) const;
  const HiddenKeys& HiddenKeysOf(int64_t id) const;
  // Before `key` is attached to the lease or detached from it.
  void HideKeyChange(const Lease& lease, std::string_view key, bool attach);
  void Forget(int64_t id);
  void Start(Lease& lease, absl::Duration expiry, absl::Duration checkpoint_after);
  void QueueExpiry(Lease& lease, absl::Duration at);
  void QueueCheckpoint(Lease& lease, absl::Duration after);
  absl::Duration NextCheckpointAfter(const Lease& lease) const;
  void DropStaleExpiries();
  void WriteRecord(const Lease& lease, mvcc::Batch& batch) const;
  Renewal Extend(Lease& lease, absl::Duration now);
  absl::Duration FullTerm(const Lease& lease) const;

  LeaseClock clock_;
  const LessorOptions options_;
  bool primary_ = false;
  bool knows_renewals_ = false;  // Lease::renewed is valid: no Restore since Promote
  absl::Duration promoted_at_;
  absl::flat_hash_map<int64_t, std::unique_ptr<Lease>> leases_;
  absl::flat_hash_set<int64_t> large_;
  uint64_t copies_bytes_ = 0;  // the memory of all keys
  DueQueue expiries_;
  DueQueue checkpoints_;
  std::unique_ptr<Hidden> hidden_;  // from HideChanges to ShowChanges
  KeyTest is_deleted_;              // may be null; never beside hidden_
};

// Key of a lease record in the lease bucket: the id as 8 big-endian bytes.
std::string LeaseRecordKey(int64_t id);

}  // namespace etcdd::lease
