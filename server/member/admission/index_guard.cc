#include "server/member/admission/index_guard.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/record.h"
#include "server/apply/txn_ops.h"
#include "server/base/log.h"
#include "server/member/admission/key_memory.h"

namespace etcdd::server {
namespace {

// So much memory of leases does not count against keys. It comes from the clients' part of the
// pool.
uint64_t ExemptBytesMax(const MemoryBudget& budget) {
  return std::min(budget.index_bytes_max / 8, Less(budget.pool_bytes, budget.index_bytes_max) / 4);
}

// A key in the index and in its lease, beside the two copies of its bytes.
constexpr uint64_t kBytesPerAttachedKey = 128;

// What the end of a lease takes in a member that does nothing else; Deletion::bytes allows for
// watches and full buffers of the storage. Fitted to measured peaks.
constexpr uint64_t kIdleMemberBytes = 12 << 20;
uint64_t LeastBytes(const Deletion& end) { return end.keys * 300 + 3 * end.key_bytes; }

// Whether the put makes a key, or attaches one to another lease.
bool Grows(std::string_view key, int64_t lease, const mvcc::Store& store) {
  const mvcc::ReadTxn now = store.NewReadTxn();
  if (now.CountNewest(key, {}) == 0) return true;
  if (lease == 0) return false;
  const auto found = now.Lookup(key, /*want_value=*/false);
  return !found.ok() || found->state.lease != lease;
}

// What a key takes once a put has attached it to a lease. That is many times the request.
uint64_t AttachedBytes(std::string_view key, int64_t lease) {
  if (lease == 0) return 0;
  return kBytesPerAttachedKey + 2 * key.size() + Deletion{1, key.size()}.bytes();
}

// The most that a put adds.
uint64_t NewKeyBytes(std::string_view key, int64_t lease) {
  return std::max(mvcc::HeapBytes(kBytesPerAttachedKey + key.size()), AttachedBytes(key, lease));
}

uint64_t SumOverPuts(const etcdserverpb::TxnRequest& txn,
                     uint64_t (*bytes_of)(std::string_view key, int64_t lease)) {
  return apply::CostOfWorstPath<uint64_t>(txn, [bytes_of](const etcdserverpb::RequestOp& op) {
    return op.has_request_put() ? bytes_of(op.request_put().key(), op.request_put().lease()) : 0;
  });
}

// The least limit, in steps of the smallest one, at which a busy member can hold so many bytes.
uint64_t LimitToHold(uint64_t bytes, uint64_t limit = kMemoryLimitBytesMin) {
  while (bytes + EmptyMemberBytes(DivideMemory(limit)) >= limit) limit += kMemoryLimitBytesMin;
  return limit;
}

}  // namespace

absl::Status CheckIndexFits(const mvcc::IndexSize& index, const MemoryBudget& budget) {
  const uint64_t others = EmptyMemberBytes(budget);
  if (budget.limit_bytes == 0 || index.bytes + others < budget.limit_bytes) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrCat("the ", index.keys, " keys of this member take about ", index.bytes,
                   " bytes of memory, the rest ", others, ", and it may use ", budget.limit_bytes,
                   "; give it more (the container's limit, or --memory-limit-bytes)"));
}

absl::Status CheckLeaseEndFits(const mvcc::StoreStats& stats, const lease::Lessor& lessor,
                               const MemoryBudget& budget) {
  const Deletion end = LargestLease(lessor);
  const uint64_t held = stats.key_bytes + lessor.bytes();
  const uint64_t least = held + LeastBytes(end) + kIdleMemberBytes;
  if (budget.limit_bytes == 0 || end.keys == 0 || least < budget.sized_for_bytes()) {
    return absl::OkStatus();
  }
  const uint64_t enough = LimitToHold(held + end.bytes());
  return absl::FailedPreconditionError(absl::StrCat(
      "the end of the largest lease deletes ", end.keys, " keys at once and takes about ",
      LeastBytes(end), " bytes of memory; keys and leases take ", held, ", the rest ",
      kIdleMemberBytes, ", and this member may use ", budget.limit_bytes, "; give it ", enough,
      " or more (the container's limit, or --memory-limit-bytes) until that lease has ended"));
}

void IndexGuard::WarnOfLeaseEnd() const {
  if (budget_.limit_bytes == 0 || largest_lease_.keys == 0) return;
  const uint64_t enough = LimitToHold(bytes_, budget_.sized_for_bytes());
  if (enough == budget_.sized_for_bytes()) return;
  ETCDD_LOG(kWarn,
            "too little memory for a lease; when the largest one ends, the member may pass its "
            "limit",
            {{"limit-bytes", budget_.limit_bytes}, {"needed-bytes", enough}});
}

uint64_t IndexGuard::BytesAbovePool(uint64_t bytes) const {
  return Less(others_.auth_bytes, Less(std::max(budget_.pool_bytes, bytes_max_), bytes));
}

IndexGuard::State IndexGuard::StateAt(uint64_t bytes) const {
  const uint64_t step = bytes_max_ / kKeyMemorySteps;
  const uint64_t against_keys = bytes - exempt_bytes_;
  const uint64_t above_pool = BytesAbovePool(bytes);
  if (against_keys >= kKeyMemoryFullStep * step) return State::kFull;
  // The reserve for new connections is seldom in use, so keys may overdraw the pool by that much.
  if (against_keys >= kKeyMemoryRefusingStep * step || above_pool > budget_.newcomer_bytes) {
    return State::kRefusing;
  }
  if (bytes >= kKeyMemoryRefusingStep * step || above_pool > 0) return State::kRefusingLeases;
  return bytes >= kKeyMemoryFillingStep * step ? State::kFilling : State::kRoom;
}

void IndexGuard::Update(const mvcc::StoreStats& stats, const lease::Lessor& lessor,
                        const Others& others) {
  largest_lease_ = LargestLease(lessor);
  lease_bytes_ = LeaseBytes(lessor);
  exempt_bytes_ = std::min(lessor.bytes_without_keys(), ExemptBytesMax(budget_));
  bytes_ = stats.key_bytes + lease_bytes_;
  keys_ = stats.index_keys;
  leases_ = lessor.size();
  others_ = others;
  const uint64_t bytes_max_before = std::exchange(bytes_max_, budget_.index_bytes_max);
  State now = StateAt(bytes_);
  if (now < state_) now = std::min(state_, StateAt(bytes_ + bytes_max_ / kKeyMemorySteps));
  if (others.unaccounted_bytes > 0) now = std::max(now, State::kRefusing);
  const State before = std::exchange(state_, now);
  if (now != before || bytes_max_ != bytes_max_before) WarnOfLeaseEnd();
  if (now == before) return;
  constexpr std::array kTexts = {"the key index has room again",
                                 "the key index has nearly filled the memory it may take",
                                 "no memory for new leases; requests that grant them are refused",
                                 "no memory for new keys; requests that add keys are refused",
                                 "no memory for new keys; this member raises the NOSPACE alarm"};
  const auto level = now == State::kRoom ? base::LogLevel::kInfo : base::LogLevel::kWarn;
  if (!base::LogEnabled(level)) return;
  base::Log(level, "", __FILE__, __LINE__, kTexts.at(static_cast<size_t>(now)),
            {{"keys", keys_},
             {"leases", leases_},
             {"watches", others_.watches},
             {"index-bytes", bytes_},
             {"index-bytes-max", bytes_max_},
             {"leases-bytes", lease_bytes_},
             {"auth-bytes", others_.auth_bytes},
             {"connections-and-watches-bytes", others_.open_bytes},
             {"excess-unaccounted-bytes", others_.unaccounted_bytes},
             {"largest-lease-keys", largest_lease_.keys}});
}

// Proposals are applied in about their order, so the last one speaks for those before it.
void IndexGuard::Settle(absl::FunctionRef<bool(uint64_t proposal)> waits) {
  if (!waits(newer_.last)) newer_ = {};  // also while an older one is lost, and waits in vain
  if (!waits(older_.last)) older_ = std::exchange(newer_, {});
}

bool IndexGuard::HasRoom(uint64_t attached) const {
  if (state_ >= State::kRefusing) return false;
  return attached == 0 || StateAt(bytes_ + expected_bytes() + attached) < State::kRefusing;
}

// A compaction keeps the deletions of its own revision (KV-071), and the clients may write nothing
// but new keys. So one write may follow a large deletion, if it is smaller than the deletion.
bool IndexGuard::MayFollowDeletion(uint64_t bytes, const mvcc::Store& store) const {
  // Each member may admit such a write. Together they must not raise the alarm.
  constexpr uint64_t kMembersMax = 8;
  const uint64_t step = bytes_max_ / kKeyMemorySteps;
  const uint64_t below_alarm = Less(kKeyMemoryFullStep * step, bytes_ - exempt_bytes_);
  return expected_bytes() == 0 && bytes < std::min(step, below_alarm / kMembersMax) &&
         store.stats().last_deletion_bytes >= step;
}

const char* IndexGuard::Advice() const {
  const uint64_t key_bytes = bytes_ - lease_bytes_;
  // Users and roles matter only near the end of the pool; a state ends a step below its start.
  const uint64_t auth_bytes =
      BytesAbovePool(bytes_ + bytes_max_ / kKeyMemorySteps) > 0 ? others_.auth_bytes : 0;
  if (others_.unaccounted_bytes > std::max({key_bytes, lease_bytes_, auth_bytes})) {
    return "most memory is unaccounted: restart the member if that lasts";
  }
  if (auth_bytes > std::max(key_bytes, lease_bytes_)) {
    return "users, roles and tokens take the most: delete unused users and roles";
  }
  return lease_bytes_ > key_bytes
             ? "leases take the most: revoke unused ones (`etcdctl lease list`)"
             : "keys and their history take the most: delete unused keys and compact, with one "
               "more write before the compaction";
}

std::string IndexGuard::Describe() const {
  using base::ShortSize;
  return absl::StrCat(keys_, " keys and their history take ", ShortSize(bytes_ - lease_bytes_),
                      " and ", leases_, " leases take ", ShortSize(lease_bytes_), " of ",
                      ShortSize(bytes_max_), "; users, roles and tokens take another ",
                      ShortSize(others_.auth_bytes), "; ", Advice());
}

absl::Status IndexGuard::NoRoom(uint64_t attached) const {
  std::string text = absl::StrCat("etcdserver: no memory for new keys: ", keys_, " keys, ", leases_,
                                  " leases and ", others_.watches, " watches take ", bytes_, " of ",
                                  bytes_max_, " bytes on this member");
  if (largest_lease_.keys > 0) {
    absl::StrAppend(&text, "; ", largest_lease_.bytes(), " of them are kept to delete the ",
                    largest_lease_.keys, " keys of the largest lease");
  }
  if (others_.unaccounted_bytes > 0) {
    absl::StrAppend(&text, "; ", others_.unaccounted_bytes, " more bytes are unaccounted");
  }
  if (state_ < State::kRefusing) {
    absl::StrAppend(&text, "; keys on their way to leases need ", expected_bytes() + attached,
                    " more");
  }
  absl::StrAppend(&text, "; compact, delete keys in portions, or give the member more memory");
  if (state_ >= State::kFilling) absl::StrAppend(&text, "; ", Advice());
  return absl::ResourceExhaustedError(text);
}

absl::Status IndexGuard::CheckLease() const {
  if (state_ < State::kRefusingLeases) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat(
      "etcdserver: no memory for new leases and watches on this member; its log has the numbers; ",
      Advice(), ", or give the member more memory"));
}

absl::Status IndexGuard::CheckAuthRecord() const {
  if (BytesAbovePool(bytes_) == 0 && others_.unaccounted_bytes == 0) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      absl::StrCat("etcdserver: no memory for new users, roles and permissions on this member; ",
                   Advice(), ", or give the member more memory"));
}

absl::StatusOr<uint64_t> IndexGuard::CheckPut(std::string_view key, int64_t lease,
                                              const mvcc::Store& store) const {
  const uint64_t attached = AttachedBytes(key, lease);
  if (HasRoom(attached) || !Grows(key, lease, store)) return attached;
  const uint64_t bytes = NewKeyBytes(key, lease);
  if (MayFollowDeletion(bytes, store)) return bytes;
  return NoRoom(attached);
}

absl::StatusOr<uint64_t> IndexGuard::CheckTxn(const etcdserverpb::TxnRequest& txn,
                                              const mvcc::Store& store) const {
  const uint64_t attached = SumOverPuts(txn, AttachedBytes);
  const auto grows = [&store](const etcdserverpb::RequestOp& op) {
    return op.has_request_put() && Grows(op.request_put().key(), op.request_put().lease(), store);
  };
  if (HasRoom(attached) || !apply::AnyOp(txn, grows)) return attached;
  const uint64_t bytes = SumOverPuts(txn, NewKeyBytes);
  if (MayFollowDeletion(bytes, store)) return bytes;
  return NoRoom(attached);
}

absl::Status IndexGuard::CheckDeletion(const Deletion& deletion, uint64_t bytes_free) {
  if (deletion.bytes() <= bytes_free) return absl::OkStatus();
  const uint64_t possible = bytes_free / (deletion.bytes() / deletion.keys);
  return absl::ResourceExhaustedError(
      absl::StrCat("etcdserver: no memory to delete ", deletion.keys,
                   " keys at once: this member has ", bytes_free, " bytes left, enough for about ",
                   possible, "; delete fewer at a time and compact in between"));
}

}  // namespace etcdd::server
