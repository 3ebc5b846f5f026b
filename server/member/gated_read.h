#pragma once

// A read on a thread that never holds more than its pass of the gate allows. The length of a reply
// is known only when it has been read. So a read that outgrows its pass is dropped, and waits again
// for a larger one.
//
// Confined to the loop but for `read`.

#include <cstdint>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "mvcc/store/memory_reads.h"
#include "server/base/metrics.h"
#include "server/base/reply.h"
#include "server/base/strand.h"
#include "server/member/read_gate.h"

namespace etcdd::server {

// What one attempt at a read goes by.
struct ReadAttempt {
  uint64_t bytes_max = UINT64_MAX;
  bool is_last = true;  // there is no larger pass
  uint64_t raft_term = 0;
  mvcc::MemoryReads* memory = nullptr;  // for the store, if the attempt must not hold up others
};

struct GatedRead {
  // Borrowed.
  ReadGate* gate = nullptr;
  base::Strand* strand = nullptr;
  base::Executor* readers = nullptr;  // null: the strand reads
  base::Gauge* running = nullptr;
  const uint64_t* applied_term = nullptr;  // may be null

  // Runs once for each attempt. It ends with mvcc::TooLong when it needs more.
  absl::AnyInvocable<absl::StatusOr<base::Reply>(const ReadAttempt&)> read;
  // Whether a reply that `read` has made is dropped if it is longer than the pass.
  bool checks_length = true;
  // Runs once, on the strand. ResourceExhausted: no pass is large enough.
  absl::AnyInvocable<void(absl::StatusOr<base::Reply>)> done;
};

void StartRead(GatedRead read, uint64_t bytes, ReadGate::Length length);

// What an attempt with `bytes_max` has shown: 0 if `reply` is the answer, else the bytes for the
// next attempt.
uint64_t BytesToAskFor(const absl::StatusOr<base::Reply>& reply, uint64_t bytes_max);

}  // namespace etcdd::server
