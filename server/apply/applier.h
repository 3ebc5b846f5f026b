#pragma once

// One committed request in, one result out. Everything an entry changes goes into one transaction
// of the store and one batch of the backend. The log alone decides what an entry changes: no clock,
// no random number, no flag (CONS-013). The member's own quota only changes the reply (KV-082).
//
// A long entry is suspended (LogPosition::work), while a worker runs its compares or reads its
// values. The loop itself reads the storage only for a put that keeps its value: the lengths, if a
// Txn keeps many, and a value that has left all caches since the worker read it.
//
// Confined to the loop. The caller opens the store's batch and writes it (mvcc/store/store.h).

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/types/span.h"
#include "mvcc/store/store.h"
#include "server/apply/alarm_store.h"
#include "server/apply/quota.h"
#include "server/apply/txn_path.h"
#include "server/apply/wire.h"
#include "server/base/reply.h"
#include "server/lease/lessor.h"
#include "server/membership/cluster.h"
#include "server/membership/etcd_release.h"

namespace etcdserverpb {
class TxnRequest;
}
namespace etcdd::auth {
class AuthStore;
}
namespace etcdd::server {
struct ServerMetrics;
}

namespace etcdd::apply {

class PrefixQuotas;
struct ParsedRequest;

struct ApplyResult {
  absl::Status status;
  // Serialized response message, when the status is OK.
  base::Reply reply;
  // Nothing was done, since the entry changes many keys or its compares take long. It is to be
  // applied again with LogPosition::work, in a batch of its own. While the store holds its writes
  // it is to be applied again as it was, once they are released.
  bool is_long = false;
  // With is_long: it needs no `work` if the store holds its writes, since it can sweep its keys.
  bool can_sweep = false;
  // It has begun a sweep. The client hears once that is written, so that its next large deletion
  // finds the store settled. Set by the caller of Apply.
  bool is_swept = false;
  // Not null: the reply takes long to read. To be called instead, on any thread, once the batch was
  // finished; again after an error (TxnAnswer::Complete).
  absl::AnyInvocable<absl::StatusOr<base::Reply>(mvcc::ReadBudget* budget)> read_reply = nullptr;
  // > 0: the reply is to wait until the physical removal up to this revision is done (KV-073).
  int64_t wait_for_compaction = 0;
  // The quota was exceeded only at apply: raise NOSPACE before replying (KV-082).
  bool raise_no_space = false;
  // A new compaction was accepted; the worker is to be woken.
  bool compaction_scheduled = false;
};

// The parts an applier works on; all outlive it.
struct ApplierParts {
  mvcc::Store* store = nullptr;
  lease::Lessor* lessor = nullptr;
  AlarmStore* alarms = nullptr;
  membership::Cluster* cluster = nullptr;
  const Quota* quota = nullptr;
  server::ServerMetrics* metrics = nullptr;
  Identity identity;
  // Null: nobody's permissions are asked for, and entries about users do nothing.
  auth::AuthStore* auth = nullptr;
  // Txns that look at more keys than this at a time use ApplyResult::is_long and read_reply.
  std::optional<int64_t> short_range_keys_max = std::nullopt;
  // Entries that change more keys than this use ApplyResult::is_long.
  std::optional<int64_t> changes_at_once_max = std::nullopt;
  // Members of an older etcd may apply the same log: what they decide otherwise is decided as they
  // do (membership/etcd_release.h, etcd_log.h).
  std::optional<membership::Release> joined_release = std::nullopt;
  // Null: every entry fails once the feature level allows quotas.
  PrefixQuotas* prefix_quotas = nullptr;
};

// Of an entry in the raft log.
struct LogPosition {
  uint64_t index = 0;
  uint64_t term = 0;
  bool awaited = false;  // by a client, on this member
  // Pairs that would make the reply longer than this are left to ApplyResult::read_reply.
  uint64_t reply_bytes_max = UINT64_MAX;
  // What a long entry runs in. It pauses between changes, and awaits compares before the first.
  base::PausableWork* work = nullptr;
  // Not null: gets the branches that a Txn takes.
  TxnPath* txn_path = nullptr;
};

class Applier {
 public:
  explicit Applier(ApplierParts parts) : parts_(parts) {}

  // Applies the request of the entry at `position`. Requires: the store's batch is open and is
  // `batch`. An error that is no base::RequestError means that this member must stop: so does a
  // request that it cannot read (request_reader.h).
  ApplyResult Apply(const InternalRequest& request, LogPosition position, mvcc::Batch& batch);

 private:
  ApplyResult ApplyRequest(const InternalRequest& request, LogPosition position,
                           mvcc::Batch& batch);
  ApplyResult ApplyPut(const InternalRequest& request, const PutView& put, LogPosition position);
  ApplyResult ApplyDeleteRange(const InternalRequest& internal, const DeleteRangeView& request,
                               LogPosition position);
  ApplyResult ApplyTxn(const InternalRequest& internal, ParsedRequest read, LogPosition position);
  bool IsLongChange(int64_t keys) const;
  // Of a long change: the result that ends this attempt, or nullopt if it is to be swept at once.
  std::optional<ApplyResult> UnlessSwept(bool can_sweep) const;
  // Returns how many it has deleted.
  int64_t DeleteKeysOfLease(int64_t id, mvcc::WriteTxn& txn) const;
  // Has the worker read those values of `keys` that are on disk. A result ends this attempt.
  std::optional<ApplyResult> FetchValues(absl::Span<const std::string_view> keys,
                                         base::PausableWork* work) const;
  // nullopt: the compares take long, and there is no `work` to await them.
  std::optional<absl::StatusOr<TxnPath>> FindPath(const etcdserverpb::TxnRequest& request,
                                                  base::PausableWork* work) const;
  ApplyResult ApplyCompaction(const ParsedRequest& read, uint64_t raft_term);
  ApplyResult ApplyLeaseGrant(const InternalRequest& internal, const ParsedRequest& read,
                              LogPosition position, mvcc::Batch& batch);
  ApplyResult ApplyLeaseRevoke(const InternalRequest& internal, const ParsedRequest& read,
                               LogPosition position, mvcc::Batch& batch);
  ApplyResult ApplyLeaseCheckpoint(const ParsedRequest& read, uint64_t raft_term,
                                   mvcc::Batch& batch);
  ApplyResult ApplyAlarm(const ParsedRequest& read, AlarmSender sender, uint64_t raft_term,
                         mvcc::Batch& batch);
  ApplyResult ApplyMemberAttributes(std::string_view body, const ParsedRequest& read,
                                    mvcc::Batch& batch);
  ApplyResult ApplyClusterVersion(std::string_view body, const ParsedRequest& read,
                                  mvcc::Batch& batch);
  absl::Status SetClusterVersion(const std::string& version, mvcc::Batch& batch);
  ApplyResult ApplyV2(const V2RequestView& request, mvcc::Batch& batch);
  ApplyResult ApplyDowngrade(const ParsedRequest& read, mvcc::Batch& batch);
  ApplyResult ApplyAuth(const InternalRequest& request, const ParsedRequest& read,
                        LogPosition position, mvcc::Batch& batch);

  absl::Status ChangeQuota(const InternalRequest& request, const ParsedRequest& read,
                           mvcc::Batch& batch);
  // Has the worker measure the values whose sizes the store lacks. A result ends this attempt.
  std::optional<ApplyResult> AwaitSizes(base::PausableWork* work) const;
  bool HasQuota(std::string_view key) const;

  // Whether `check(access)` lets the sender of `request` do it (AUTH-036).
  template <typename Check>
  absl::Status MaySender(const InternalRequest& request, const Check& check) const;

  void AppendReplyHeader(uint64_t raft_term, base::Reply* out) const;
  membership::Release release() const {
    return membership::ReleaseOf(*parts_.cluster, parts_.joined_release);
  }
  bool shares_log_with_etcd() const {
    return membership::SharesLogWithEtcd(*parts_.cluster, parts_.joined_release);
  }

  const ApplierParts parts_;
};

}  // namespace etcdd::apply
