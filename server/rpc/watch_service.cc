#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "mvcc/watch/watch_state.h"
#include "proto/parse_request.h"
#include "proto/rpc.pb.h"
#include "server/base/failpoint.h"
#include "server/metrics/top/names.h"
#include "server/rpc/caller.h"
#include "server/rpc/services.h"
#include "server/rpc/watch_refusal.h"

namespace etcdd::rpc {
namespace {

// Of a new watch's keys, with the one in its request.
constexpr size_t kWatchKeyCopies = 3;

// One Watch stream: decodes requests for the hub's WatchStream and carries its messages out. Owned
// by the events it has set on the stream, and so by the stream itself until it is over.
class WatchSession final : public mvcc::WatchSink,
                           public std::enable_shared_from_this<WatchSession> {
 public:
  WatchSession(server::LocalMember* server, mvcc::WatchHub* hub,
               std::shared_ptr<AuthorizedStream> stream)
      : server_(server),
        stream_(std::move(stream)),
        bytes_(&server->client_memory()->watches, stream_->context().memory_owner()),
        watches_(hub->NewStream(this)) {}

  void Start() {
    auto self = shared_from_this();
    Stream::Events events;
    events.on_message = [self](std::string_view message) { self->OnMessage(message); };
    events.on_half_close = [self] {  // WATCH-010: the watches go on
      self->is_half_closed_ = true;
      self->EndIfRefused();
    };
    events.on_writable = [self] {
      if (self->watches_ != nullptr) self->watches_->OnWritable();
    };
    events.on_done = [self] { self->watches_.reset(); };
    stream_->SetEvents(std::move(events));
    stream_->AuthorizeInParts({[this](const absl::Status& status) { Refuse(status); },
                               [this](const auto& who) { EndForbiddenWatches(who); }});
    stream_->OnLoginLost([this](const absl::Status& status) { End(status); });
  }

  bool Send(std::string_view head, const base::Bytes& events) override {
    ETCDD_FAILPOINT(beforeSendWatchResponse);
    return events.empty() ? stream_->Send(std::string(head)) : stream_->Push(head, events);
  }
  bool SendReply(base::Reply response) override {
    ETCDD_FAILPOINT(beforeSendWatchResponse);
    return stream_->PushReply(std::move(response));
  }
  void CountWatches(int64_t change) override { bytes_.Add(change); }
  size_t copies() const override { return stream_->copies(); }
  size_t unsent_bytes() const override { return stream_->unsent_bytes(); }
  std::string CallerName() const override {
    const CallerFacts caller = FactsOf(stream_->context());
    return top::CallerName(caller.user, caller.address, caller.user_agent);
  }

 private:
  void OnMessage(std::string_view message) {
    if (watches_ == nullptr) return;
    etcdserverpb::WatchRequest request;
    if (!proto::ParseRequest(message, &request)) {
      watches_.reset();
      return stream_->Finish(MalformedRequest());
    }
    switch (request.request_union_case()) {
      case etcdserverpb::WatchRequest::kCreateRequest:
        return Create(*request.mutable_create_request());
      case etcdserverpb::WatchRequest::kCancelRequest:
        return watches_->Cancel(request.cancel_request().watch_id());
      case etcdserverpb::WatchRequest::kProgressRequest:
        return watches_->RequestProgress();
      case etcdserverpb::WatchRequest::REQUEST_UNION_NOT_SET:
        return;  // WATCH-001
    }
  }

  void Create(etcdserverpb::WatchCreateRequest& request) {
    const size_t key_bytes = request.key().size() + request.range_end().size();
    base::ClientMemory& memory = *server_->client_memory();
    if (memory.HasRoom(bytes_.owner(), kWatchKeyCopies * key_bytes)) {
      last_refusal_ = absl::OkStatus();
      watches_->Create(ToCreate(request));
      return;
    }
    memory.Refuse().IgnoreError();  // watches have a text of their own
    Refuse(absl::ResourceExhaustedError(
        "etcdserver: no memory for new leases and watches on this member; cancel some watches, use "
        "another member, or raise this member's memory limit"));
  }

  void Refuse(const absl::Status& status) {
    last_refusal_ = status;
    watches_->RejectCreate(CancelReason(status));
    EndIfRefused();
  }

  void EndIfRefused() {
    if (watches_ == nullptr) return;
    if (!EndsEmptyStream(stream_->context(), last_refusal_, is_half_closed_)) return;
    const auto is_over = [](const auto& each) { return IsOver(*each.second); };
    if (!std::ranges::all_of(watches_->watchers(), is_over)) return;
    if (!absl::IsResourceExhausted(last_refusal_)) return End(last_refusal_);
    // Patroni reads its keys and watches again without a pause.
    server_->strand().PostAfter(absl::Seconds(1), [weak = weak_from_this()] {
      const auto self = weak.lock();
      if (self != nullptr && self->watches_ != nullptr) self->End(self->last_refusal_);
    });
  }

  void End(const absl::Status& error) { stream_->Finish(EndOfWatches(stream_->context(), error)); }

  static bool IsOver(const mvcc::Watcher& watcher) {
    return watcher.place == mvcc::Watcher::Place::kDead;
  }

  void EndForbiddenWatches(const absl::StatusOr<auth::AuthInfo>& who) {
    auth::AuthStore& store = server_->auth();
    if (who.ok() && store.MayEverything(*who)) return;
    std::vector<std::pair<int64_t, absl::Status>> forbidden;
    bool any_goes_on = false;
    for (const auto& [id, watcher] : watches_->watchers()) {
      if (IsOver(*watcher)) continue;
      const mvcc::KeyRange& range = watcher->range;
      const std::string_view end = !range.single && range.end.empty() ? mvcc::kToTheEnd : range.end;
      absl::Status may = who.status();
      if (may.ok()) may = store.CheckPermission(*who, auth::Access::kRead, {range.key, end});
      any_goes_on |= may.ok();
      if (!may.ok()) forbidden.emplace_back(id, std::move(may));
    }
    if (!any_goes_on && !forbidden.empty()) return End(forbidden.front().second);
    for (const auto& [id, status] : forbidden) watches_->Cancel(id, CancelReason(status));
  }

  static mvcc::WatchCreate ToCreate(etcdserverpb::WatchCreateRequest& request) {
    mvcc::WatchCreate create;
    create.key = std::move(*request.mutable_key());
    create.range_end = std::move(*request.mutable_range_end());
    create.start_revision = request.start_revision();
    create.progress_notify = request.progress_notify();
    create.prev_kv = request.prev_kv();
    create.watch_id = request.watch_id();
    create.fragment = request.fragment();
    for (int filter : request.filters()) {
      create.no_put |= filter == etcdserverpb::WatchCreateRequest::NOPUT;
      create.no_delete |= filter == etcdserverpb::WatchCreateRequest::NODELETE;
    }
    return create;
  }

  server::LocalMember* const server_;
  const std::shared_ptr<AuthorizedStream> stream_;
  base::MemoryAccount bytes_;
  std::unique_ptr<mvcc::WatchStream> watches_;
  absl::Status last_refusal_;  // OK if the last creation was admitted
  bool is_half_closed_ = false;
};

}  // namespace

void RegisterWatch(server::LocalMember* server, mvcc::WatchHub* hub,
                   ServiceDispatcher* dispatcher) {
  dispatcher->ServeStream("/etcdserverpb.Watch/Watch", [server, hub](auto stream) {
    std::make_shared<WatchSession>(server, hub, std::move(stream))->Start();
  });
}

}  // namespace etcdd::rpc
