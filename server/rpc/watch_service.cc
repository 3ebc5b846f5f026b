#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/base/failpoint.h"
#include "server/rpc/caller.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

class WatchSession;

// Streams with watches that somebody was let to open, in the order they came.
using GuardedSessions = std::map<uint64_t, WatchSession*>;

// A status as etcd's watches tell it (WATCH-006).
std::string CancelReason(const absl::Status& status) {
  const char* code = status.code() == absl::StatusCode::kPermissionDenied    ? "PermissionDenied"
                     : status.code() == absl::StatusCode::kUnauthenticated   ? "Unauthenticated"
                     : status.code() == absl::StatusCode::kResourceExhausted ? "ResourceExhausted"
                                                                             : "InvalidArgument";
  return absl::StrCat("rpc error: code = ", code, " desc = ", status.message());
}

// One Watch stream: decodes requests for the hub's WatchStream and carries its messages out. Owned
// by the events it has set on the stream, and so by the stream itself until it is over.
class WatchSession final : public mvcc::WatchSink,
                           public std::enable_shared_from_this<WatchSession> {
 public:
  WatchSession(server::EtcdServer* server, std::shared_ptr<GuardedSessions> guarded,
               std::shared_ptr<Stream> stream)
      : server_(server),
        guarded_(std::move(guarded)),
        stream_(std::move(stream)),
        watches_(server->watch_hub().NewStream(this)) {}

  void Start() {
    auto self = shared_from_this();
    Stream::Events events;
    events.on_message = [self](std::string_view message) { self->OnMessage(message); };
    events.on_half_close = [] {};  // WATCH-010: the watches go on
    events.on_writable = [self] {
      if (self->watches_ != nullptr) self->watches_->OnWritable();
    };
    events.on_done = [self] { self->End(); };
    stream_->SetEvents(std::move(events));
  }

  // A right that was taken away ends the watches that were opened by it.
  void CheckAgain() {
    auth::AuthStore& store = server_->auth();
    for (auto it = grants_.begin(); it != grants_.end();) {
      const Grant& grant = it->second;
      const absl::Status may = store.CheckPermission(
          {grant.username, store.revision()}, auth::Access::kRead, {grant.key, grant.range_end});
      if (may.ok()) {
        ++it;
        continue;
      }
      watches_->Cancel(it->first, CancelReason(may));
      it = grants_.erase(it);
    }
  }

  bool Send(std::string head, const base::Bytes& events) override {
    ETCDD_FAILPOINT(beforeSendWatchResponse);
    return events.empty() ? stream_->Send(std::move(head))
                          : stream_->Push(std::move(head), events);
  }
  bool SendReply(base::Reply response) override {
    ETCDD_FAILPOINT(beforeSendWatchResponse);
    return stream_->PushReply(std::move(response));
  }
  size_t copies() const override { return stream_->copies(); }

 private:
  void OnMessage(std::string_view message) {
    if (watches_ == nullptr) return;
    etcdserverpb::WatchRequest request;
    if (!request.ParseFromArray(message.data(), static_cast<int>(message.size()))) {
      End();
      return stream_->Finish(MalformedRequest());
    }
    switch (request.request_union_case()) {
      case etcdserverpb::WatchRequest::kCreateRequest:
        if (server_->auth().enabled()) return CreateAs(*request.mutable_create_request());
        Create(*request.mutable_create_request());
        return;
      case etcdserverpb::WatchRequest::kCancelRequest:
        grants_.erase(request.cancel_request().watch_id());
        return watches_->Cancel(request.cancel_request().watch_id());
      case etcdserverpb::WatchRequest::kProgressRequest:
        return watches_->RequestProgress();
      case etcdserverpb::WatchRequest::REQUEST_UNION_NOT_SET:
        return;  // WATCH-001
    }
  }

  // The watch's id; nullopt when it was refused.
  std::optional<int64_t> Create(etcdserverpb::WatchCreateRequest& request) {
    const size_t key_bytes = request.key().size() + request.range_end().size();
    if (const absl::Status room = server_->CheckRoomForWatch(key_bytes); !room.ok()) {
      watches_->RejectCreate(CancelReason(room));
      return std::nullopt;
    }
    return watches_->Create(ToCreate(request));
  }

  // While authentication is on. The range is asked about as it was sent (WATCH-007).
  void CreateAs(etcdserverpb::WatchCreateRequest& request) {
    const auth::AuthInfo who = Identify(*server_, *stream_);
    Grant grant{who.username, request.key(), request.range_end()};
    if (grant.key.empty()) grant.key.push_back('\0');  // WATCH-002
    const absl::Status may =
        server_->auth().CheckPermission(who, auth::Access::kRead, {grant.key, grant.range_end});
    if (!may.ok()) return watches_->RejectCreate(CancelReason(may));
    const std::optional<int64_t> id = Create(request);
    if (!id.has_value()) return;
    Enlist();
    grants_.insert_or_assign(*id, std::move(grant));
  }

  void Enlist() {
    if (number_ != 0) return;
    number_ = guarded_->empty() ? 1 : guarded_->rbegin()->first + 1;
    guarded_->emplace(number_, this);
  }

  void End() {
    if (number_ != 0) guarded_->erase(std::exchange(number_, 0));
    grants_.clear();
    watches_.reset();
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

  struct Grant {
    std::string username;
    std::string key;
    std::string range_end;
  };

  server::EtcdServer* const server_;
  const std::shared_ptr<GuardedSessions> guarded_;
  const std::shared_ptr<Stream> stream_;
  std::unique_ptr<mvcc::WatchStream> watches_;
  std::map<int64_t, Grant> grants_;  // by watch id
  uint64_t number_ = 0;              // in guarded_; 0: not there
};

}  // namespace

void RegisterWatch(server::EtcdServer* server, ServiceDispatcher* dispatcher) {
  auto guarded = std::make_shared<GuardedSessions>();
  server->OnAuthChanged([guarded] {
    for (const auto& [number, session] : *guarded) session->CheckAgain();
  });
  dispatcher->Handle("/etcdserverpb.Watch/Watch",
                     StreamHandler([server, guarded](std::shared_ptr<Stream> stream) {
                       std::make_shared<WatchSession>(server, guarded, std::move(stream))->Start();
                     }));
}

}  // namespace etcdd::rpc
