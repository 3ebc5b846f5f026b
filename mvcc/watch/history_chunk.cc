#include "mvcc/watch/history_chunk.h"

#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "mvcc/record.h"
#include "mvcc/watch/event_bodies.h"
#include "mvcc/watch/watch_codec.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

// The length of a previous pair is known only when it is read. So scans and look-ups take turns,
// and a scan finds at most so many events that may prove too many.
constexpr size_t kEventsPerScan = 1024;

size_t HeldBytes(const Event& event, bool with_prev) {
  return sizeof event + event.kv.size() + (with_prev ? event.prev_kv.size() : 0);
}

class ChunkBuilder {
 public:
  ChunkBuilder(const HistoryReader& history, const HistoryRequest& request)
      : history_(history), request_(request) {
    queries_.reserve(request.queries.size());
    for (const HistoryQuery& query : request.queries) {
      queries_.push_back({&query});
      group_.Add(query.range, &queries_.back());
    }
  }

  HistoryChunk Read() {
    if (absl::Status status = Fill(); !status.ok()) {
      return {std::move(status), {}, request_.from, {}};
    }
    if (chunk_.cut()) CountQueries();
    if (chunk_.encoded ||
        (chunk_.revisions.size() == 1 && revision_bytes_ >= request_.encoded_bytes_min)) {
      if (!chunk_.cut()) EncodeHeldEvents();
      chunk_.revisions.clear();
    }
    if (chunk_.cut()) chunk_.encoded.reset();
    // A compaction during the read may have taken some of the previous pairs (WATCH-029).
    if (chunk_.encoded && encodes_prev_ && chunk_.encoded->revision <= history_.CompactRevision()) {
      chunk_ = {};
      return ChunkBuilder(history_, request_).Read();
    }
    return std::move(chunk_);
  }

 private:
  struct QueryState {
    const HistoryQuery* query;
    size_t bytes = 0;
    size_t group_index = 0;
  };
  struct Found {
    Revision revision;
    Event event;
    bool wants_prev = false;
  };

  absl::Status Fill() {
    const int64_t to = request_.from_is_long ? request_.from.main : request_.to;
    chunk_.next = {to + 1, 0};
    scan_from_ = request_.from;
    if (request_.from_is_long) ETCDD_RETURN_IF_ERROR(FindParts());
    while (scan_from_.has_value()) {
      const Revision from = *std::exchange(scan_from_, std::nullopt);
      found_.clear();
      found_bytes_ = 0;
      ETCDD_RETURN_IF_ERROR(history_.Scan(
          from, to, [this](Revision revision, bool is_delete, std::string_view record) {
            return Look(revision, is_delete, record);
          }));
      ETCDD_RETURN_IF_ERROR(broken_);
      // After the scan, so that look-ups do not hold the scan's view.
      for (Found& found : found_) {
        if (EndsBefore(found.revision)) return absl::OkStatus();
        ETCDD_RETURN_IF_ERROR(Keep(&found));
      }
    }
    return absl::OkStatus();
  }

  absl::Status FindParts() {
    chunk_.long_revision = request_.from.main;
    chunk_.map = request_.map;
    if (chunk_.map == nullptr) {
      ETCDD_ASSIGN_OR_RETURN(chunk_.map, RevisionMap::Read(history_, request_.from.main));
    }
    std::vector<const KeyRange*> ranges;
    for (const HistoryQuery& query : request_.queries) {
      if (query.from <= request_.from.main) ranges.push_back(&query.range);
    }
    parts_ = chunk_.map->PartsFor(ranges);
    BeginNextPart();
    return absl::OkStatus();
  }

  void BeginNextPart() {
    scan_from_.reset();
    if (next_part_ == parts_.size()) return;
    scan_from_ = {request_.from.main, parts_[next_part_].begin};
    part_end_ = parts_[next_part_++].end;
  }

  void EndBeforeLongRevision(int64_t revision) {
    chunk_.next = {revision, 0};
    std::erase_if(found_,
                  [revision](const Found& found) { return found.revision.main == revision; });
    if (!Begins({revision, 0})) chunk_.revisions.pop_back();
  }

  template <typename Visit>
  void VisitQueries(int64_t revision, bool is_delete, std::string_view key, Visit visit) {
    group_.VisitWatching(key, [&](QueryState& state) {
      if (state.query->from <= revision && state.query->filter.Wants(is_delete)) visit(state);
    });
  }

  // False ends the scan.
  bool Look(Revision revision, bool is_delete, std::string_view record) {
    if (revision.sub >= part_end_) {
      BeginNextPart();
      return false;
    }
    if (found_.size() == kEventsPerScan || found_bytes_ >= request_.bytes_max) {
      scan_from_ = revision;
      return false;
    }
    if (revision.main != last_revision_) {
      // A revision ends only where the next one begins.
      if (revisions_ == request_.revisions_max || seen_bytes_ >= request_.bytes_max ||
          (revisions_ > 0 && chunk_.long_revision != 0)) {
        chunk_.next = {revision.main, 0};
        return false;
      }
      ++revisions_;
      last_revision_ = revision.main;
    }
    if (static_cast<size_t>(revision.sub) >= request_.long_revision_events) {
      chunk_.long_revision = revision.main;
      if (revision.main != request_.from.main) {
        EndBeforeLongRevision(revision.main);
        return false;
      }
    }
    seen_bytes_ += record.size();
    // An empty record marks a revision bump of a restored backup; it changes no key.
    if (record.empty()) return true;
    const std::optional<RecordFields> fields = DecodeRecord(record);
    if (!fields.has_value()) {
      broken_ = absl::DataLossError(
          absl::StrCat("the record of revision ", revision.main, " is not a key-value pair"));
      return false;
    }
    bool wanted = false;
    bool wants_prev = false;
    VisitQueries(revision.main, is_delete, fields->key, [&](const QueryState& state) {
      wanted = true;
      wants_prev |= state.query->filter.prev_kv;
    });
    if (wanted) Add(revision, is_delete, record, *fields, wants_prev);
    return true;
  }

  void Add(Revision revision, bool is_delete, std::string_view record, const RecordFields& fields,
           bool wants_prev) {
    Event event;
    event.is_delete = is_delete;
    if (is_delete) {
      RecordFields deletion;  // WATCH-025
      deletion.key = fields.key;
      deletion.mod_revision = revision.main;
      event.kv = EncodeRecord(deletion);
    } else {
      event.kv = base::Bytes::Copy(record);
    }
    event.key = RecordKey(event.kv.view());
    found_bytes_ += event.kv.size();
    const bool creation = !is_delete && fields.create_revision == fields.mod_revision;
    found_.push_back({revision, std::move(event), wants_prev && !creation});
  }

  bool encodes() const { return request_.encoded_bytes_min != SIZE_MAX; }

  bool Begins(Revision revision) const {
    return chunk_.revisions.empty() || chunk_.revisions.back().revision != revision.main;
  }

  // Ends the chunk if it has no room for the event at `revision`.
  bool EndsBefore(Revision revision) {
    if (Begins(revision)) {
      if (held_bytes_ < request_.bytes_max) return false;
      chunk_.next = {revision.main, 0};
    } else if (revision.main == request_.from.main) {
      const size_t bytes = encodes() ? response_bytes_ : revision_bytes_;
      if (bytes < request_.first_revision_bytes_max) return false;
      chunk_.next = revision;
    } else {
      if (revision_bytes_ < request_.bytes_max) return false;
      chunk_.revisions.pop_back();
      chunk_.next = {revision.main, 0};
    }
    return true;
  }

  absl::Status Keep(Found* found) {
    Event& event = found->event;
    if (found->wants_prev) {
      ETCDD_ASSIGN_OR_RETURN(event.prev_kv, history_.PairAt(event.key, found->revision.main - 1));
    }
    if (Begins(found->revision)) {
      chunk_.revisions.push_back({found->revision.main, {}});
      revision_bytes_ = response_bytes_ = 0;
    }
    const size_t bytes = HeldBytes(event, /*with_prev=*/true);
    held_bytes_ += bytes;
    revision_bytes_ += bytes;
    response_bytes_ += WatchEventBytes(event.is_delete, event.kv.size(), event.prev_kv.size());
    std::vector<Event>& events = chunk_.revisions.back().events;
    events.push_back(std::move(event));
    // A short event takes several times its length until it is encoded.
    if (encodes() && found->revision.main == request_.from.main &&
        revision_bytes_ - encoded_held_bytes_ >= request_.bytes_max) {
      EncodeHeldEvents();
    }
    return absl::OkStatus();
  }

  // Moves the events of the only revision to the end of its response.
  void EncodeHeldEvents() {
    RevisionEvents& revision = chunk_.revisions.front();
    if (!chunk_.encoded) {
      chunk_.encoded = {revision.revision, {}, {}};
      encodes_prev_ =
          request_.queries.front().filter.prev_kv && revision.revision > history_.CompactRevision();
    }
    EventMatch match;
    for (uint32_t i = 0; i < revision.events.size(); ++i) match.Add(revision, i);
    const EventFilter filter{.prev_kv = encodes_prev_};
    const EventsSize size = match.SizeFor(filter);
    chunk_.encoded->size.count += size.count;
    chunk_.encoded->size.bytes += size.bytes;
    chunk_.encoded->body.Append(EventBodies().Encode(match.runs(), {filter}).front());
    revision.events.clear();
    encoded_held_bytes_ = revision_bytes_;
  }

  void CountQueries() {
    if (encodes()) return chunk_.query_bytes.push_back(response_bytes_);
    for (const Event& event : chunk_.revisions.front().events) {
      VisitQueries(request_.from.main, event.is_delete, event.key, [&event](QueryState& state) {
        state.bytes += HeldBytes(event, state.query->filter.prev_kv);
      });
    }
    for (const QueryState& state : queries_) chunk_.query_bytes.push_back(state.bytes);
  }

  const HistoryReader& history_;
  const HistoryRequest& request_;
  std::vector<QueryState> queries_;
  WatcherGroup<QueryState> group_;
  HistoryChunk chunk_;
  size_t held_bytes_ = 0;          // of the chunk
  size_t revision_bytes_ = 0;      // of its last revision
  size_t response_bytes_ = 0;      // of that revision's events in a response
  size_t encoded_held_bytes_ = 0;  // the part of revision_bytes_ that is encoded
  bool encodes_prev_ = false;

  // Of a long revision that is read by its map.
  std::vector<RevisionMap::Part> parts_;
  size_t next_part_ = 0;
  int64_t part_end_ = INT64_MAX;

  // Of the present scan.
  std::vector<Found> found_;
  size_t found_bytes_ = 0;
  std::optional<Revision> scan_from_;  // where the next one begins
  absl::Status broken_;

  // Of all scans.
  int64_t last_revision_ = -1;
  size_t revisions_ = 0;
  size_t seen_bytes_ = 0;
};

}  // namespace

HistoryChunk ReadHistory(const HistoryReader& history, const HistoryRequest& request) {
  ETCDD_CHECK(request.from.main <= request.to);
  ETCDD_CHECK(request.revisions_max > 0 && request.bytes_max > 0);
  return ChunkBuilder(history, request).Read();
}

}  // namespace etcdd::mvcc
