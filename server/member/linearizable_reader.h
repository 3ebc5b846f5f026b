#pragma once

// Many reads, one ReadIndex (CONS-004). Reads that arrive while a round is under way wait for the
// next one: a round's index was fixed before they came. An unanswered round is asked again,
// after a while and of each new leader, and the first answer to any of its questions confirms it.
//
// Confined to the loop.

#include <cstdint>
#include <deque>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "raft/types.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/config/timeouts.h"
#include "server/consensus/progress_observer.h"

namespace etcdd::server {

struct ServerMetrics;

// Reads waiting at one time; more are refused with `too many requests`.
inline constexpr size_t kWaitingReadsMax = 1 << 20;
inline constexpr size_t kForeseenReadsMax = 32;

class LinearizableReader {
 public:
  // OK once this member has applied everything that was committed when the read was asked for.
  using Ready = absl::AnyInvocable<void(absl::Status)>;
  using AskReadIndex = absl::AnyInvocable<void(base::Bytes context)>;

  // `metrics` must outlive the reader. `first_round_id` differs from all ids that an earlier life
  // of this member may have used: a late answer to one of them must not confirm a read of this one.
  LinearizableReader(uint64_t first_round_id, base::Strand* strand, const base::Clock* clock,
                     Timeouts timeouts, ServerMetrics* metrics, AskReadIndex ask);
  ~LinearizableReader();

  // `key`: what is to be read, if it is one key; valid until `ready` runs.
  void Read(Ready ready, std::string_view key = {});
  // As Read, without the wait for apply: OK once a quorum has confirmed the leader.
  void ConfirmLeader(Ready ready);
  // Hears the keys of reads that are about to be answered, at most kForeseenReadsMax at a time.
  using Foresee = absl::AnyInvocable<void(absl::Span<const std::string_view> keys)>;
  void SetForesee(Foresee foresee) { foresee_ = std::move(foresee); }
  // Null: none. It outlives the reader, and also hears from here what is applied.
  void SetObserver(consensus::ProgressObserver* observer) { observer_ = observer; }

  // OK once everything up to `index` is applied, whoever leads; kTimeout after `timeout`.
  void WhenApplied(uint64_t index, absl::Duration timeout, Ready ready);

  void OnReadStates(absl::Span<const raft::ReadState> states);
  // Everything up to `index` has been applied and is visible.
  void OnApplied(uint64_t index);
  // A question that went to the previous leader, or to none, may never be answered.
  void OnNewLeader();
  // Fails reads whose time is up and repeats an unanswered round. Called now and then.
  void OnTick();
  // Fails all that wait for apply with kTimeout.
  void TimeOutUnapplied();
  // Fails all waiting reads, and those still to come. Requires: `status` is an error.
  void Stop(const absl::Status& status);

  // `applied`: the index that the member has applied.
  void CheckInvariants(uint64_t applied) const;

 private:
  struct Waiting {
    Ready ready;
    absl::Duration deadline;
    std::string_view key;
    bool needs_apply = true;
  };
  struct Confirmed {
    uint64_t index;
    std::vector<Waiting> reads;
  };

  void Enqueue(Waiting waiting);
  void ScheduleRound();
  void StartRound();
  void Ask();
  // These wait for `index` to be applied.
  void Confirm(uint64_t index, std::vector<Waiting> reads);
  void Finish(std::vector<Waiting> reads, const absl::Status& status);
  void ForeseeKeys(absl::Span<Waiting> reads);
  // Moves those whose time is up to the end of `late`.
  static void TakeExpired(std::vector<Waiting>* reads, absl::Duration now,
                          std::vector<Waiting>* late);
  // True: there were any.
  bool FailExpired(std::vector<Waiting>* reads, absl::Duration now);

  base::Strand* const strand_;
  const base::Clock* const clock_;
  const absl::Duration timeout_;
  const absl::Duration retry_after_;
  ServerMetrics* const metrics_;
  AskReadIndex ask_;
  Foresee foresee_;  // null: nobody wants to know
  consensus::ProgressObserver* observer_ = nullptr;

  std::vector<Waiting> next_;       // join the round after the current one
  std::vector<Waiting> round_;      // wait for the current round's answer
  std::deque<Confirmed> confirmed_; // wait for apply, by index
  // The contexts of the current round's questions: all from the first to the last.
  uint64_t first_id_ = 0;
  uint64_t last_id_ = 0;
  absl::Duration asked_at_;
  uint64_t applied_ = 0;
  bool round_scheduled_ = false;
  absl::Status stopped_;  // not OK: why reads are no longer answered
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
