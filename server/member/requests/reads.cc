#include "server/member/requests/reads.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/apply/read_costs.h"
#include "server/apply/txn.h"
#include "server/apply/wire.h"
#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/threads/arenas.h"

namespace etcdd::server {

using base::ApiError;
using base::ErrorId;

namespace {

using Lack = mvcc::ReadBudget::Lack;

// Of a reply.
constexpr size_t kHeaderBytesMax = 48;
// A reply with one short pair needs one allocation.
constexpr size_t kShortReplyBytes = 511;

// A reply's header, and what follows its pairs.
constexpr uint64_t kFrameBytes = 256;

// An estimate that is a little too low would have the pairs read twice.
uint64_t WithMargin(uint64_t bytes) { return bytes + bytes / 4; }

void Answer(absl::StatusOr<base::Reply> reply, Done done) {
  if (!reply.ok()) return done(reply.status(), {});
  done(absl::OkStatus(), *std::move(reply));
}

// A page ends at this part of what replies may take, at the latest.
constexpr uint64_t kPagePart = 4;
// A read is large if it may take more than this part.
constexpr uint64_t kLargePart = 16;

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
    strand_time_left_ = mvcc::ReadBudget::kTurnNanoseconds;
  }));
}

mvcc::ReadBudget::Limits Reads::LimitsOf(uint64_t bytes, const std::atomic<bool>* cancelled) const {
  return {.bytes = bytes, .may_grow = bytes < reply_bytes_max(), .cancelled = cancelled};
}

template <typename Request>
uint64_t Reads::GuessBytes(const Request& request) const {
  const auto likely = apply::ReplyBytes::Likely(*parts_.store, parts_.options->request_bytes_max);
  return std::max({likely.Of(request), kSmallReadBytes, parts_.admission->Spare()});
}

template <typename Read, typename FirstPass>
void Reads::Run(const Plan& plan, const Read& read, const FirstPass& first_pass, Done done) {
  base::Executor* readers = plan.readers;
  const auto job = [&] {
    return Job{read,
               readers,
               plan.client.cancelled,
               std::move(done),
               base::MemoryOwner::Share(plan.client.owner),
               plan.client.bytes_max};
  };
  if (!plan.is_long) {
    mvcc::ReadBudget::Limits limits = LimitsOf(plan.bytes_on_loop, plan.client.cancelled);
    limits.nanoseconds = strand_time_left_;
    mvcc::ReadBudget budget(limits);
    absl::StatusOr<base::Reply> reply = read(&budget, *parts_.applied_term);
    SpendStrandTime(budget.spent());
    if (budget.lack() == Lack::kNothing) return Answer(std::move(reply), std::move(done));
    if (budget.lack() != Lack::kTime) readers = parts_.process->cold_reader;
    if (budget.lack() == Lack::kBytes) return AwaitMore(job(), budget);
  }
  Await(job(), first_pass(), plan.length);
}

void Reads::Await(Job job, uint64_t bytes, ReadAdmission::Length length) {
  base::MemoryOwner* const owner = job.owner.get();
  // An estimate is no reason to refuse: a reply that is too long ends when it has become so.
  bytes = std::min({bytes, reply_bytes_max(), job.bytes_max});
  auto turn = [this, job = std::move(job)](absl::StatusOr<ReadAdmission::Permit> permit) mutable {
    if (!permit.ok()) return job.done(permit.status(), {});
    PostToReader(std::move(job), *std::move(permit));
  };
  parts_.admission->Ask(owner, bytes, std::move(turn), length);
}

void Reads::PostToReader(Job job, ReadAdmission::Permit permit) {
  const auto bytes = std::min(static_cast<uint64_t>(permit.reserved.bytes()), reply_bytes_max());
  // The reader borrows the job: what it holds belongs to the loop.
  auto owned = std::make_unique<Job>(std::move(job));
  Job* const lent = owned.get();
  base::Gauge* const running = &parts_.metrics->long_reads;
  running->Add(1);
  auto read = [lent, running, limits = LimitsOf(bytes, lent->cancelled),
               is_large = bytes > reply_bytes_max() / kLargePart,
               raft_term = *parts_.applied_term] {
    mvcc::ReadBudget budget(limits);
    absl::StatusOr<base::Reply> reply = lent->read(&budget, raft_term);
    // The next attempt may run on another thread, which cannot reuse what this one has freed.
    if (is_large && budget.lack() == Lack::kBytes) base::ReturnFreedMemory();
    running->Add(-1);
    return std::pair(std::move(reply), budget);
  };
  auto finish = [this, alive = lifetime_.token(), owned = std::move(owned),
                 permit = std::move(permit)](auto outcome) mutable {
    auto& [reply, budget] = outcome;
    if (alive && budget.lack() == Lack::kBytes) {
      permit.reserved.Set(0);
      AwaitMore(std::move(*owned), budget);
    } else {
      owned->read = nullptr;  // it may hold up compactions
      Answer(std::move(reply), std::move(owned->done));
      permit.reserved.Set(0);  // once the reply counts as unread
    }
    if (alive) parts_.admission->LetIn();
  };
  base::Offload(lent->readers, std::move(read), parts_.process->strand, std::move(finish));
}

bool Reads::MakeRoom(const base::MemoryOwner* owner, const mvcc::ReadBudget& outgrown) {
  const uint64_t bytes = outgrown.bytes_needed() + kFrameBytes;
  if (owner == nullptr || bytes > parts_.admission->budget().reply_bytes_max) return false;
  while (bytes > reply_bytes_max()) {
    if (!parts_.process->clients->DisconnectLarger(owner, bytes)) return false;
  }
  return reply_bytes_max() > outgrown.limits().bytes;
}

void Reads::AwaitMore(Job job, const mvcc::ReadBudget& outgrown) {
  const bool is_at_own_max = outgrown.limits().bytes >= job.bytes_max;
  if (!outgrown.limits().may_grow || is_at_own_max) {
    // Posted, because it may close connections.
    auto give_up = [this, alive = lifetime_.token(), job = std::move(job), outgrown,
                    is_at_own_max]() mutable {
      if (!alive) return job.done(ApiError(ErrorId::kStopped), {});
      if (!is_at_own_max && MakeRoom(job.owner.get(), outgrown)) {
        return Await(std::move(job), reply_bytes_max(), ReadAdmission::Length::kKnown);
      }
      job.read = nullptr;
      job.done(parts_.admission->TooLong(outgrown.bytes_needed()), {});
    };
    return parts_.process->strand->Post(std::move(give_up));
  }
  // A permit at least doubles, so that all attempts together read little more than the last one.
  const uint64_t bytes = std::max(WithMargin(outgrown.bytes_needed()), 2 * outgrown.limits().bytes);
  Await(std::move(job), bytes + kFrameBytes, ReadAdmission::Length::kKnown);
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

absl::StatusOr<base::Reply> Reads::ReadRange(const mvcc::RangeOptions& options,
                                             mvcc::ReadBudget* budget, uint64_t raft_term) const {
  // The header comes first and needs the revision that is read; on the strand it cannot change,
  // elsewhere it seldom does between two lines. Then a held transaction fixes it.
  for (std::optional<mvcc::ReadTxn> held;; held = parts_.store->NewHeldReadTxn()) {
    const int64_t revision = held ? held->revision() : parts_.store->revision();
    base::Reply reply;
    reply.Reserve(0, kShortReplyBytes);
    apply::AppendHeader(identity_, revision, raft_term, &reply.text());
    auto result = held ? held->Within(budget).Range(options, &reply)
                       : parts_.store->Range(options, &reply, budget);
    const bool was_replaced =  // by an image
        held && options.revision <= 0 && base::IsApiError(result.status(), ErrorId::kCompacted);
    if (was_replaced) continue;
    if (!result.ok()) return result.status();
    if (result->revision != revision) {
      *budget = mvcc::ReadBudget(budget->limits());
      continue;
    }
    apply::AppendRangeBody({}, *result, &reply);
    return reply;
  }
}

void Reads::DoRange(const apply::RangeView& range, Done done) {
  if (range.cancelled != nullptr && *range.cancelled) {
    return done(absl::CancelledError("context canceled"), {});
  }
  parts_.metrics->ranges.Add();
  const mvcc::RangeOptions options = apply::ToRangeOptions(range);
  Plan plan{parts_.process->reader, false, reply_bytes_max(), {range.cancelled, range.owner}};
  if (!range.range_end.empty()) {
    plan.is_long = apply::IsLongRead(options, parts_.options->short_range_keys_max,
                                     parts_.store->NewReadTxn());
    plan.bytes_on_loop = parts_.admission->Room(range.owner);
  }
  const auto read = [this, options](mvcc::ReadBudget* budget, uint64_t raft_term) {
    if (!budget->may_wait()) return ReadRange(options, budget, raft_term);
    const absl::Duration begin = parts_.process->clock->Monotonic();
    auto reply = ReadRange(options, budget, raft_term);
    const absl::Duration took = parts_.process->clock->Monotonic() - begin;
    if (took > parts_.options->warning_apply_duration) LogSlowRange(options, took);
    return reply;
  };
  Run(
      plan, read, [&] { return GuessBytes(options); }, std::move(done));
}

void Reads::ReadPage(mvcc::RangeOptions options, Client client, uint64_t bytes_expected,
                     PageDone done) {
  const uint64_t share = std::min(parts_.admission->running_bytes_max(), reply_bytes_max());
  options.page_bytes = std::max<uint64_t>(1, std::min(share / kPagePart, options.page_bytes));
  const auto result = std::make_shared<mvcc::RangeResult>();
  const auto read = [this, options, result](mvcc::ReadBudget* budget,
                                            uint64_t /*raft_term*/) -> absl::StatusOr<base::Reply> {
    base::Reply kvs;
    ETCDD_ASSIGN_OR_RETURN(*result, parts_.store->Range(options, &kvs, budget));
    return kvs;
  };
  Plan plan{parts_.process->reader, false, parts_.admission->Room(client.owner), client};
  uint64_t bytes = 2 * options.page_bytes;  // a page ends behind its bytes, with one more value
  if (bytes_expected > 0) {
    plan.length = ReadAdmission::Length::kKnown;
    bytes = std::min(bytes, WithMargin(bytes_expected));
  }
  Run(
      plan, read, [bytes] { return bytes; },
      [result, done = std::move(done)](const absl::Status& status, base::Reply kvs) mutable {
        if (!status.ok()) return done(status, {});
        done(std::move(*result), std::move(kvs));
      });
}

void Reads::ReadLateReply(Attempt attempt, Client client, Done done) {
  auto read = [attempt = std::move(attempt)](mvcc::ReadBudget* budget, uint64_t) mutable {
    return attempt(budget);
  };
  Await({std::move(read), parts_.process->txn_reader, client.cancelled, std::move(done),
         base::MemoryOwner::Share(client.owner)},
        parts_.admission->running_bytes_max() / 4, ReadAdmission::Length::kGuessed);
}

void Reads::ReadOnlyTxn(const TxnToRead& txn, Done done) {
  if (parts_.member->stopped()) return done(ApiError(ErrorId::kStopped), {});
  if (txn.serializable) return DoReadOnlyTxn(txn, std::move(done));
  parts_.linearizable->Read([this, txn, done = std::move(done)](absl::Status status) mutable {
    if (!status.ok()) return done(std::move(status), {});
    DoReadOnlyTxn(txn, std::move(done));
  });
}

absl::StatusOr<base::Reply> Reads::ReadTxn(const etcdserverpb::TxnRequest& request,
                                           mvcc::ReadBudget* budget, uint64_t raft_term) const {
  for (bool is_held = false;; is_held = true) {
    const mvcc::ReadTxn txn =
        (is_held ? parts_.store->NewHeldReadTxn() : parts_.store->NewReadTxn()).Within(budget);
    base::Reply body;
    apply::TxnCounts counts;
    const absl::Status status = apply::RunReadOnlyTxn(request, txn, &body, &counts);
    // Off the strand a compaction may overtake the pinned revision: hold a newer one.
    if (base::IsApiError(status, ErrorId::kCompacted) &&
        parts_.store->compact_revision() > txn.compact_revision()) {
      *budget = mvcc::ReadBudget(budget->limits());
      continue;
    }
    if (!status.ok()) return status;
    base::Reply reply;
    reply.Reserve(body.records().size(), body.text().size() + kHeaderBytesMax);
    apply::AppendHeader(identity_, txn.revision(), raft_term, &reply.text());
    reply.Append(std::move(body));
    // What is around the pairs counts too: a Txn may have many responses.
    const uint64_t pair_bytes = budget->limits().bytes - budget->bytes_left();
    ETCDD_RETURN_IF_ERROR(budget->Take(reply.size() - pair_bytes));
    parts_.metrics->ranges.Add(counts.ranges);
    return reply;
  }
}

void Reads::DoReadOnlyTxn(const TxnToRead& txn, Done done) {
  if (txn.cancelled != nullptr && *txn.cancelled) {
    return done(absl::CancelledError("context canceled"), {});
  }
  const etcdserverpb::TxnRequest* const request = txn.request;
  const bool is_long =
      apply::IsLongRead(*request, parts_.options->short_range_keys_max, parts_.store->NewReadTxn());
  const auto read = [this, request](mvcc::ReadBudget* budget, uint64_t raft_term) {
    return ReadTxn(*request, budget, raft_term);
  };
  Run(
      {parts_.process->txn_reader,
       is_long,
       std::min(parts_.admission->Room(txn.owner), txn.bytes_max),
       {txn.cancelled, txn.owner, txn.bytes_max}},
      read, [&] { return GuessBytes(*request); }, std::move(done));
}

void Reads::LogSlowRange(const mvcc::RangeOptions& range, absl::Duration took) const {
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
