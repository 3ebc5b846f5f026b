#pragma once

// When the writes and linearizable reads of traced calls passed each step, and so what they waited
// for. While no such call is open, each method of the observer returns after a comparison.
//
// Confined to the loop.

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/consensus/progress_observer.h"

namespace etcdd::tracing {

// Of one proposal or read, in steady time. A step that is missing was not passed.
struct Progress {
  using Timestamp = std::optional<absl::Duration>;

  absl::Duration queued = {};
  Timestamp began = {};  // a read was asked; an entry was appended, or later its sync began
  Timestamp saved = {};
  Timestamp confirmed = {};  // by a majority
  Timestamp applied = {};
  bool is_write = false;
  uint64_t index = 0;  // that it needs applied; 0: not known yet
  uint64_t term = 0;   // of a write's entry
};

struct Wait {
  const char* name = "";  // queue, sync, quorum or apply
  absl::Duration begin;
  absl::Duration end;
  bool finished = true;
};

// One after the other, without gaps. If the request is not applied, the last one lasts until `now`.
std::vector<Wait> WaitsOf(const Progress& progress, absl::Duration now);

class ProgressTracker final : public consensus::ProgressObserver {
 public:
  // The tracker fills in a Progress while its call holds it.
  using Held = std::vector<std::shared_ptr<Progress>>;

  // `clock` must outlive the tracker.
  explicit ProgressTracker(const base::Clock* clock) : clock_(clock) {}

  // Proposals and reads belong to `call` from now on; null: to nobody. Returns the one before.
  Held* Attribute(Held* call);

  void OnProposed(uint64_t id) override;
  void OnAppended(Entries entries) override;
  void OnSaved(Entries entries, absl::Duration took) override;
  void OnCommitted(Entries entries) override;
  void OnApplied(uint64_t index) override;
  void OnReadQueued() override;
  void OnReadsAsked() override;
  void OnReadsConfirmed(uint64_t index) override;

 private:
  using Tracked = std::weak_ptr<Progress>;

  // Null: the request is not traced.
  std::shared_ptr<Progress> Begin();
  template <typename Visit>
  void ForEachWriteIn(Entries entries, Visit visit);

  const base::Clock* const clock_;
  Held* call_ = nullptr;
  uint64_t applied_ = 0;

  std::map<uint64_t, Tracked> proposals_;      // by id, which grows; a lost one is appended again
  std::multimap<uint64_t, Tracked> by_index_;  // writes and reads that wait for apply
  std::vector<Tracked> queued_reads_;
  std::vector<Tracked> asked_reads_;
};

}  // namespace etcdd::tracing
