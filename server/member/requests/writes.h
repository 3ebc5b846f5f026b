#pragma once

// Clients' changes of keys, on their way to the log. A committed entry must be applied, so a write
// that would not fit in memory or in the quota is refused here, before it is proposed. It is
// refused for its real size only: where a bound does not settle that, the write is measured first.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "server/apply/access.h"
#include "server/apply/alarm_store.h"
#include "server/apply/prefix_quotas.h"
#include "server/base/lifetime.h"
#include "server/member/admission/index_guard.h"
#include "server/member/admission/write_costs.h"
#include "server/member/cluster/versions.h"
#include "server/member/member_core.h"
#include "server/member/requests/reads.h"
#include "server/os/memory/memory_budget.h"

namespace etcdd::server {

// The call that has sent a write. Both fields must stay valid as long as the write's `done`.
struct WriteCall {
  base::MemoryOwner* owner = nullptr;         // holds the memory of a long reply
  std::function<bool()> has_ended = nullptr;  // then a write that has waited is not proposed

  bool HasEnded() const { return has_ended && has_ended(); }
};

class Writes {
 public:
  // Borrowed, outliving this.
  struct Parts {
    const mvcc::Store* store = nullptr;
    auth::AuthStore* auth = nullptr;
    const lease::Lessor* lessor = nullptr;
    const apply::AlarmStore* alarms = nullptr;
    IndexGuard* index_guard = nullptr;
    const MemoryBudget* memory = nullptr;
    Reads* reads = nullptr;
    const Versions* versions = nullptr;
    MemberCore* member = nullptr;
    std::function<uint64_t()> process_bytes;  // null: not known
    base::Strand* strand = nullptr;
    base::Executor* reader = nullptr;             // for a look at many keys
    const apply::PrefixQuotas* quotas = nullptr;  // null: only apply asks them
    base::MemoryAccount* deletions = nullptr;     // set aside until they are answered
    base::Executor* decider = nullptr;            // where apply parses a wide Txn
    std::function<void(ProposalId, base::MemoryOwner*)> set_owner;  // as in Proposals
  };
  struct Options {
    int64_t small_deletion_keys = 0;  // a deletion of so many keys always fits, if they are short
    uint64_t value_bytes_max = 0;
  };
  Writes(Parts parts, const Options& options) : parts_(std::move(parts)), options_(options) {}

  // `body` is the serialized request; it must stay valid until these return. While authentication
  // is on, kNobody is refused. A write that waits to be measured, or for a second look at its
  // quotas, has no id yet.
  ProposalId Put(const apply::PutView& put, std::string_view body, Done done,
                 const auth::AuthInfo& who = auth::kNobody, const WriteCall& call = {});
  ProposalId DeleteRange(std::string_view body, Done done,
                         const auth::AuthInfo& who = auth::kNobody, const WriteCall& call = {});
  ProposalId Txn(const etcdserverpb::TxnRequest& request, std::string_view body, Done done,
                 const auth::AuthInfo& who = auth::kNobody, const WriteCall& call = {});
  // The same for a wide one (apply/wide_txn.h). It is measured on reader(), and only apply asks the
  // quotas of prefixes.
  ProposalId WideTxn(std::shared_ptr<const etcdserverpb::TxnRequest> request, std::string_view body,
                     uint64_t reply_bytes_max, Done done, const auth::AuthInfo& who,
                     const WriteCall& call);
  base::Executor* reader() const { return parts_.reader; }
  base::Executor* decider() const { return parts_.decider; }

 private:
  // A Txn, or a deletion of a range as the Txn that does the same.
  struct Change {
    const etcdserverpb::TxnRequest& txn;
    apply::RequestKind kind;
    std::string_view body;
    const auth::AuthInfo& who;
    const WriteCall& call;
    std::shared_ptr<const etcdserverpb::TxnRequest> wide = nullptr;  // owns a wide `txn`
    uint64_t reply_bytes_max = UINT64_MAX;  // beside the limit for all replies
  };
  struct HeldChange;

  // OK also where it cannot be told cheaply.
  bool CanJudgeByQuotas() const;
  absl::Status JudgeByQuotas(const apply::PutView& put, const auth::AuthInfo* caller) const;
  absl::Status JudgeByQuotas(const etcdserverpb::TxnRequest& request,
                             const auth::AuthInfo* caller) const;

  uint64_t ReplyBytesMax(const Change& change) const;

  ProposalId ProposePut(const apply::PutView& put, std::string_view body, Done done,
                        const auth::AuthInfo& who, const WriteCall& call);
  // Calls `then(change, measure(change.txn), done)`. `measure` runs on the reader if it is long.
  template <typename Measure, typename Then>
  ProposalId AfterMeasuring(const Change& change, bool is_long, Done done, Measure measure,
                            Then then);
  // The steps of a change, in order. All but the last may wait.
  ProposalId CheckReply(const Change& change, Done done);
  ProposalId TryReply(const Change& change, etcdserverpb::TxnRequest reads, Done done);
  ProposalId SizeDeletion(const Change& change, Done done);
  ProposalId AwaitEviction(const Change& change, const Deletion& deletion, Done done);
  ProposalId Propose(const Change& change, const Deletion& deletion, Done done);

  void ProposeWhenEvicted(std::unique_ptr<HeldChange> held, const Deletion& deletion, int looks);
  // What is free for this deletion: at once, or after cached values are evicted.
  uint64_t RoomFor(const Deletion& deletion, bool after_eviction) const;
  // Sets memory aside for the deletion until `*done` has run, or refuses it.
  absl::Status AdmitDeletion(const Deletion& deletion, Done* done);
  absl::Status CheckKeptValues(const etcdserverpb::TxnRequest& request, uint64_t body_bytes) const;
  // Tells the accounts of a write that has been proposed. Returns `id`.
  ProposalId Expect(ProposalId id, base::MemoryOwner* owner, uint64_t added_bytes = 0);
  bool knows_memory() const { return parts_.memory->limit_bytes != 0 && parts_.process_bytes; }
  // If `who` may not make the change, the error that apply would give. A refusal for lack of room
  // reveals that keys exist, so such a user must not see `otherwise`.
  absl::Status DenialOr(absl::Status otherwise, const auth::AuthInfo& who,
                        const apply::PutView& put) const;
  absl::Status DenialOr(absl::Status otherwise, const auth::AuthInfo& who,
                        const etcdserverpb::TxnRequest& txn) const;
  absl::Status AlarmOr(absl::Status refusal, bool puts) const;

  const Parts parts_;
  const Options options_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
