#pragma once

// A bounded piece of history with the events that watches wait for. Reading it blocks on the disk,
// so it happens on a worker strand; see catch_up.h.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "absl/status/status.h"
#include "mvcc/event.h"
#include "mvcc/revision.h"
#include "mvcc/watch/event_matcher.h"
#include "mvcc/watch/history_reader.h"
#include "mvcc/watch/revision_map.h"
#include "mvcc/watch/watcher_group.h"
#include "server/base/reply.h"

namespace etcdd::mvcc {

// The events that one watcher needs from the history.
struct HistoryQuery {
  KeyRange range;
  EventFilter filter;
  int64_t from = 0;
};

struct HistoryRequest {
  Revision from;
  int64_t to = 0;  // inclusive
  // The chunk ends between two revisions once it has scanned `revisions_max` revisions with
  // changes, or has scanned or holds `bytes_max` bytes, previous key-value pairs included.
  size_t revisions_max = 0;
  size_t bytes_max = 0;
  // It ends inside the revision of `from` once it holds this many bytes of that revision. A later
  // revision that is too long is left to the next chunk.
  size_t first_revision_bytes_max = 0;
  std::vector<HistoryQuery> queries;
  // Applies to a single query whose watchers take whole revisions. A chunk with this many bytes of
  // one revision has no events: it is either encoded, or cut and unusable. If this is set,
  // `first_revision_bytes_max` counts the bytes of the response.
  size_t encoded_bytes_min = SIZE_MAX;
  // A revision with more records is long. The chunk ends before it, unless it is that of `from`.
  size_t long_revision_events = SIZE_MAX;
  // The revision of `from` is known to be long. The chunk has that revision only, and reads the
  // parts that `map` names. The read makes the map if it is null.
  bool from_is_long = false;
  std::shared_ptr<const RevisionMap> map = nullptr;
};

struct HistoryChunk {
  // kCompacted when request.from is; then the rest is empty.
  absl::Status status;
  // Revisions with wanted events, in order; previous pairs are filled in where wanted.
  std::vector<RevisionEvents> revisions;
  // Everything in [request.from, next) is covered.
  Revision next;
  // It ends inside its only revision, before a wanted event.
  bool cut() const { return next.sub > 0; }
  // If cut: for each query, how many of the chunk's bytes it matches.
  std::vector<size_t> query_bytes;

  struct Encoded {
    int64_t revision = 0;
    EventsSize size;
    base::Reply body;
  };
  // In place of `revisions`.
  std::optional<Encoded> encoded = std::nullopt;

  // The long revision that it has met, or 0, and the map if the read has used one.
  int64_t long_revision = 0;
  std::shared_ptr<const RevisionMap> map = nullptr;
};

HistoryChunk ReadHistory(const HistoryReader& history, const HistoryRequest& request);

}  // namespace etcdd::mvcc
