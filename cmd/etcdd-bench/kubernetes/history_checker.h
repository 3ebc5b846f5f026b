#pragma once

// Checks the replies and watch events of one resource against the writes that were sent. The first
// watcher to report a write adds it to the history, if the event matches the request and its reply.
// The other watchers must report the same history. A wrong answer is a DataLoss error. Does no I/O.

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <queue>
#include <span>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "cmd/etcdd-bench/kubernetes/plan.h"
#include "cmd/etcdd-bench/kubernetes/resource.h"

namespace etcdd::bench::kubernetes {

// The state of a slot after a write.
struct Object {
  bool exists() const { return version > 0; }

  int64_t create_revision = 0;
  int64_t mod_revision = 0;
  uint32_t serial = 0;
  uint32_t version = 0;
};

// Whether `message` is a KeyValue that matches this object in every field and byte. Events and
// pages are read in place: parsing would copy every value.
bool IsObject(const Resource& resource, uint32_t slot, const Object& object,
              std::string_view message);

class HistoryChecker {
 public:
  // `store_revision` is the highest revision seen in any answer; all checkers of a store share and
  // raise it. Both arguments must outlive this object.
  HistoryChecker(const Resource* resource, int64_t* store_revision);

  const Resource& resource() const { return *resource_; }

  // Checks the reply to a Txn that created objects before the watches started. Here and below,
  // `repeated` means that the Txn was sent before with an unknown outcome, so its compare may fail
  // on its own write.
  absl::Status OnLoaded(std::span<const Write> writes, bool repeated, std::string_view message);

  // A slot has at most one write in flight.
  bool IsBusy(uint32_t slot) const { return writers_[slot].busy; }
  Write Begin(const PlannedWrite& planned);
  absl::Status OnReply(const Write& write, bool repeated, std::string_view message);
  // `message` is an Event. Returns the planned time of its write.
  absl::StatusOr<uint64_t> OnEvent(size_t watcher, std::string_view message);

  // The newest revision up to which the history is complete, and the slots at that revision.
  int64_t CompleteRevision();
  const std::vector<Object>& objects() const { return objects_; }
  // The revision at which this watcher resumes after its stream has ended.
  int64_t ResumeRevision(size_t watcher);

  // The planned time of the oldest write that lacks its reply or an event; UINT64_MAX if none does.
  uint64_t OldestOpenTime() const;

 private:
  // The state of a slot according to the replies.
  struct Writer {
    int64_t mod_revision = 0;
    uint32_t serial = 0;
    bool busy = false;
  };
  // A write that lacks its reply or its first event.
  struct OpenWrite {
    uint64_t planned_ns = 0;
    int64_t revision_before = 0;  // the store had reached it when the write was sent
    int64_t revision = 0;         // 0: unknown
    bool remove = false;
    bool replied = false;
    bool seen = false;
  };
  struct Change {
    uint32_t slot = 0;
    Object before;
    Object after;
    uint64_t planned_ns = 0;
  };

  // The revision at which the writes took effect; 0 for a deletion that an earlier copy made.
  absl::StatusOr<int64_t> RevisionOf(std::span<const Write> writes, bool repeated,
                                     std::string_view message);
  absl::Status AddToHistory(std::string_view key, int64_t revision);
  absl::Status Wrong(uint32_t slot, int64_t revision, std::string_view what) const;

  const Resource* const resource_;
  int64_t* const store_revision_;
  std::vector<Writer> writers_;                    // by slot
  std::vector<Object> objects_;                    // by slot, at the end of the history
  absl::flat_hash_map<uint64_t, OpenWrite> open_;  // by stamp
  size_t unseen_writes_ = 0;
  // Revisions of acknowledged writes that are not in the history yet, the lowest on top.
  std::priority_queue<int64_t, std::vector<int64_t>, std::greater<>> awaited_;
  std::deque<Change> history_;                 // changes that some watcher has not reported
  std::array<size_t, kApiServers> cursors_{};  // by watcher: its next change in history_
  int64_t complete_revision_ = 0;              // only grows
};

}  // namespace etcdd::bench::kubernetes
