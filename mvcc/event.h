#pragma once

// What one transaction changed, as the store tells it to the watch hub. The bytes are the ones the
// store keeps: sharing them costs a reference, never a copy.

#include <cstdint>
#include <string_view>
#include <vector>

#include "mvcc/revision.h"
#include "mvcc/usage.h"
#include "server/base/bytes.h"

namespace etcdd::mvcc {

struct Event {
  bool is_delete = false;
  // Encoded mvccpb.KeyValue. Of a deletion only key and mod_revision (WATCH-025).
  base::Bytes kv;
  // The key's pair as of the revision before this transaction, encoded; empty when the event is a
  // creation, or when the pair is not in memory (then prev_revision.main > 0 and the record is to
  // be read from the backend's key bucket).
  base::Bytes prev_kv;
  Revision prev_revision;  // of the previous live pair; main == 0: there was none
  std::string_view key;    // points into kv
};

// All events of one main revision in sub order.
struct RevisionEvents {
  int64_t revision = 0;
  std::vector<Event> events;
  // Not empty: the revision has a deletion that is swept, and only history has its events. Their
  // keys lie within these spans.
  std::vector<KeySpan> unlisted = {};
};

// Hears of every transaction with changes, in revision order, on the loop, after the
// changes have become visible in the store.
class EventObserver {
 public:
  virtual ~EventObserver() = default;
  virtual void OnRevision(RevisionEvents events) = 0;
  // Asked at the beginning of a batch. False: no watch is there for its events, so none are made,
  // and OnSilentRevisions comes in place of OnRevision.
  virtual bool WantsEvents() const { return true; }
  // The batch has brought the revisions up to this one.
  virtual void OnSilentRevisions(int64_t /*last*/) {}
  // Until the next call, history can be read up to this revision only. INT64_MAX: all of it.
  virtual void OnHistoryEnd(int64_t /*last*/) {}
  // The batch has raised the compact revision from `previous`. Comes after the batch's revisions,
  // and before any history from `previous` on is removed.
  virtual void OnCompaction(int64_t /*previous*/) {}
};

}  // namespace etcdd::mvcc
