#include "server/proxy/watch_service.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "proto/rpc.pb.h"
#include "server/base/retry_elsewhere.h"
#include "server/base/stall_count.h"
#include "server/proxy/slow_watches.h"
#include "server/rpc/watch_refusal.h"

namespace etcdd::proxy {
namespace {

using etcdserverpb::ResponseHeader;
using etcdserverpb::WatchRequest;
using etcdserverpb::WatchResponse;

constexpr int64_t kNoWatchId = -1;
// The stream of a slow client's watches holds a window of events while that client does not read.
// Beyond so many such streams, a client gets one only when it takes events again.
constexpr size_t kEarlySlowStreamsMax = 32;
// A client that takes nothing for so long loses that stream until it reads again.
constexpr int kSlowStreamStallSecondsMax = 10;
constexpr char kDuplicateId[] = "mvcc: duplicate watch ID provided on the WatchStream";

// A response up to its events.
WatchResponse Head(const ResponseHeader& header, int64_t id) {
  WatchResponse head;
  *head.mutable_header() = header;
  head.set_watch_id(id);
  return head;
}

}  // namespace

// One watch of a client, from its request on.
class WatchService::ClientWatch final : public Watcher {
 public:
  ClientWatch(Session* session, WatchSpec s, const etcdserverpb::WatchCreateRequest& request)
      : Watcher(std::move(s), request.start_revision()),
        id(request.watch_id()),
        progress_notify(request.progress_notify()),
        session_(session) {}

  void OnCreated(const WatchResponse& response) override;
  bool OnEvents(const WatchEvents& events) override;
  void OnLeftOut() override;
  void OnProgress(const ResponseHeader& header) override;
  void OnCanceled(const WatchResponse& response) override;
  void OnRefusedLater(std::string_view reason) override;

  int64_t id;  // 0 until it is created, unless the client chose it
  const bool progress_notify;
  // Cancels that came while it was the last to be created. They wait, since the answer to it
  // decides which ids there are.
  std::vector<int64_t> cancels_behind;
  bool over = false;  // ended; after a compaction its id stays taken (WATCH-020)

 private:
  Session* const session_;
};

// One client's stream. Owned by the events set on the stream, so until it is over.
class WatchService::Session final : public JoinedWatches::Client,
                                    public std::enable_shared_from_this<Session> {
 public:
  Session(WatchService* service, std::shared_ptr<rpc::Stream> stream)
      : service_(service),
        stream_(std::move(stream)),
        joined_(service->JoinedFor(MetadataOf(*stream_))) {}

  void Begin() {
    joined_->AddClient(this);
    auto self = shared_from_this();
    rpc::Stream::Events events;
    events.on_message = [self](std::string_view message) { self->OnMessage(message); };
    events.on_half_close = [self] {  // WATCH-010: the watches go on
      self->is_half_closed_ = true;
      self->EndIfRefused();
    };
    events.on_writable = [self] { self->GoOn(); };
    events.on_done = [self] { self->End(); };
    stream_->SetEvents(std::move(events));
  }

  // Clients join the fragments of a stream, not those of a watch: nothing may come between them.
  bool takes_events() const { return in_parts_ == nullptr && stream_->writable(); }

  // The stream of the slow watches is held as soon as the client is full, so it brings little more.
  bool TakesEventsOf(const ClientWatch& watch) const {
    return takes_events() || in_parts_ == &watch ||
           (in_parts_ == nullptr && slow_ids_.contains(watch.id));
  }

  // A slow watch is left out only between another's fragments, after a lost connection.
  void OnLeftOut(const ClientWatch& watch) {
    left_out_ids_.insert(watch.id);
    if (slow_ids_.erase(watch.id) > 0) return;
    const bool may_begin_early = service_->slow_streams_ < kEarlySlowStreamsMax &&
                                 stall_.seconds() < kSlowStreamStallSecondsMax;
    // A compaction ends a watch that the member does not have.
    if (slow_ != nullptr || takes_events() || may_begin_early) ReadLeftOutSlowly();
  }

  void Tell(const WatchResponse& response) {
    if (in_parts_ != nullptr) return deferred_.push_back(response.SerializeAsString());
    stream_->Send(response.SerializeAsString());
  }

  // `encoded` are events of `response`.
  void Push(const ClientWatch& watch, const WatchResponse& response,
            const std::vector<EncodedEvents>& encoded) {
    WatchResponse head = Head(response.header(), watch.id);
    for (const EncodedEvents& piece : encoded) {
      const bool is_last = &piece == &encoded.back();
      head.set_fragment(is_last ? response.fragment() : watch.spec.fragment);
      // A client may resume after the header's revision.
      head.mutable_header()->set_revision(is_last || head.fragment() ? response.header().revision()
                                                                     : piece.last_revision);
      stream_->Push(head.SerializeAsString(), piece.fields);
    }
    if (slow_ != nullptr && !stream_->writable()) slow_->Hold(true);
    const ClientWatch* const before =
        std::exchange(in_parts_, response.fragment() ? &watch : nullptr);
    if (before != nullptr && in_parts_ == nullptr) GoOn();
  }

  void OnCreated(ClientWatch* watch, const WatchResponse& response) {
    const auto found = std::find_if(creating_.begin(), creating_.end(),
                                    [watch](const auto& each) { return each.get() == watch; });
    std::unique_ptr<ClientWatch> owned = std::move(*found);
    creating_.erase(found);
    const std::vector<int64_t> cancels = std::move(watch->cancels_behind);
    WatchResponse answer = response;
    if (!answer.canceled() && watch->id != 0 && watches_.contains(watch->id)) {
      joined_->Remove(watch);
      answer.set_canceled(true);
      answer.set_cancel_reason(kDuplicateId);
    }
    if (answer.canceled()) {
      --service_->watchers_;
      answer.set_watch_id(kNoWatchId);
    } else {
      if (watch->id == 0) watch->id = NextId();
      answer.set_watch_id(watch->id);
      watches_.emplace(watch->id, std::move(owned));
    }
    Tell(answer);
    for (const int64_t id : cancels) Cancel(id);
    last_refusal_ = rpc::RefusalOf(answer.cancel_reason());
    EndIfRefused();
  }

  void OnCanceled(ClientWatch* watch, const WatchResponse& response) {
    WatchResponse answer = response;
    answer.set_created(false);
    answer.set_watch_id(watch->id);
    watch->over = true;
    Forget(watch->id);
    const bool was_in_parts = in_parts_ == watch;
    if (was_in_parts) in_parts_ = nullptr;
    // The member's stream may go on for the watches of other clients.
    const absl::Status refusal = rpc::RefusalOf(response.cancel_reason());
    if (rpc::IsAccessError(refusal) && !HasWatches()) return OnFailed(refusal);
    Tell(answer);
    if (was_in_parts) GoOn();
    if (response.compact_revision() != 0) return;
    --service_->watchers_;
    watches_.erase(watch->id);
  }

  bool OnStreamProgress(const ResponseHeader& header) override {
    if (!creating_.empty() || !takes_events() || !slow_ids_.empty()) return false;
    bool any = false;
    for (const auto& [id, watch] : watches_) {
      if (watch->over) continue;
      if (!watch->live() || !watch->MayBeTold(header.revision())) return false;
      any = true;
    }
    if (any) Tell(Head(header, kNoWatchId));
    return true;
  }

  void OnFailed(const absl::Status& status) override {
    stream_->Finish(rpc::EndOfWatches(*stream_, status));
  }

  // Its client would resume a watch after the last event, which may be compacted. So watches stay,
  // unless their client has asked to learn of an outage.
  void OnNoMember() override {
    const bool may_leave = watches_.empty() || stream_->metadata("hasleader") == "true";
    if (may_leave && IsOfGoClient(*stream_)) stream_->Finish(base::RetryElsewhere());
  }

 private:
  bool HasWatches() const {
    return !creating_.empty() ||
           std::ranges::any_of(watches_, [](const auto& each) { return !each.second->over; });
  }

  void EndIfRefused() {
    if (rpc::EndsEmptyStream(*stream_, last_refusal_, is_half_closed_) && !HasWatches()) {
      OnFailed(last_refusal_);
    }
  }

  void OnMessage(std::string_view message) {
    WatchRequest request;
    if (!request.ParseFromArray(message.data(), static_cast<int>(message.size()))) {
      return stream_->Finish(MalformedRequest());
    }
    if (request.has_create_request()) Create(*request.mutable_create_request());
    if (request.has_cancel_request()) {
      const int64_t id = request.cancel_request().watch_id();
      if (creating_.empty()) return Cancel(id);
      creating_.back()->cancels_behind.push_back(id);
    }
    if (request.has_progress_request() && !(creating_.empty() && watches_.empty())) {
      joined_->AskProgress(this, *service_->seen_revision_);
    }
  }

  void Create(etcdserverpb::WatchCreateRequest& request) {
    WatchSpec spec;
    spec.key = std::move(*request.mutable_key());
    spec.range_end = std::move(*request.mutable_range_end());
    if (!service_->space_->empty()) {
      if (spec.key.empty()) spec.key.push_back('\0');  // WATCH-002
      service_->space_->Enter(&spec.key, &spec.range_end);
    }
    spec.prev_kv = request.prev_kv();
    spec.fragment = request.fragment();
    for (const int filter : request.filters()) {
      spec.no_put |= filter == etcdserverpb::WatchCreateRequest::NOPUT;
      spec.no_delete |= filter == etcdserverpb::WatchCreateRequest::NODELETE;
    }
    ++service_->watchers_;
    creating_.push_back(std::make_unique<ClientWatch>(this, std::move(spec), request));
    joined_->Add(creating_.back().get());
  }

  void Cancel(int64_t id) {
    const auto found = watches_.find(id);
    if (found == watches_.end()) return;
    const bool was_in_parts = in_parts_ == found->second.get();
    if (was_in_parts) in_parts_ = nullptr;
    StreamOf(id).Remove(found->second.get());
    Forget(id);
    watches_.erase(found);
    --service_->watchers_;
    WatchResponse answer = Head(joined_->header(), id);
    answer.mutable_header()->set_revision(
        std::max(answer.header().revision(), *service_->seen_revision_));
    answer.set_canceled(true);
    Tell(answer);
    if (was_in_parts) GoOn();
  }

  int64_t NextId() {
    while (watches_.contains(next_id_)) ++next_id_;
    return next_id_++;
  }

  // What was left out goes on from where it stopped.
  void GoOn() {
    stall_.Reset();
    if (in_parts_ == nullptr) {
      for (std::string& response : std::exchange(deferred_, {})) stream_->Send(std::move(response));
      if (!left_out_ids_.empty()) ReadLeftOutSlowly();
    }
    if (slow_ != nullptr) slow_->Hold(!stream_->writable());
  }

  void ReadLeftOutSlowly() {
    if (slow_ == nullptr) {
      slow_ = std::make_unique<SlowWatches>(service_->upstream_,
                                            service_->NewStream(joined_->start().metadata), this,
                                            [this] { ShareAgain(); });
      ++service_->slow_streams_;
      slow_->Hold(!stream_->writable());
      LookForStallLater();
    }
    for (const int64_t id : std::exchange(left_out_ids_, {})) {
      slow_ids_.insert(id);
      slow_->stream().Add(watches_.at(id).get());
    }
  }

  void LookForStallLater() {
    net::EventLoop& loop = service_->upstream_->loop();
    stall_timer_.Schedule(&loop.timers(), loop.now() + absl::Seconds(1));
  }

  void LookForStall() {
    stall_.CountSecond(stream_->unsent_bytes());
    if (stream_->writable()) stall_.Reset();
    if (stall_.seconds() < kSlowStreamStallSecondsMax || in_parts_ != nullptr) {
      return LookForStallLater();
    }
    left_out_ids_.merge(EndSlowStream());
  }

  void ShareAgain() {
    if (in_parts_ != nullptr) return;  // etcd before 3.5.8 tells progress too early
    for (const int64_t id : EndSlowStream()) joined_->Add(watches_.at(id).get());
  }

  // Returns the ids of the watches that were on it.
  std::set<int64_t> EndSlowStream() {
    for (const int64_t id : slow_ids_) slow_->stream().Remove(watches_.at(id).get());
    slow_ = nullptr;
    --service_->slow_streams_;
    stall_timer_.Cancel();
    return std::exchange(slow_ids_, {});
  }

  JoinedWatches& StreamOf(int64_t id) {
    return slow_ids_.contains(id) ? slow_->stream() : *joined_;
  }

  void Forget(int64_t id) {
    slow_ids_.erase(id);
    left_out_ids_.erase(id);
  }

  void End() {
    if (slow_ != nullptr) EndSlowStream();
    for (const auto& watch : creating_) joined_->Remove(watch.get());
    for (const auto& [id, watch] : watches_) joined_->Remove(watch.get());
    service_->watchers_ -= creating_.size() + watches_.size();
    creating_.clear();
    watches_.clear();
    service_->LeaveJoined(joined_, this);
  }

  WatchService* const service_;
  const std::shared_ptr<rpc::Stream> stream_;
  JoinedWatches* const joined_;
  std::deque<std::unique_ptr<ClientWatch>> creating_;  // not answered yet, in order
  std::map<int64_t, std::unique_ptr<ClientWatch>> watches_;
  // Of watches_: those that wait until the client takes events, and those that are in slow_.
  std::set<int64_t> left_out_ids_;
  std::set<int64_t> slow_ids_;
  std::unique_ptr<SlowWatches> slow_;
  int64_t next_id_ = 0;
  absl::Status last_refusal_;  // OK if the last creation was admitted
  bool is_half_closed_ = false;
  const ClientWatch* in_parts_ = nullptr;  // the slow watch that is between two fragments
  std::vector<std::string> deferred_;      // until its last fragment
  base::StallCount stall_;
  net::Timer stall_timer_{[this] { LookForStall(); }};
};

void WatchService::ClientWatch::OnCreated(const WatchResponse& response) {
  session_->OnCreated(this, response);
}

void WatchService::ClientWatch::OnCanceled(const WatchResponse& response) {
  session_->OnCanceled(this, response);
}

// The Go client takes a cancellation as a regular end. After this error it logs in and resumes.
void WatchService::ClientWatch::OnRefusedLater(std::string_view reason) {
  session_->OnFailed(absl::UnavailableError(
      "the proxy could not continue a watch, so log in and watch again: " + std::string(reason)));
}

void WatchService::ClientWatch::OnProgress(const ResponseHeader& header) {
  if (progress_notify && session_->takes_events()) session_->Tell(Head(header, id));
}

bool WatchService::ClientWatch::OnEvents(const WatchEvents& events) {
  if (!session_->TakesEventsOf(*this)) return false;
  const WatchResponse& response = events.response;
  if (response.events().empty() || response.events(0).kv().mod_revision() >= next_revision) {
    session_->Push(*this, response, events.encoded);
  } else {
    session_->Push(*this, response, EncodeEvents(response, next_revision, spec.fragment));
  }
  return true;
}

void WatchService::ClientWatch::OnLeftOut() { session_->OnLeftOut(*this); }

WatchService::WatchService(Upstream* upstream, const KeySpace* space, const int64_t* seen_revision,
                           base::Metrics* metrics)
    : upstream_(upstream),
      space_(space),
      seen_revision_(seen_revision),
      shared_events_(metrics->AddCounter("etcd_grpc_proxy_events_coalescing_total",
                                         "Total number of events coalescing")) {
  metrics->AddGaugeFunction(
      "etcd_grpc_proxy_watchers_coalescing_total", "Total number of current watchers coalescing",
      {}, [this] { return static_cast<double>(watchers_) - static_cast<double>(watches()); });
  metrics->AddGaugeFunction("etcdd_grpc_proxy_watchers", "Watches of clients", {},
                            [this] { return static_cast<double>(watchers_); });
}

void WatchService::Dispatch(std::shared_ptr<rpc::Stream> stream) {
  std::make_shared<Session>(this, std::move(stream))->Begin();
}

size_t WatchService::watches() const {
  size_t watches = 0;
  for (const auto& [metadata, joined] : joined_) watches += joined->watches();
  return watches;
}

std::vector<uint64_t> WatchService::SilentMembers() const {
  std::vector<uint64_t> members;
  for (const auto& [metadata, joined] : joined_) {
    const std::optional<uint64_t> silent = joined->SilentMember();
    if (silent.has_value() && std::ranges::find(members, *silent) == members.end()) {
      members.push_back(*silent);
    }
  }
  return members;
}

JoinedWatches* WatchService::JoinedFor(const Metadata& metadata) {
  const auto [first, last] = joined_.equal_range(metadata);
  JoinedWatches* at_silent_member = nullptr;
  for (auto it = first; it != last; ++it) {
    JoinedWatches* const joined = it->second.get();
    if (joined->failed()) continue;
    if (!joined->SilentMember().has_value()) return joined;
    at_silent_member = joined;
  }
  if (at_silent_member != nullptr && SilentMembers().size() >= upstream_->connected().size()) {
    return at_silent_member;
  }
  return joined_.emplace(metadata, NewStream(metadata))->second.get();
}

std::unique_ptr<JoinedWatches> WatchService::NewStream(const Metadata& metadata) {
  RequestStart start;
  start.method = "/etcdserverpb.Watch/Watch";
  start.metadata = metadata;
  return std::make_unique<JoinedWatches>(upstream_, space_, seen_revision_, &shared_events_,
                                         std::move(start), !HasToken(metadata), SilentMembers());
}

void WatchService::LeaveJoined(JoinedWatches* joined, JoinedWatches::Client* client) {
  joined->RemoveClient(client);
  if (!joined->unused()) return;
  std::erase_if(joined_, [joined](const auto& each) { return each.second.get() == joined; });
}

}  // namespace etcdd::proxy
