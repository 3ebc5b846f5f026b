#pragma once

// Decides how many bytes of its clients' writes a member has in flight: proposed and not applied.
// Nobody can pass those, so the window holds only what keeps the disks and the network busy.
//
// It works like delay-based congestion control (ADR 0034). The base latency is that of a write with
// little else in flight. The window shrinks while writes take much longer, and grows otherwise.
// It limits nothing while a single client writes.
//
// Confined to the loop.

#include <cstdint>
#include <deque>
#include <optional>

#include "absl/container/flat_hash_map.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/consensus/proposal_queue.h"
#include "server/consensus/writer_id.h"

namespace etcdd::consensus {

class WriteWindow {
 public:
  // Both pointers outlive the window. Requires: bytes_min > 0.
  WriteWindow(const base::Clock* clock, const ProposalQueue::Owner* owner, uint64_t bytes_min)
      : clock_(clock), owner_(owner), bytes_min_(bytes_min), bytes_(bytes_min) {}

  // Call it for each new write, before any of the following.
  void OnArrival(WriterId writer, uint64_t bytes);
  // Whether the next write may go, whatever its size.
  bool is_open() const { return !is_shared_ || in_flight_ < (is_probing() ? bytes_min_ : bytes_); }
  void Add(uint64_t id, uint64_t bytes);
  // Each client may send a few bytes in each round trip beside the window, so that a quiet one
  // waits for nobody. False: these do not fit.
  bool TakeAllowance(uint64_t client, uint64_t bytes);
  // The writes since the last call enter raft together.
  void EndBatch() { batch_is_open_ = false; }

  // `others_bytes` of the applied writes came through other members.
  void OnApplied(uint64_t others_bytes);
  void OnTick();
  // Whether the writes go through another member, the leader.
  void set_forwards(bool forwards) { forwards_ = forwards; }

 private:
  struct Batch {
    uint64_t last_id = 0;
    uint64_t bytes = 0;
    absl::Duration sent_at;
  };
  // A round ends with the first batch that was sent after its start.
  struct Round {
    absl::Duration began_at = -absl::InfiniteDuration();
    uint64_t own_bytes = 0;
    uint64_t others_bytes = 0;
    double byte_seconds = 0;  // the sum of each own byte's latency
    uint64_t in_flight_max = 0;
  };
  struct BaseSample {
    absl::Duration latency;
    uint64_t bytes = 0;
  };

  bool is_probing() const { return rounds_until_probe_ == 0; }
  void NoteOverlap() { is_shared_ = has_overlap_ = true; }
  void FinishOldest(absl::Duration now);
  void EndRound(absl::Duration now);
  void AddBaseSample(BaseSample sample);
  absl::Duration AllowedDelay(const BaseSample& base) const;
  BaseSample Base() const;

  const base::Clock* const clock_;
  const ProposalQueue::Owner* const owner_;
  const uint64_t bytes_min_;

  bool forwards_ = false;
  uint64_t bytes_;  // at least bytes_min_
  std::deque<Batch> batches_;
  bool batch_is_open_ = false;  // the last one
  uint64_t in_flight_ = 0;      // the bytes of batches_
  Round round_;
  absl::flat_hash_map<uint64_t, uint64_t> allowance_used_;  // in this round, by client

  std::deque<BaseSample> base_samples_;
  std::optional<absl::Duration> small_latency_min_;  // the lowest, from the first small sample on
  // So many of the oldest batches were in flight beside too much to show the base latency.
  uint64_t crowded_batches_ = 0;
  int rounds_until_probe_ = 0;

  WriterId last_writer_;
  uint64_t last_bytes_ = 0;
  bool has_overlap_ = false;  // of two clients' writes, since the last tick
  bool is_shared_ = false;
  absl::Duration shared_until_;
};

}  // namespace etcdd::consensus
