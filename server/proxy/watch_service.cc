#include "server/proxy/watch_service.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "proto/rpc.pb.h"
#include "server/base/retry_elsewhere.h"
#include "server/proxy/long_response.h"
#include "server/rpc/watch_refusal.h"

namespace etcdd::proxy {
namespace {

using etcdserverpb::ResponseHeader;
using etcdserverpb::WatchRequest;
using etcdserverpb::WatchResponse;

constexpr int64_t kNoWatchId = -1;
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
  void OnTooLong() override;
  void OnProgress(const ResponseHeader& header) override;
  void OnCanceled(const WatchResponse& response) override;
  void OnRefusedLater(std::string_view reason) override;

  int64_t id;  // 0 until it is created, unless the client chose it
  const bool progress_notify;
  // Cancels that came while it was the last to be created. They wait, since the answer to it
  // decides which ids there are.
  std::vector<int64_t> cancels_behind;
  bool over = false;               // ended; after a compaction its id stays taken (WATCH-020)
  bool has_long_response = false;  // that it has not begun to read

 private:
  Session* const session_;
};

// One client's stream. Owned by the events set on the stream, so until it is over.
class WatchService::Session final : public JoinedWatches::Client,
                                    public LongResponse::Receiver,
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
  bool takes_events() const { return long_ == nullptr && stream_->writable(); }

  void Tell(const WatchResponse& response) {
    if (long_ != nullptr) return deferred_.push_back(response.SerializeAsString());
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
  }

  // Unless the client takes nothing for now.
  void BeginLongResponse(ClientWatch* watch) {
    if (!takes_events()) return;
    watch->has_long_response = false;
    long_watch_ = watch;
    long_ = std::make_unique<LongResponse>(service_->upstream_, service_->space_, joined_->start(),
                                           watch->spec, watch->next_revision, this);
  }

  void OnFragment(const WatchResponse& response) override {
    if (response.created()) return long_watch_->OnRefusedLater(response.cancel_reason());
    if (!response.canceled()) Push(*long_watch_, response, EncodeEvents(response, 0, true));
    if (response.fragment()) return long_->Hold(!stream_->writable());
    long_watch_->next_revision = long_->revision() + 1;
    long_ = nullptr;
    if (response.canceled()) OnCanceled(long_watch_, response);
    GoOn();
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
    // The member's stream may go on for the watches of other clients.
    const absl::Status refusal = rpc::RefusalOf(response.cancel_reason());
    if (rpc::IsAccessError(refusal) && !HasWatches()) return OnFailed(refusal);
    Tell(answer);
    if (response.compact_revision() != 0) return;
    --service_->watchers_;
    watches_.erase(watch->id);
  }

  bool OnStreamProgress(const ResponseHeader& header) override {
    if (!creating_.empty() || !takes_events()) return false;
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
    const bool was_long = long_ != nullptr && long_watch_ == found->second.get();
    if (was_long) long_ = nullptr;
    joined_->Remove(found->second.get());
    watches_.erase(found);
    --service_->watchers_;
    WatchResponse answer = Head(joined_->header(), id);
    answer.mutable_header()->set_revision(
        std::max(answer.header().revision(), *service_->seen_revision_));
    answer.set_canceled(true);
    Tell(answer);
    if (was_long) GoOn();
  }

  int64_t NextId() {
    while (watches_.contains(next_id_)) ++next_id_;
    return next_id_++;
  }

  // What was left out goes on from where it stopped.
  void GoOn() {
    if (long_ != nullptr) return long_->Hold(false);
    for (std::string& response : std::exchange(deferred_, {})) stream_->Send(std::move(response));
    for (const auto& [id, watch] : watches_) {
      if (watch->has_long_response) BeginLongResponse(watch.get());
    }
    if (!takes_events()) return;
    for (const auto& [id, watch] : watches_) {
      if (!watch->joined() && !watch->over) joined_->Add(watch.get());
    }
  }

  void End() {
    long_ = nullptr;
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
  std::vector<std::unique_ptr<ClientWatch>> creating_;  // not answered yet, in order
  std::map<int64_t, std::unique_ptr<ClientWatch>> watches_;
  int64_t next_id_ = 0;
  absl::Status last_refusal_;  // OK if the last creation was admitted
  bool is_half_closed_ = false;
  std::unique_ptr<LongResponse> long_;
  ClientWatch* long_watch_ = nullptr;  // whose it is
  std::vector<std::string> deferred_;  // until its last fragment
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
  if (!session_->takes_events()) return false;
  const WatchResponse& response = events.response;
  if (response.events(0).kv().mod_revision() >= next_revision) {
    session_->Push(*this, response, events.encoded);
  } else {
    session_->Push(*this, response, EncodeEvents(response, next_revision, spec.fragment));
  }
  return true;
}

void WatchService::ClientWatch::OnTooLong() {
  has_long_response = true;
  session_->BeginLongResponse(this);
}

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
  std::vector<uint64_t> silent_members = SilentMembers();
  if (at_silent_member != nullptr && silent_members.size() >= upstream_->connected().size()) {
    return at_silent_member;
  }
  RequestStart start;
  start.method = "/etcdserverpb.Watch/Watch";
  start.metadata = metadata;
  auto made = std::make_unique<JoinedWatches>(upstream_, space_, seen_revision_, &shared_events_,
                                              std::move(start), !HasToken(metadata),
                                              std::move(silent_members));
  return joined_.emplace(metadata, std::move(made))->second.get();
}

void WatchService::LeaveJoined(JoinedWatches* joined, JoinedWatches::Client* client) {
  joined->RemoveClient(client);
  if (!joined->unused()) return;
  std::erase_if(joined_, [joined](const auto& each) { return each.second.get() == joined; });
}

}  // namespace etcdd::proxy
