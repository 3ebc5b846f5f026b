#include "cmd/etcddutl/console/relay.h"

#include <atomic>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "proto/overview.grpc.pb.h"
#include "proto/parse.h"
#include "proto/rpc.grpc.pb.h"
#include "proto/top.grpc.pb.h"
#include "proto/usage.grpc.pb.h"
#include "server/base/api_error.h"
#include "server/base/status_macros.h"

namespace etcdd::utl {
namespace {

constexpr int kRelayedCallsMax = 64;
// A watch without events cannot notice sooner that its page has gone.
constexpr absl::Duration kRelayedWatchMax = absl::Seconds(30);

using RelayedMethod =
    std::function<absl::Status(client::Client&, std::string_view request, std::string* reply)>;

template <typename Stub, typename Request, typename Response>
RelayedMethod Relayed(grpc::Status (Stub::*method)(grpc::ClientContext*, const Request&,
                                                   Response*)) {
  return [method](client::Client& client, std::string_view bytes, std::string* reply) {
    Request request;
    Response response;
    if (!proto::Parse(bytes, &request)) return absl::InvalidArgumentError("malformed request");
    ETCDD_RETURN_IF_ERROR(client.Call(method, request, &response));
    *reply = response.SerializeAsString();
    return absl::OkStatus();
  };
}

// A client may repeat a call. The page's Txns compare revisions, and it expects a repeat.
const std::map<std::string_view, RelayedMethod>& RelayedMethods() {
  static const auto& methods = *new std::map<std::string_view, RelayedMethod>{
      {"/etcdd.v1.Load/Top", Relayed(&v1::Load::Stub::Top)},
      {"/etcdd.v1.Overview/Get", Relayed(&v1::Overview::Stub::Get)},
      {"/etcdd.v1.Quota/List", Relayed(&v1::Quota::Stub::List)},
      {"/etcdd.v1.Quota/Remove", Relayed(&v1::Quota::Stub::Remove)},
      {"/etcdd.v1.Quota/Set", Relayed(&v1::Quota::Stub::Set)},
      {"/etcdd.v1.Usage/List", Relayed(&v1::Usage::Stub::List)},
      {"/etcdd.v1.Usage/Search", Relayed(&v1::Usage::Stub::Search)},
      {"/etcdserverpb.KV/Range", Relayed(&etcdserverpb::KV::Stub::Range)},
      {"/etcdserverpb.KV/Txn", Relayed(&etcdserverpb::KV::Stub::Txn)},
      {"/etcdserverpb.Lease/LeaseLeases", Relayed(&etcdserverpb::Lease::Stub::LeaseLeases)},
      {"/etcdserverpb.Lease/LeaseTimeToLive", Relayed(&etcdserverpb::Lease::Stub::LeaseTimeToLive)},
      {"/etcdserverpb.Maintenance/Status", Relayed(&etcdserverpb::Maintenance::Stub::Status)}};
  return methods;
}

// The page would ask for its code again, which cannot mend the tool's login.
absl::Status ForThePage(absl::Status status) {
  if (!client::IsAnswer(status, base::ErrorId::kUserEmpty) && !absl::IsUnauthenticated(status)) {
    return status;
  }
  return absl::FailedPreconditionError(
      "the cluster needs a login: start etcddutl console with --user, or with --cert and --key");
}

}  // namespace

Relay::Relay(base::Strand* loop, std::shared_ptr<const base::Clock> clock,
             client::ClientOptions options)
    : clock_(std::move(clock)), options_(std::move(options)), inbox_(loop) {}

absl::Status Relay::Check() {
  ETCDD_ASSIGN_OR_RETURN(auto client, client::Client::Make(options_, *clock_));
  etcdserverpb::StatusResponse response;
  ETCDD_RETURN_IF_ERROR(ForThePage(client->Call(&etcdserverpb::Maintenance::Stub::Status,
                                                etcdserverpb::StatusRequest(), &response)));
  idle_.push_back(std::move(client));
  return absl::OkStatus();
}

rpc::Dispatcher::MethodKind Relay::Classify(std::string_view method) const {
  if (method == "/etcdserverpb.Watch/Watch") return MethodKind::kStream;
  return RelayedMethods().contains(method) ? MethodKind::kUnary : MethodKind::kUnknownMethod;
}

void Relay::Run(Work work, absl::AnyInvocable<void(absl::Status)> done) {
  if (running_ == kRelayedCallsMax) return done(base::ApiError(base::ErrorId::kTooManyRequests));
  if (idle_.empty()) {
    auto made = client::Client::Make(options_, *clock_);
    if (!made.ok()) return done(made.status());
    idle_.push_back(*std::move(made));
  }
  std::shared_ptr<client::Client> client = std::move(idle_.back());
  idle_.pop_back();
  ++running_;
  // The thread hands it back, so what `done` holds is destroyed on the loop.
  auto finish = std::make_shared<absl::AnyInvocable<void(absl::Status)>>(
      [this, client, done = std::move(done)](absl::Status status) mutable {
        --running_;
        idle_.push_back(std::move(client));
        done(ForThePage(std::move(status)));
      });
  const absl::Status started = os::RunDetached(
      [clock = clock_, client, work = std::move(work), finish, post = inbox_.sender()]() mutable {
        absl::Status status = work(*client);
        post([finish = std::move(finish), status = std::move(status)] { (*finish)(status); });
      });
  if (!started.ok()) (*finish)(started);
}

void Relay::Dispatch(std::shared_ptr<rpc::Call> call) {
  const auto method = RelayedMethods().find(call->method());
  if (method == RelayedMethods().end()) {
    return call->Finish(absl::UnimplementedError("etcddutl console has its own login"), {});
  }
  const auto reply = std::make_shared<std::string>();
  Run([method, request = std::string(call->request()),
       reply](client::Client& client) { return method->second(client, request, reply.get()); },
      [call, reply](absl::Status status) { call->Finish(std::move(status), std::move(*reply)); });
}

void Relay::Dispatch(std::shared_ptr<rpc::Stream> stream) {
  // Only the loop sets it, and uses the stream only while it is false.
  const auto ended = std::make_shared<std::atomic<bool>>(false);
  rpc::Stream::Events events;
  events.on_half_close = [] {};
  events.on_writable = [] {};
  events.on_done = [ended] { *ended = true; };
  events.on_message = [this, ended, stream, begun = false](std::string_view message) mutable {
    const auto finish = [ended, open = stream.get()](const absl::Status& status) {
      if (ended->exchange(true)) return;
      open->Finish(absl::IsDeadlineExceeded(status) ? absl::OkStatus() : status);
    };
    etcdserverpb::WatchRequest request;
    if (std::exchange(begun, true) || !proto::Parse(message, &request)) {
      return finish(absl::InvalidArgumentError("a watch of the console has one request"));
    }
    const auto take = [ended, open = stream.get(), finish,
                       post = inbox_.sender()](const etcdserverpb::WatchResponse& response) {
      post([ended, open, finish, bytes = response.SerializeAsString()]() mutable {
        if (!*ended && !open->Send(std::move(bytes))) finish(absl::OkStatus());
      });
      return !*ended;
    };
    Run(
        [request, take](client::Client& client) {
          return client.Stream(&etcdserverpb::Watch::Stub::Watch, request, kRelayedWatchMax, take);
        },
        finish);
  };
  stream->SetEvents(std::move(events));
}

}  // namespace etcdd::utl
