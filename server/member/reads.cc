#include "server/member/reads.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "mvcc/store/too_long.h"
#include "proto/rpc.pb.h"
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
  if (limit <= kSmallReadBytes / (average + 1)) return limit * average;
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

// A range in the past walks all its keys to count them, whatever its limit. If it has few keys now,
// the strand tries it, so that it does not wait behind long lists.
bool SeemsLong(apply::RangeView range, int64_t keys_max, const mvcc::ReadTxn& txn) {
  if (range.revision > 0 && range.revision != txn.revision()) {
    range.revision = range.limit = 0;
    range.count_only = false;
  }
  return apply::IsLongRange(range, keys_max, txn);
}

// An estimate that is a little too low would have the pairs read twice.
uint64_t WithMargin(uint64_t bytes) { return bytes + bytes / 4; }

void Answer(absl::StatusOr<base::Reply> reply, Done done) {
  if (!reply.ok()) return done(reply.status(), {});
  done(absl::OkStatus(), *std::move(reply));
}

auto AnswerWith(Done done) {
  return [done = std::move(done)](absl::StatusOr<base::Reply> reply) mutable {
    Answer(std::move(reply), std::move(done));
  };
}

base::Executor* ColdReader(const EtcdServerParts& parts) {
  return parts.cold_reader != nullptr ? parts.cold_reader : parts.reader;
}

// A page ends at this part of what replies may take, at the latest.
constexpr uint64_t kPagePart = 4;

// Less is not worth counting.
constexpr int64_t kCountedNanoseconds = 10'000;

}  // namespace

void Reads::SpendStrandTime(int64_t nanoseconds) {
  if (nanoseconds < kCountedNanoseconds) return;
  strand_time_left_ -= nanoseconds;
  if (std::exchange(refill_posted_, true)) return;
  // What is posted comes after the requests that have arrived by now.
  parts_.process->strand->Post(lifetime_.Guard([this] {
    refill_posted_ = false;
    strand_time_left_ = mvcc::MemoryReads::kNanosecondsMax;
  }));
}

template <typename Read>
std::optional<Reads::Elsewhere> Reads::TryOnStrand(base::Executor* long_reader, uint64_t bytes_max,
                                                   const Read& read,
                                                   absl::StatusOr<base::Reply>* reply) {
  base::Executor* const cold_reader = ColdReader(*parts_.process);
  ReadAttempt attempt = {bytes_max, bytes_max >= parts_.gate->limits().reply_bytes_max,
                         *parts_.applied_term};
  if (cold_reader == nullptr) {
    *reply = read(attempt);
  } else {
    mvcc::MemoryReads memory(strand_time_left_);
    attempt.memory = &memory;
    *reply = read(attempt);
    SpendStrandTime(memory.spent());
    if (memory.missed()) {
      return Elsewhere{memory.too_long() && long_reader != nullptr ? long_reader : cold_reader};
    }
  }
  if (reply->ok() && (*reply)->size() <= bytes_max) {
    if ((*reply)->size() > kSmallReadBytes) parts_.gate->Passed((*reply)->size());
    return std::nullopt;
  }
  const uint64_t bytes = BytesToAskFor(*reply, bytes_max);
  if (bytes == 0) return std::nullopt;
  if (!attempt.is_last) return Elsewhere{cold_reader, bytes};
  *reply =
      parts_.gate->TooLong(reply->ok() ? (*reply)->size() : mvcc::BytesNeeded(reply->status()));
  return std::nullopt;
}

template <typename Guess>
void Reads::Post(const Elsewhere& where, const Guess& guess, GatedRead read) {
  read.gate = parts_.gate;
  read.strand = parts_.process->strand;
  read.readers = where.readers;
  read.running = &parts_.metrics->long_reads;
  read.applied_term = parts_.applied_term;
  if (where.bytes > 0) return StartRead(std::move(read), where.bytes, ReadGate::Length::kKnown);
  StartRead(std::move(read), std::max({uint64_t{guess()}, kSmallReadBytes, parts_.gate->Spare()}),
            ReadGate::Length::kGuessed);
}

void Reads::Range(const apply::RangeView& range, Done done) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped), {});
  if (range.serializable) return DoRange(range, std::move(done));
  parts_.linearizable->Read(
      [this, range, done = std::move(done)](absl::Status status) mutable {
        if (!status.ok()) return done(std::move(status), {});
        DoRange(range, std::move(done));
      },
      range.range_end.empty() ? range.key : std::string_view());
}

absl::StatusOr<base::Reply> Reads::ReadRange(const apply::RangeView& range,
                                             const ReadAttempt& attempt) const {
  mvcc::RangeOptions options = apply::ToRangeOptions(range);
  options.limits.bytes_max = attempt.bytes_max;
  options.gives_up_early = !attempt.is_last;
  // The header comes first and needs the revision that is read; on the strand it cannot change,
  // elsewhere it seldom does between two lines. Then a held transaction fixes it.
  for (std::optional<mvcc::ReadTxn> held;; held = parts_.store->NewHeldReadTxn()) {
    const int64_t revision = held ? held->revision() : parts_.store->revision();
    base::Reply reply;
    reply.Reserve(0, kShortReplyBytes);
    apply::AppendHeader(identity_, revision, attempt.raft_term, &reply.text());
    auto result = held ? held->Within(attempt.memory).Range(options, &reply)
                       : parts_.store->Range(options, &reply, attempt.memory);
    const bool was_replaced =  // by an image
        held && options.revision <= 0 && base::IsApiError(result.status(), ErrorId::kCompacted);
    if (was_replaced) continue;
    if (!result.ok()) return result.status();
    if (result->revision != revision) continue;
    apply::AppendRangeBody({}, *result, &reply);
    return reply;
  }
}

void Reads::DoRange(const apply::RangeView& range, Done done) {
  if (range.cancelled != nullptr && *range.cancelled) {
    return done(absl::CancelledError("context canceled"), {});
  }
  parts_.metrics->ranges.Add();
  const bool is_get = range.range_end.empty();
  base::Executor* const reader = parts_.process->reader;
  if (!is_get && reader != nullptr &&
      SeemsLong(range, parts_.options->short_range_keys_max, parts_.store->NewReadTxn())) {
    return PostRange({reader}, range, std::move(done));
  }
  absl::StatusOr<base::Reply> reply;
  const auto elsewhere = TryOnStrand(
      reader, is_get ? parts_.gate->limits().reply_bytes_max : parts_.gate->Room(),
      [&](const ReadAttempt& attempt) { return ReadRange(range, attempt); }, &reply);
  if (!elsewhere) return Answer(std::move(reply), std::move(done));
  PostRange(*elsewhere, range, std::move(done));
}

void Reads::PostRange(const Elsewhere& where, const apply::RangeView& range, Done done) {
  GatedRead gated;
  gated.read = [this, range](const ReadAttempt& attempt) {
    const absl::Duration begin = parts_.process->clock->Monotonic();
    auto reply = ReadRange(range, attempt);
    const absl::Duration took = parts_.process->clock->Monotonic() - begin;
    if (took > parts_.options->warning_apply_duration) LogSlowRange(range, took);
    return reply;
  };
  gated.done = AnswerWith(std::move(done));
  const auto guess = [&] {
    const uint64_t request_bytes_max = parts_.options->request_bytes_max;
    return WithMargin(range.range_end.empty()
                          ? StoredBytesOfKey(*parts_.store, request_bytes_max)
                          : ExpectedBytes(range, *parts_.store, request_bytes_max));
  };
  Post(where, guess, std::move(gated));
}

void Reads::ReadPage(mvcc::RangeOptions options, uint64_t bytes_expected, PageDone done) {
  const ReadGate::Limits limits = parts_.gate->limits();
  const uint64_t share = std::min(limits.bytes_max, limits.reply_bytes_max);
  options.page_bytes = std::max<uint64_t>(1, std::min(share / kPagePart, options.page_bytes));
  auto result = std::make_shared<mvcc::RangeResult>();
  auto read = [this, options, result](const ReadAttempt& attempt) -> absl::StatusOr<base::Reply> {
    mvcc::RangeOptions bounded = options;
    bounded.limits.bytes_max = attempt.bytes_max;
    bounded.gives_up_early = !attempt.is_last;
    base::Reply kvs;
    ETCDD_ASSIGN_OR_RETURN(*result, parts_.store->Range(bounded, &kvs, attempt.memory));
    return kvs;
  };
  auto finish = [result, done = std::move(done)](absl::StatusOr<base::Reply> kvs) mutable {
    if (!kvs.ok()) return done(kvs.status(), {});
    done(std::move(*result), *std::move(kvs));
  };
  absl::StatusOr<base::Reply> kvs;
  auto elsewhere = TryOnStrand(parts_.process->reader, parts_.gate->Room(), read, &kvs);
  if (!elsewhere) return finish(std::move(kvs));
  // A page ends behind its bytes, with one more value.
  const uint64_t page_max = 2 * options.page_bytes;
  if (elsewhere->bytes == 0) elsewhere->bytes = std::min(WithMargin(bytes_expected), page_max);
  GatedRead gated;
  gated.read = std::move(read);
  gated.done = std::move(finish);
  Post(
      *elsewhere, [page_max] { return page_max; }, std::move(gated));
}

void Reads::ReadOnlyTxn(const TxnToRead& txn, Done done) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped), {});
  if (txn.serializable) return DoReadOnlyTxn(txn, std::move(done));
  parts_.linearizable->Read([this, txn, done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status), {});
    DoReadOnlyTxn(txn, std::move(done));
  });
}

absl::StatusOr<base::Reply> Reads::RunReadOnlyTxn(const TxnToRead& wanted,
                                                  const ReadAttempt& attempt) const {
  for (bool is_held = false;; is_held = true) {
    const mvcc::ReadTxn txn =
        (is_held ? parts_.store->NewHeldReadTxn() : parts_.store->NewReadTxn())
            .Within(attempt.memory);
    base::Reply body;
    apply::TxnCounts counts;
    const absl::Status status = apply::RunReadOnlyTxn(
        *wanted.request, txn, {.bytes_max = attempt.bytes_max, .cancelled = wanted.cancelled},
        &body, &counts);
    // Off the strand a compaction may overtake the pinned revision: hold a newer one.
    if (base::IsApiError(status, ErrorId::kCompacted) &&
        parts_.store->compact_revision() > txn.compact_revision()) {
      continue;
    }
    if (!status.ok()) return status;
    base::Reply reply;
    reply.Reserve(body.records().size(), body.text().size() + kHeaderBytesMax);
    apply::AppendHeader(identity_, txn.revision(), attempt.raft_term, &reply.text());
    reply.Append(std::move(body));
    if (reply.size() <= attempt.bytes_max) parts_.metrics->ranges.Add(counts.ranges);
    return reply;
  }
}

void Reads::DoReadOnlyTxn(const TxnToRead& txn, Done done) {
  if (txn.cancelled != nullptr && *txn.cancelled) {
    return done(absl::CancelledError("context canceled"), {});
  }
  base::Executor* const reader = parts_.process->txn_reader;
  const auto read = [this, txn](const ReadAttempt& attempt) {
    return RunReadOnlyTxn(txn, attempt);
  };
  std::optional<Elsewhere> elsewhere = Elsewhere{reader};
  if (reader == nullptr || !apply::HasLongPart(*txn.request, parts_.options->short_range_keys_max,
                                               parts_.store->NewReadTxn())) {
    absl::StatusOr<base::Reply> reply;
    elsewhere = TryOnStrand(reader, parts_.gate->Room(), read, &reply);
    if (!elsewhere) return Answer(std::move(reply), std::move(done));
  }
  GatedRead gated;
  gated.read = read;
  gated.done = AnswerWith(std::move(done));
  const auto guess = [&] {
    return WithMargin(
        ExpectedBytes(*txn.request, *parts_.store, parts_.options->request_bytes_max));
  };
  Post(*elsewhere, guess, std::move(gated));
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

}  // namespace etcdd::server
