#include "server/proxy/grpc_proxy.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/base/log.h"
#include "server/base/retry_elsewhere.h"
#include "server/base/strict_fields.h"
#include "server/proxy/caller.h"
#include "server/proxy/plain_request.h"
#include "server/rpc/api_services.h"
#include "server/rpc/methods.h"
#include "server/rpc/proxied_connection.h"
#include "server/rpc/request_keys.h"

namespace etcdd::proxy {
namespace {

using MethodKind = rpc::Dispatcher::MethodKind;

bool IsRepeatable(std::string_view method) {
  return rpc::MethodAt(method).proxy == rpc::Proxy::kRepeat;
}

// The ranges that a request may write; for a transaction, whichever way its compares turn out.
std::vector<KeyRange> WritesOf(const rpc::Method& method, const std::string& body) {
  if (method.proxy == rpc::Proxy::kOnceAndDrop) return {{"", std::string(kToTheEnd)}};
  std::vector<KeyRange> writes;
  // What is no such message writes nothing.
  rpc::ForEachKey(method.keys, body, [&writes](const rpc::KeyUse& use) {
    if (use.act != rpc::KeyAct::kPut && use.act != rpc::KeyAct::kDelete) return;
    writes.push_back({std::string(use.key), std::string(use.range_end)});
  });
  return writes;
}

// Who asks, and what. Every reply is good enough for a serializable read of the same.
std::string QuestionOf(const rpc::Call& call, etcdserverpb::RangeRequest request) {
  std::string question;
  for (const auto& [name, value] : MetadataOf(call)) absl::StrAppend(&question, value, "\n");
  request.set_serializable(true);
  request.AppendToString(&question);
  return question;
}

// Turns a client's request into what a member gets. Returns false if it is malformed.
bool PrepareRequest(const KeySpace& space, std::string_view method, std::string* body) {
  return MakePlain(method, body) && space.EnterRequest(method, body);
}

// The request as its member got it. It is made anew for the answer, so that a waiting call needs no
// further copy. Requires: PrepareRequest has accepted it before.
std::string SentBodyOf(const KeySpace& space, const rpc::Call& call) {
  std::string body(call.request());
  PrepareRequest(space, call.method(), &body);
  return body;
}

// The header of a reply; empty where there is none.
etcdserverpb::ResponseHeader HeaderOf(std::string_view reply) {
  etcdserverpb::ResponseHeader header;
  if (std::string_view bytes; base::TakeField(&reply, {&bytes})) {
    header.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
  }
  return header;
}

}  // namespace

// A request whose answer is a stream, or that is one itself, passed on piece by piece.
class GrpcProxy::PassedStream final : private AnswerHandler,
                                      public std::enable_shared_from_this<PassedStream> {
 public:
  PassedStream(const KeySpace* space, std::shared_ptr<rpc::Stream> stream)
      : space_(space), stream_(std::move(stream)) {}

  void Begin(Upstream* upstream) {
    RequestStart start{std::string(stream_->method()), MetadataOf(*stream_), stream_->deadline()};
    request_ = upstream->Start(std::move(start), IsRepeatable(stream_->method()), this);
    if (IsOfGoClient(*stream_)) {
      // gRPC gives the other streams only one more try, so they wait out a member's restart.
      const bool repeats = rpc::IsProxy(*stream_) || base::IsRepeatedByGoClient(stream_->method());
      request_->IfWaitingAfter(repeats ? kGoStreamWaitMax : kGoCallWaitMax,
                               [this] { OnEnd({base::RetryElsewhere()}); });
    }
    auto self = shared_from_this();
    rpc::Stream::Events events;
    events.on_message = [self](std::string_view message) {
      std::string body(message);
      if (!PrepareRequest(*self->space_, self->stream_->method(), &body)) {
        return self->stream_->Finish(MalformedRequest());
      }
      if (self->request_ != nullptr) self->request_->Send(std::move(body));
    };
    events.on_half_close = [self] {
      if (self->request_ != nullptr) self->request_->CloseSend();
    };
    events.on_writable = [self] {
      if (self->request_ != nullptr) self->request_->Hold(false);
    };
    events.on_done = [self] { self->request_ = nullptr; };
    stream_->SetEvents(std::move(events));
  }

 private:
  void OnMessage(std::string_view message) override {
    std::string body(message);
    space_->LeaveReply(stream_->method(), &body);
    // A member's own reply is one that this client may get; it is delivered late, never dropped.
    if (!stream_->Send(std::move(body)) && request_ != nullptr) request_->Hold(true);
  }

  void OnEnd(RequestEnd end) override {
    request_ = nullptr;
    stream_->Finish(std::move(end.status));
  }

  const KeySpace* const space_;
  const std::shared_ptr<rpc::Stream> stream_;
  std::unique_ptr<Upstream::Request> request_;
};

GrpcProxy::GrpcProxy(Upstream* upstream, const KeySpace* space, MemberNames* names,
                     base::Metrics* metrics, GrpcProxyOptions options)
    : upstream_(upstream),
      space_(space),
      names_(names),
      options_(options),
      watches_(upstream, space, &seen_revision_, metrics),
      leases_(upstream),
      cache_hits_(
          metrics->AddCounter("etcd_grpc_proxy_cache_hits_total", "Total number of cache hits")),
      cache_misses_(metrics->AddCounter("etcd_grpc_proxy_cache_misses_total",
                                        "Total number of cache misses")) {
  metrics->AddGaugeFunction("etcd_grpc_proxy_cache_keys_total",
                            "Total number of keys/ranges cached", {},
                            [this] { return static_cast<double>(cache_.size()); });
  metrics->AddGaugeFunction("etcdd_grpc_proxy_waiting_requests",
                            "Calls and streams that wait for a member to take them", {},
                            [upstream] { return static_cast<double>(upstream->waiting()); });
  for (const rpc::Method& method : rpc::Methods()) {
    if (method.proxy == rpc::Proxy::kNever) continue;
    const google::protobuf::MethodDescriptor& described = rpc::DescriptorOf(method);
    const bool streams = described.client_streaming() || described.server_streaming();
    methods_.emplace(method.path, streams ? MethodKind::kStream : MethodKind::kUnary);
  }
}

MethodKind GrpcProxy::Classify(std::string_view method) const {
  const auto found = methods_.find(method);
  if (found != methods_.end()) return found->second;
  const std::string_view service = method.substr(0, method.rfind('/') + 1);
  const bool known = std::any_of(methods_.begin(), methods_.end(), [service](const auto& each) {
    return std::string_view(each.first).starts_with(service);
  });
  return known ? MethodKind::kUnknownMethod : MethodKind::kUnknownService;
}

void GrpcProxy::Dispatch(std::shared_ptr<rpc::Call> call) {
  const std::string_view method = call->method();
  std::string body(call->request());
  if (names_ != nullptr && method == "/etcdserverpb.Cluster/MemberList") {
    return names_->List(std::move(call));
  }
  if (!PrepareRequest(*space_, method, &body)) return call->Finish(MalformedRequest(), {});
  if (method == "/etcdserverpb.KV/Range") return Range(std::move(call), std::move(body));
  Ask(call, std::move(body), [this, call](absl::Status status, std::string reply) {
    const std::string sent = SentBodyOf(*space_, *call);
    const int64_t revision = status.ok() ? HeaderOf(reply).revision() : 0;
    for (const KeyRange& write : WritesOf(rpc::MethodAt(call->method()), sent)) {
      cache_.OnWrite(write, revision);
    }
    call->Finish(std::move(status), std::move(reply));
  });
}

void GrpcProxy::Range(std::shared_ptr<rpc::Call> call, std::string body) {
  etcdserverpb::RangeRequest request;
  if (!request.ParseFromString(body)) return call->Finish(MalformedRequest(), {});
  const bool serializable = request.serializable();
  if (serializable && !options_.ordered_reads) {
    const std::string question = QuestionOf(*call, std::move(request));
    if (const std::string* const cached = cache_.Find(question, upstream_->loop().now())) {
      cache_hits_.Add();
      return call->Finish(absl::OkStatus(), *cached);
    }
    cache_misses_.Add();
  }
  const int64_t seen =
      serializable && !options_.ordered_reads ? cache_.written_revision() : seen_revision_;
  Ask(call, std::move(body), [this, call, seen](absl::Status status, std::string reply) {
    if (!status.ok()) return call->Finish(std::move(status), {});
    etcdserverpb::RangeRequest sent;
    sent.ParseFromString(SentBodyOf(*space_, *call));
    const int64_t revision = HeaderOf(reply).revision();
    if (revision < seen && sent.serializable()) {
      sent.set_serializable(false);
      return RangeAgain(call, sent.SerializeAsString(), seen);
    }
    if (revision < seen) ForgetLaterRevisions(revision);
    if (!options_.ordered_reads) {
      KeyRange range{sent.key(), sent.range_end()};
      cache_.Add(QuestionOf(*call, std::move(sent)), std::move(range), reply, revision,
                 upstream_->loop().now());
    }
    call->Finish(std::move(status), std::move(reply));
  });
}

void GrpcProxy::RangeAgain(const std::shared_ptr<rpc::Call>& call, std::string body, int64_t seen) {
  Ask(call, std::move(body), [this, call, seen](absl::Status status, std::string reply) {
    const int64_t revision = HeaderOf(reply).revision();
    if (status.ok() && revision < seen) ForgetLaterRevisions(revision);
    call->Finish(std::move(status), std::move(reply));
  });
}

void GrpcProxy::ForgetLaterRevisions(int64_t revision) {
  seen_revision_ = revision;
  cache_.Clear();
}

void GrpcProxy::Ask(const std::shared_ptr<rpc::Call>& call, std::string body,
                    Upstream::Answer answer) {
  const std::string method(call->method());
  RequestStart start{method, MetadataOf(*call), call->deadline()};
  for (const std::string_view key : {base::kClientVersionKey, {base::kWantsReasonKey}}) {
    if (const auto value = call->metadata(key)) start.metadata.emplace_back(key, *value);
  }
  // Clients of a Unix socket have no address. Behind a chain of proxies, each adds its part.
  const size_t connection =
      absl::HashOf(call->memory_owner(), call->metadata(rpc::kProxiedConnectionKey).value_or(""));
  start.metadata.emplace_back(rpc::kProxiedConnectionKey, absl::StrCat(connection));
  Upstream::Cancel cancel = upstream_->Ask(
      std::move(start), std::move(body), IsRepeatable(method),
      [this, method, began = upstream_->loop().now(), answer = std::move(answer)](
          absl::Status status, std::string reply) mutable {
        if (options_.log_requests) {
          ETCDD_LOG(
              kInfo, "finished unary call",
              {{"grpc.method", method},
               {"grpc.code", static_cast<int>(status.code())},
               {"grpc.time_ms", absl::ToDoubleMilliseconds(upstream_->loop().now() - began)}});
        }
        if (status.ok()) {
          NoteHeader(HeaderOf(reply));
          if (!space_->LeaveReply(method, &reply))
            status = absl::InternalError("the member answered with another message");
        }
        answer(std::move(status), std::move(reply));
      });
  call->OnCancel(std::move(cancel));
}

void GrpcProxy::NoteHeader(const etcdserverpb::ResponseHeader& header) {
  // Another cluster at the same addresses counts from its own beginning.
  if (std::exchange(cluster_id_, header.cluster_id()) != header.cluster_id()) seen_revision_ = 0;
  seen_revision_ = std::max(seen_revision_, header.revision());
}

void GrpcProxy::Dispatch(std::shared_ptr<rpc::Stream> stream) {
  if (stream->method() == "/etcdserverpb.Watch/Watch") return watches_.Dispatch(std::move(stream));
  if (stream->method() == "/etcdserverpb.Lease/LeaseKeepAlive") {
    return leases_.DispatchKeepAlive(std::move(stream));
  }
  std::make_shared<PassedStream>(space_, std::move(stream))->Begin(upstream_);
}

}  // namespace etcdd::proxy
