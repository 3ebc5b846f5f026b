#include "server/member/gated_read.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "mvcc/store/too_long.h"

namespace etcdd::server {
namespace {

// A reply's header, and what follows its pairs.
constexpr uint64_t kFrameBytes = 256;

// One attempt, on its way to a thread and back. What it holds belongs to the strand's thread.
struct Attempt {
  GatedRead read;
  ReadGate::Pass pass;
  ReadAttempt terms;
  base::Lifetime::Token gate_alive;
  absl::StatusOr<base::Reply> reply = base::Reply();
};

void Read(Attempt& attempt) {
  attempt.reply = attempt.read.read(attempt.terms);
  if (attempt.read.checks_length && attempt.reply.ok() &&
      attempt.reply->size() > attempt.terms.bytes_max) {
    attempt.reply = mvcc::TooLong(attempt.reply->size());
  }
  attempt.read.running->Add(-1);
}

void Finish(std::unique_ptr<Attempt> attempt) {
  GatedRead read = std::move(attempt->read);
  if (!attempt->gate_alive) return read.done(std::move(attempt->reply));
  ReadGate* const gate = read.gate;
  const base::Lifetime::Token gate_alive = attempt->gate_alive;
  const uint64_t bytes =
      attempt->reply.ok() ? 0 : BytesToAskFor(attempt->reply, attempt->terms.bytes_max);
  if (bytes > 0 && !attempt->terms.is_last) {
    attempt.reset();
    return StartRead(std::move(read), bytes, ReadGate::Length::kKnown);
  }
  if (bytes > 0) attempt->reply = gate->TooLong(mvcc::BytesNeeded(attempt->reply.status()));
  read.read = nullptr;  // it may hold up compactions
  // The pass ends after that, when the reply counts as unread.
  read.done(std::move(attempt->reply));
  attempt.reset();
  if (gate_alive) gate->LetIn();
}

void Begin(GatedRead read, ReadGate::Pass pass) {
  const uint64_t most = read.gate->limits().reply_bytes_max;
  const ReadAttempt terms = {std::min(pass.bytes(), most), pass.bytes() >= most,
                             read.applied_term != nullptr ? *read.applied_term : 0};
  read.running->Add(1);
  base::Executor* const readers = read.readers;
  base::Lifetime::Token gate_alive = read.gate->alive();
  auto attempt = std::make_unique<Attempt>(
      Attempt{std::move(read), std::move(pass), terms, std::move(gate_alive)});
  if (readers == nullptr) {
    Read(*attempt);
    return Finish(std::move(attempt));
  }
  readers->Post([attempt = std::move(attempt)]() mutable {
    Read(*attempt);
    base::Strand* const strand = attempt->read.strand;
    strand->Post([attempt = std::move(attempt)]() mutable { Finish(std::move(attempt)); });
  });
}

}  // namespace

uint64_t BytesToAskFor(const absl::StatusOr<base::Reply>& reply, uint64_t bytes_max) {
  if (reply.ok() ? reply->size() <= bytes_max : !absl::IsResourceExhausted(reply.status())) {
    return 0;
  }
  const uint64_t needed = reply.ok() ? reply->size() : mvcc::BytesNeeded(reply.status());
  // A pass at least doubles, so that all attempts together read little more than the last one.
  return std::max(needed + needed / 4, 2 * std::min(bytes_max, UINT64_MAX / 4)) + kFrameBytes;
}

void StartRead(GatedRead read, uint64_t bytes, ReadGate::Length length) {
  ReadGate* const gate = read.gate;
  // An estimate is no reason to refuse: a reply that is too long ends when it has become so.
  gate->Ask(
      std::min(bytes, gate->limits().reply_bytes_max),
      [read = std::move(read)](absl::StatusOr<ReadGate::Pass> pass) mutable {
        if (!pass.ok()) return read.done(pass.status());
        Begin(std::move(read), *std::move(pass));
      },
      length);
}

}  // namespace etcdd::server
