#include "server/member/reads.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/apply/access.h"
#include "server/apply/txn.h"
#include "server/apply/wire.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::server {

using base::ApiError;
using base::ErrorId;

namespace {

// A pair without its value, about.
constexpr uint64_t kKeyBytes = 100;
// Of a reply.
constexpr size_t kHeaderBytesMax = 48;
// A reply with one short pair needs one allocation.
constexpr size_t kShortReplyBytes = 511;

// About what a key takes on disk. Old revisions are in it, so a few keys that change all the time
// seem large; no value is longer than a request.
uint64_t StoredBytesOfKey(const mvcc::Store& store, uint64_t request_bytes_max) {
  return std::min(store.backend()->SizeBytes() / (store.stats().keys + 1), request_bytes_max);
}

// About what the pairs take that a range answers with.
uint64_t ExpectedBytes(const apply::RangeView& range, const mvcc::Store& store,
                       uint64_t request_bytes_max) {
  if (range.range_end.empty() || range.count_only) return 0;
  uint64_t average = kKeyBytes;
  if (!range.keys_only) {
    const mvcc::StoreStats stats = store.stats();
    const uint64_t resident = stats.keys - std::min(stats.keys, stats.evicted_values);
    average =
        resident > 0 ? stats.resident_bytes / resident : StoredBytesOfKey(store, request_bytes_max);
  }
  const uint64_t limit = range.limit > 0 ? static_cast<uint64_t>(range.limit) : UINT64_MAX;
  if (limit <= kFreeReadBytes / (average + 1)) return limit * average;
  const auto keys = apply::KeysIn(range.key, range.range_end, store.NewReadTxn());
  return std::min(limit, keys ? static_cast<uint64_t>(*keys) : store.stats().keys) * average;
}

uint64_t ExpectedBytes(const etcdserverpb::TxnRequest& request, const mvcc::Store& store,
                       uint64_t request_bytes_max) {
  // Either of the two is carried out.
  uint64_t most = 0;
  for (const auto* ops : {&request.success(), &request.failure()}) {
    uint64_t bytes = 0;
    for (const etcdserverpb::RequestOp& op : *ops) {
      if (op.has_request_txn()) {
        bytes += ExpectedBytes(op.request_txn(), store, request_bytes_max);
      } else if (op.has_request_range()) {
        bytes += ExpectedBytes(apply::ToRangeView(op.request_range()), store, request_bytes_max);
      } else if (op.request_delete_range().prev_kv()) {
        const auto& deletion = op.request_delete_range();
        bytes += ExpectedBytes({.key = deletion.key(), .range_end = deletion.range_end()}, store,
                               request_bytes_max);
      }
    }
    most = std::max(most, bytes);
  }
  return most;
}

// An estimate is no reason to refuse: a reply that is too long ends when it has become so.
uint64_t Possible(uint64_t expected_bytes, const ReadGate& gate) {
  return std::min(expected_bytes, gate.limits().reply_bytes_max);
}

void Answer(absl::StatusOr<base::Reply> reply, Done done) {
  if (!reply.ok()) return done(reply.status(), {});
  done(absl::OkStatus(), *std::move(reply));
}

Done WithPass(Done done, ReadGate::Pass pass) {
  return [done = std::move(done), pass = std::move(pass)](absl::Status status,
                                                          base::Reply reply) mutable {
    done(std::move(status), std::move(reply));
  };
}

base::Executor* ColdReader(const EtcdServerParts& parts) {
  return parts.cold_reader != nullptr ? parts.cold_reader : parts.reader;
}

// Less is not worth counting.
constexpr int64_t kCountedNanoseconds = 10'000;

}  // namespace

absl::Status Reads::CheckReply(uint64_t bytes_expected) const {
  const uint64_t most = parts_.gate->limits().reply_bytes_max;
  if (bytes_expected <= most) return absl::OkStatus();
  return absl::ResourceExhaustedError(absl::StrCat(
      "etcdserver: nothing is changed: the reply would take about ", bytes_expected,
      " bytes, and this member has memory for ", most, "; ask for fewer keys at a time"));
}

absl::Status Reads::CheckReplyOf(const apply::RangeView& range) const {
  return CheckReply(ExpectedBytes(range, *parts_.store, parts_.options->request_bytes_max));
}

absl::Status Reads::CheckReplyOf(const etcdserverpb::TxnRequest& request) const {
  return CheckReply(ExpectedBytes(request, *parts_.store, parts_.options->request_bytes_max));
}

void Reads::SpendStrandTime(int64_t nanoseconds) {
  if (nanoseconds < kCountedNanoseconds) return;
  strand_time_left_ -= nanoseconds;
  if (std::exchange(refill_posted_, true)) return;
  // What is posted comes after the requests that have arrived by now.
  parts_.process->strand->Post([this, alive = alive_] {
    if (!*alive) return;
    refill_posted_ = false;
    strand_time_left_ = mvcc::MemoryReads::kNanosecondsMax;
  });
}

template <typename Read>
base::Executor* Reads::TryOnStrand(base::Executor* long_reader, const Read& read) {
  if (ColdReader(*parts_.process) == nullptr) {
    read();
    return nullptr;
  }
  const mvcc::MemoryReads memory(strand_time_left_);
  read();
  SpendStrandTime(memory.spent());
  if (!memory.missed()) return nullptr;
  return memory.too_long() && long_reader != nullptr ? long_reader : ColdReader(*parts_.process);
}

void Reads::Range(const apply::RangeView& range, Done done, const auth::AuthInfo& who) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped), {});
  if (parts_.auth->enabled()) return RangeAs(who, range, std::move(done));
  if (range.serializable) return DoRange(range, std::move(done));
  parts_.linearizable->Read(
      [this, range, done = std::move(done)](absl::Status status) mutable {
        if (!status.ok()) return done(std::move(status), {});
        DoRange(range, std::move(done));
      },
      range.range_end.empty() ? range.key : std::string_view());
}

absl::StatusOr<base::Reply> Reads::ReadRange(const apply::RangeView& range,
                                             uint64_t raft_term) const {
  mvcc::RangeOptions options = apply::ToRangeOptions(range);
  options.limits.bytes_max = parts_.gate->limits().reply_bytes_max;
  // The header comes first and needs the revision that is read; on the strand it cannot change,
  // elsewhere it seldom does between two lines.
  while (true) {
    const int64_t revision = parts_.store->revision();
    base::Reply reply;
    reply.Reserve(0, kShortReplyBytes);
    apply::AppendHeader(identity_, revision, raft_term, &reply.text());
    auto result = parts_.store->Range(options, &reply);
    if (absl::IsResourceExhausted(result.status())) {
      return parts_.gate->TooLong(reply.size());
    }
    if (!result.ok()) return result.status();
    if (result->revision != revision) continue;
    apply::AppendRangeBody({}, *result, &reply);
    ETCDD_RETURN_IF_ERROR(parts_.gate->CheckReply(reply.size()));
    return reply;
  }
}

void Reads::DoRange(const apply::RangeView& range, Done done) {
  if (range.cancelled != nullptr && *range.cancelled) {
    return done(absl::CancelledError("context canceled"), {});
  }
  parts_.metrics->ranges.Add();
  const uint64_t bytes = ExpectedBytes(range, *parts_.store, parts_.options->request_bytes_max);
  if (bytes <= kFreeReadBytes) return AnswerRange(range, std::move(done));
  parts_.gate->Ask(Possible(bytes, *parts_.gate), [this, range, done = std::move(done)](
                                                      absl::StatusOr<ReadGate::Pass> pass) mutable {
    if (!pass.ok()) return done(pass.status(), {});
    AnswerRange(range, WithPass(std::move(done), *std::move(pass)));
  });
}

void Reads::AnswerRange(const apply::RangeView& range, Done done) {
  const bool is_long =
      !range.range_end.empty() && parts_.process->reader != nullptr &&
      apply::IsLongRange(range, parts_.options->short_range_keys_max, parts_.store->NewReadTxn());
  base::Executor* reader = parts_.process->reader;
  if (!is_long) {
    absl::StatusOr<base::Reply> reply;
    reader = TryOnStrand(reader, [&] { reply = ReadRange(range, *parts_.applied_term); });
    if (reader == nullptr) return Answer(std::move(reply), std::move(done));
  }
  if (!range.range_end.empty()) return PostRange(reader, range, std::move(done));
  // One value that is only on disk. Ranges have asked the gate before.
  const uint64_t bytes = StoredBytesOfKey(*parts_.store, parts_.options->request_bytes_max);
  if (bytes <= kFreeReadBytes) return PostRange(reader, range, std::move(done));
  parts_.gate->Ask(Possible(bytes, *parts_.gate), [this, reader, range, done = std::move(done)](
                                                      absl::StatusOr<ReadGate::Pass> pass) mutable {
    if (!pass.ok()) return done(pass.status(), {});
    PostRange(reader, range, WithPass(std::move(done), *std::move(pass)));
  });
}

void Reads::PostRange(base::Executor* reader, const apply::RangeView& range, Done done) {
  parts_.metrics->long_reads.Add(1);
  // `done` travels with the work and back: what it holds belongs to the strand's thread.
  reader->Post([this, range, done = std::move(done), term = *parts_.applied_term]() mutable {
    const absl::Duration begin = parts_.process->clock->Monotonic();
    auto reply = ReadRange(range, term);
    const absl::Duration took = parts_.process->clock->Monotonic() - begin;
    parts_.metrics->long_reads.Add(-1);
    if (took > parts_.options->warning_apply_duration) LogSlowRange(range, took);
    parts_.process->strand->Post([done = std::move(done), reply = std::move(reply)]() mutable {
      Answer(std::move(reply), std::move(done));
    });
  });
}

void Reads::ReadStore(const mvcc::RangeOptions& options, StoreRangeDone done) {
  base::Reply kvs;
  absl::StatusOr<mvcc::RangeResult> at_once;
  base::Executor* const reader =
      TryOnStrand(parts_.process->reader, [&] { at_once = parts_.store->Range(options, &kvs); });
  if (reader == nullptr) return done(std::move(at_once), std::move(kvs));
  reader->Post([this, options, done = std::move(done)]() mutable {
    base::Reply read;
    auto result = parts_.store->Range(options, &read);
    parts_.process->strand->Post(
        [done = std::move(done), result = std::move(result), read = std::move(read)]() mutable {
          done(std::move(result), std::move(read));
        });
  });
}

void Reads::ReadOnlyTxn(const TxnToRead& txn, Done done, const auth::AuthInfo& who) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped), {});
  if (parts_.auth->enabled()) return ReadOnlyTxnAs(who, txn, std::move(done));
  if (txn.serializable) return DoReadOnlyTxn(txn, std::move(done));
  parts_.linearizable->Read([this, txn, done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status), {});
    DoReadOnlyTxn(txn, std::move(done));
  });
}

absl::StatusOr<base::Reply> Reads::RunReadOnlyTxn(const TxnToRead& wanted,
                                                  uint64_t raft_term) const {
  while (true) {
    const mvcc::ReadTxn txn = parts_.store->NewReadTxn();
    base::Reply body;
    apply::TxnCounts counts;
    const absl::Status status = apply::RunReadOnlyTxn(
        *wanted.request, txn,
        {.bytes_max = parts_.gate->limits().reply_bytes_max, .cancelled = wanted.cancelled}, &body,
        &counts);
    if (absl::IsResourceExhausted(status)) return parts_.gate->TooLong(body.size());
    // Off the strand a compaction may overtake the pinned revision: pin a newer one.
    if (base::IsApiError(status, ErrorId::kCompacted) &&
        parts_.store->compact_revision() > txn.compact_revision()) {
      continue;
    }
    if (!status.ok()) return status;
    parts_.metrics->ranges.Add(counts.ranges);
    base::Reply reply;
    reply.Reserve(body.records().size(), body.text().size() + kHeaderBytesMax);
    apply::AppendHeader(identity_, txn.revision(), raft_term, &reply.text());
    reply.Append(std::move(body));
    return reply;
  }
}

void Reads::DoReadOnlyTxn(const TxnToRead& txn, Done done) {
  if (txn.cancelled != nullptr && *txn.cancelled) {
    return done(absl::CancelledError("context canceled"), {});
  }
  const uint64_t bytes =
      ExpectedBytes(*txn.request, *parts_.store, parts_.options->request_bytes_max);
  if (bytes <= kFreeReadBytes) return AnswerReadOnlyTxn(txn, std::move(done));
  parts_.gate->Ask(Possible(bytes, *parts_.gate), [this, txn, done = std::move(done)](
                                                      absl::StatusOr<ReadGate::Pass> pass) mutable {
    if (!pass.ok()) return done(pass.status(), {});
    AnswerReadOnlyTxn(txn, WithPass(std::move(done), *std::move(pass)));
  });
}

void Reads::AnswerReadOnlyTxn(const TxnToRead& txn, Done done) {
  const bool is_long = parts_.process->txn_reader != nullptr &&
                       apply::HasLongPart(*txn.request, parts_.options->short_range_keys_max,
                                          parts_.store->NewReadTxn());
  base::Executor* reader = parts_.process->txn_reader;
  if (!is_long) {
    absl::StatusOr<base::Reply> reply;
    reader = TryOnStrand(reader != nullptr ? reader : ColdReader(*parts_.process),
                         [&] { reply = RunReadOnlyTxn(txn, *parts_.applied_term); });
    if (reader == nullptr) return Answer(std::move(reply), std::move(done));
  }
  reader->Post([this, txn, done = std::move(done), term = *parts_.applied_term]() mutable {
    auto reply = RunReadOnlyTxn(txn, term);
    parts_.process->strand->Post([done = std::move(done), reply = std::move(reply)]() mutable {
      Answer(std::move(reply), std::move(done));
    });
  });
}

void Reads::LogSlowRange(const apply::RangeView& range, absl::Duration took) const {
  parts_.metrics->slow_applies.Add();
  ETCDD_LOG(
      kWarn, "apply request took too long",
      {{"took", base::LogDuration(took)},
       {"expected-duration", base::LogDuration(parts_.options->warning_apply_duration)},
       {"prefix", "read-only range "},
       {"request",
        absl::StrCat(
            "key:\"", absl::CHexEscape(absl::string_view(range.key.data(), range.key.size())),
            "\" range_end:\"",
            absl::CHexEscape(absl::string_view(range.range_end.data(), range.range_end.size())),
            "\" limit:", range.limit, " revision:", range.revision)},
       {"response", ""}});
}

// --- While authentication is on ------------------------------------------------------------------

// Permissions count at the moment of the read, in the same turn of the strand.
void Reads::RangeAs(const auth::AuthInfo& who, const apply::RangeView& range, Done done) {
  auto read = [this, who, range, done = std::move(done)](absl::Status status) mutable {
    if (status.ok()) {
      status = apply::Access(parts_.auth, parts_.lessor, who).Range(range.key, range.range_end);
    }
    if (!status.ok()) return done(std::move(status), {});
    DoRange(range, UnlessAuthChanges(std::move(done)));
  };
  if (range.serializable) return read(absl::OkStatus());
  parts_.linearizable->Read(std::move(read));
}

void Reads::ReadOnlyTxnAs(const auth::AuthInfo& who, const TxnToRead& txn, Done done) {
  auto read = [this, who, txn, done = std::move(done)](absl::Status status) mutable {
    if (status.ok()) status = apply::Access(parts_.auth, parts_.lessor, who).Txn(*txn.request);
    if (!status.ok()) return done(std::move(status), {});
    DoReadOnlyTxn(txn, UnlessAuthChanges(std::move(done)));
  };
  if (txn.serializable) return read(absl::OkStatus());
  parts_.linearizable->Read(std::move(read));
}

// AUTH-046: a read that took a while may show what its asker has lost the right to see.
Done Reads::UnlessAuthChanges(Done done) const {
  return [this, revision = parts_.auth->revision(), done = std::move(done)](
             absl::Status status, base::Reply reply) mutable {
    if (status.ok() && parts_.auth->revision() != revision) {
      return done(ApiError(ErrorId::kAuthOldRevision), {});
    }
    done(std::move(status), std::move(reply));
  };
}

}  // namespace etcdd::server
