#include "mvcc/watch/watch_stream.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/container/fixed_array.h"
#include "absl/strings/str_cat.h"
#include "mvcc/record.h"
#include "mvcc/watch/catch_up.h"
#include "mvcc/watch/event_bodies.h"
#include "mvcc/watch/watch_codec.h"
#include "mvcc/watch/watch_state.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/log.h"

namespace etcdd::mvcc {
namespace {

// In responses that belong to no watch.
constexpr int64_t kNoWatchId = -1;
// WatchResponse.cancel_reason texts: WATCH-002, WATCH-003.
constexpr std::string_view kEmptyRangeReason = "mvcc: watcher range is empty";
constexpr std::string_view kDuplicateIdReason =
    "mvcc: duplicate watch ID provided on the WatchStream";
// How a status begins in a cancel_reason (WATCH-006).
constexpr char kExhausted[] = "rpc error: code = ResourceExhausted desc = ";
// So many responses may wait for the last fragment of a revision.
constexpr size_t kDeferredMax = 10'000;
// As a range end it means "all keys from here on" (KV-012).
constexpr std::string_view kZeroByte("\0", 1);

KeyRange MakeRange(const WatchCreate& create) {
  KeyRange range;
  range.key = create.key.empty() ? std::string(kZeroByte) : create.key;  // WATCH-002
  range.single = create.range_end.empty();
  if (create.range_end != kZeroByte) range.end = create.range_end;
  return range;
}

bool IsEmpty(const KeyRange& range) {
  return !range.single && !range.end.empty() && range.end <= range.key;
}

// Measured with a short key. The watcher has one copy of its range, and its group has another.
size_t BytesOf(const Watcher& watcher) {
  constexpr size_t kBytesPerWatcher = 224;
  const KeyRange& range = watcher.range;
  return kBytesPerWatcher + 2 * (HeapBytes(range.key.size()) + HeapBytes(range.end.size()));
}

}  // namespace

WatchStream::WatchStream(WatchState* state, CatchUp* catch_up, WatchSink* sink)
    : state_(state), catch_up_(catch_up), sink_(sink), number_(++state->last_stream_number) {
  state_->streams.emplace(number_, this);
}

WatchStream::~WatchStream() {
  ETCDD_CHECK_MSG(!sending_, "a sink ended its stream from within Send");
  if (progress_timer_ != 0) state_->world.apply->Cancel(progress_timer_);
  for (const auto& [id, watcher] : watchers_) {
    Stop(watcher.get());
    Count(*watcher, -1);
  }
  state_->streams.erase(number_);
}

std::optional<int64_t> WatchStream::Create(const WatchCreate& create) {
  LimitDeferred();
  if (create.start_revision < 0) {
    RejectCreate(base::ApiErrorText(base::ErrorId::kCompacted));  // WATCH-005
    return std::nullopt;
  }
  KeyRange range = MakeRange(create);
  if (IsEmpty(range)) {
    RejectCreate(kEmptyRangeReason);
    return std::nullopt;
  }
  if (create.watch_id != 0 && watchers_.contains(create.watch_id)) {
    RejectCreate(kDuplicateIdReason);
    return std::nullopt;
  }
  auto watcher = std::make_unique<Watcher>();
  watcher->stream = this;
  watcher->id = create.watch_id != 0 ? create.watch_id : TakeAutomaticId();
  watcher->range = std::move(range);
  watcher->start_revision = create.start_revision;
  watcher->filter = {create.no_put, create.no_delete, create.prev_kv};
  watcher->progress_notify = create.progress_notify;
  watcher->fragment = create.fragment;

  Answer({.watch_id = watcher->id, .created = true});
  Watcher* const started = watcher.get();
  Count(*started, +1);
  watchers_.emplace(started->id, std::move(watcher));
  const int64_t id = started->id;
  Start(started);
  if (create.progress_notify) ArmProgressTimer();
  return id;
}

void WatchStream::Count(const Watcher& watcher, int change) {
  const int64_t bytes = change * static_cast<int64_t>(BytesOf(watcher));
  state_->watcher_bytes += static_cast<size_t>(bytes);
  sink_->CountWatches(bytes);
}

void WatchStream::Start(Watcher* watcher) {
  ++state_->watchers;
  const int64_t start = watcher->start_revision;
  if (start == 0 || start > state_->current_revision) {
    watcher->next_revision = std::max(start, state_->current_revision + 1);
    watcher->place = Watcher::Place::kSynced;
    state_->synced.Add(watcher->range, watcher);
    return;
  }
  watcher->next_revision = start;
  if (start < state_->world.history->CompactRevision()) {
    EndCompacted(watcher);
  } else {
    catch_up_->Add(watcher);
  }
}

void WatchStream::Stop(Watcher* watcher) {
  if (watcher->place == Watcher::Place::kDead) return;
  --state_->watchers;
  if (watcher->place == Watcher::Place::kSynced) {
    state_->synced.Remove(watcher->range, watcher);
  } else {
    catch_up_->Remove(watcher);
  }
}

int64_t WatchStream::TakeAutomaticId() {
  while (watchers_.contains(next_automatic_id_)) ++next_automatic_id_;
  return next_automatic_id_++;
}

void WatchStream::RejectCreate(std::string_view reason) {
  LimitDeferred();
  Answer({.watch_id = kNoWatchId, .created = true, .canceled = true, .cancel_reason = reason});
}

void WatchStream::Cancel(int64_t watch_id, std::string_view reason, int64_t compact_revision) {
  const auto it = watchers_.find(watch_id);
  if (it == watchers_.end()) return;
  const bool was_in_parts = IsInParts(*it->second);
  if (was_in_parts) in_parts_ = nullptr;
  Stop(it->second.get());
  Count(*it->second, -1);
  watchers_.erase(it);
  Answer({.watch_id = watch_id,
          .canceled = true,
          .compact_revision = compact_revision,
          .cancel_reason = reason});
  if (was_in_parts) EndParts();
}

bool WatchStream::Fits(const EventsSize& size) const {
  // One event is as long as two requests at most, and fragments would not make it shorter.
  return size.count <= 1 || size.bytes <= state_->RevisionBytesMax(sink_->copies());
}

bool WatchStream::IsTooLong(const Watcher& watcher, const EventsSize& size) const {
  return !watcher.fragment && !Fits(size);
}

void WatchStream::EndTooLong(Watcher* watcher, int64_t revision, size_t bytes) {
  watcher->place = Watcher::Place::kDead;
  watcher->pinned = nullptr;
  --state_->watchers;
  ETCDD_LOG(kWarn, "a watch ends as compacted, because one revision does not fit",
            {{"client", sink_->CallerName()}, {"revision", revision}, {"bytes", bytes}});
  // The Go client drops a reason alone, and Kubernetes would repeat the watch instead of listing.
  // Clients take compact_revision as a revision that the store has reached.
  Cancel(watcher->id,
         absl::StrCat(kExhausted, "the events of revision ", revision, " take at least ", bytes,
                      " bytes, and this member has memory for ",
                      state_->RevisionBytesMax(sink_->copies()),
                      " in one response; watch with fragment, or from a later revision"),
         std::min(revision + 1, state_->current_revision));
}

void WatchStream::EndCompacted(Watcher* watcher) {
  const bool was_in_parts = IsInParts(*watcher);
  if (was_in_parts) in_parts_ = nullptr;
  watcher->place = Watcher::Place::kDead;
  watcher->pinned = nullptr;
  --state_->watchers;
  WatchHead head;
  head.watch_id = watcher->id;
  head.canceled = true;
  head.compact_revision = state_->world.history->CompactRevision();
  // The header's revision is 0 here and only here (WATCH-017).
  Send(EncodeWatchHead(state_->HeaderField(0), head));
  if (was_in_parts) EndParts();
}

void WatchStream::RequestProgress() {
  // What is behind, or starts later, makes the answer impossible; what a compaction ended does not
  // count any more.
  bool any = false;
  for (const auto& [id, watcher] : watchers_) {
    if (watcher->place == Watcher::Place::kDead) continue;
    if (!watcher->MayProgress(state_->current_revision)) return;
    any = true;
  }
  if (!any || !writable()) return;
  Answer({.watch_id = kNoWatchId});
}

void WatchStream::OnWritable() {
  ETCDD_CHECK_MSG(!sending_, "a sink called OnWritable from within Send");
  writable_ = true;
  catch_up_->OnWritable(this);
}

void WatchStream::SendEvents(Watcher* watcher, std::string_view header_field,
                             const OutgoingEvents& events) {
  watcher->had_event = watcher->is_served = has_sent_events_ = true;
  stall_.Reset();
  state_->events_sent += events.size.count;
  // On the stack, since this runs for each watcher of each event.
  absl::FixedArray<char> buffer(header_field.size() + kWatchIdBytesMax);
  char* const id = std::copy(header_field.begin(), header_field.end(), buffer.data());
  const std::string_view head(buffer.data(), WriteWatchId(watcher->id, id));
  if (watcher->fragment && (events.more || IsInParts(*watcher) ||
                            head.size() + events.size.bytes >= state_->options.fragment_bytes)) {
    SendFragments(watcher, header_field, events);
    return;
  }
  if (events.encoded != nullptr) return Send(head, *events.encoded);
  Send(head,
       state_->bodies.Encode(events.runs, {watcher->filter, events.compact_revision}).front());
}

void WatchStream::SendFragments(Watcher* watcher, std::string_view header_field,
                                const OutgoingEvents& events) {
  const bool was_in_parts = IsInParts(*watcher);
  if (!was_in_parts) parts_header_field_ = header_field;
  WatchHead head;
  head.watch_id = watcher->id;
  head.fragment = true;
  const size_t fragment_bytes = state_->options.fragment_bytes;
  const size_t head_bytes = EncodeWatchHead(parts_header_field_, head).size();
  const absl::Span<const base::Reply> bodies =
      state_->bodies.Encode(events.runs, {watcher->filter, events.compact_revision,
                                          fragment_bytes - std::min(head_bytes, fragment_bytes)});
  for (const base::Reply& body : bodies) {
    head.fragment = events.more || &body != &bodies.back();
    Send(EncodeWatchHead(parts_header_field_, head), body);
  }
  in_parts_ = events.more ? watcher : nullptr;
  if (was_in_parts && !events.more) EndParts();
}

void WatchStream::EndParts() {
  for (std::string& response : std::exchange(deferred_, {})) Send(std::move(response));
  catch_up_->OnWritable(this);
}

void WatchStream::LimitDeferred() {
  if (deferred_.size() < kDeferredMax) return;
  Cancel(in_parts_->id,
         absl::StrCat(kExhausted, deferred_.size(), " responses wait for the last fragment of ",
                      "revision ", in_parts_->next_revision, "; watch again from that revision"));
}

void WatchStream::Answer(const WatchHead& head) {
  Send(EncodeWatchHead(state_->HeaderField(state_->current_revision), head));
}

void WatchStream::Send(std::string response) {
  if (in_parts_ != nullptr) return deferred_.push_back(std::move(response));
  Send(response, base::Reply());
}

void WatchStream::Send(std::string_view head, const base::Reply& body) {
  const std::vector<base::Reply::Record>& records = body.records();
  sending_ = true;
  if (records.empty()) {
    writable_ &= sink_->Send(head, {});
  } else if (records.size() == 1 && records.front().at == body.text().size()) {
    const base::Bytes& record = records.front().bytes;
    writable_ &= body.text().empty() ? sink_->Send(head, record)
                                     : sink_->Send(std::string(head).append(body.text()), record);
  } else {
    base::Reply response = std::string(head);
    response.Append(body);
    writable_ &= sink_->SendReply(std::move(response));
  }
  sending_ = false;
}

void WatchStream::ArmProgressTimer() {
  if (progress_timer_ != 0) return;
  constexpr uint64_t kJitterSteps = 1000;
  const absl::Duration interval = state_->options.progress_interval;
  const auto step = static_cast<int64_t>(state_->world.random->Uniform(kJitterSteps));
  progress_timer_ = state_->world.apply->PostAfter(
      interval + interval / 10 * step / static_cast<int64_t>(kJitterSteps),
      [this] { OnProgressTick(); });
}

void WatchStream::OnProgressTick() {
  progress_timer_ = 0;
  bool any = false;
  for (const auto& [id, watcher] : watchers_) {
    if (!watcher->progress_notify || watcher->place == Watcher::Place::kDead) continue;
    any = true;
    const bool quiet = !std::exchange(watcher->had_event, false);
    if (!quiet || !writable() || !watcher->MayProgress(state_->current_revision)) continue;
    Answer({.watch_id = id});
  }
  if (any) ArmProgressTimer();
}

}  // namespace etcdd::mvcc
