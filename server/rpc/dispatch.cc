#include "server/rpc/dispatch.h"

#include <memory>
#include <utility>
#include <vector>

#include <google/protobuf/descriptor.h>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/retry_elsewhere.h"
#include "server/base/text/utf8.h"
#include "server/member/local_member.h"
#include "server/metrics/server_metrics.h"
#include "server/rpc/api_services.h"

namespace etcdd::rpc {
namespace {

absl::Status NotServed(std::string_view method) {
  return absl::UnimplementedError(
      absl::StrCat("etcdserver: ", absl::string_view(method.data(), method.size()),
                   " is not supported yet by this version of etcdd"));
}

// Names of gRPC's codes as its metrics show them, by number.
constexpr std::string_view kCodeNames[] = {
    "OK",            "Canceled",          "Unknown",            "InvalidArgument",
    "DeadlineExceeded", "NotFound",       "AlreadyExists",      "PermissionDenied",
    "ResourceExhausted", "FailedPrecondition", "Aborted",       "OutOfRange",
    "Unimplemented", "Internal",          "Unavailable",        "DataLoss",
    "Unauthenticated"};

base::Metrics::Labels MethodLabels(const google::protobuf::MethodDescriptor& method) {
  const char* type = method.client_streaming()
                         ? (method.server_streaming() ? "bidi_stream" : "client_stream")
                         : (method.server_streaming() ? "server_stream" : "unary");
  return {{"grpc_type", type},
          {"grpc_service", method.service()->full_name()},
          {"grpc_method", method.name()}};
}

void AddCounters(const base::Metrics::Labels& labels, server::ServerMetrics& metrics,
                 MethodCounters* counters) {
  counters->received = &metrics.registry.AddCounter(
      "grpc_server_msg_received_total", "Messages received, by method.", labels);
  counters->sent = &metrics.registry.AddCounter("grpc_server_msg_sent_total",
                                                "Messages sent, by method.", labels);
  counters->received_bytes = &metrics.client_received_bytes;
  counters->sent_bytes = &metrics.client_sent_bytes;
  for (size_t code = 0; code < counters->handled.size(); ++code) {
    base::Metrics::Labels with_code = labels;
    with_code.emplace_back("grpc_code", kCodeNames[code]);
    counters->handled[code] = &metrics.registry.AddCounter(
        "grpc_server_handled_total", "Requests that came to an end, by method and code.",
        with_code);
  }
}

constexpr int kChecksWithoutLeaderMax = 3;

}  // namespace

ServiceDispatcher::ServiceDispatcher(server::LocalMember* server)
    : server_(server), authorizer_(server), client_versions_(&server->metrics().registry) {
  for (const auto* service : ApiServices()) {
    services_.insert(service->full_name());
    for (int i = 0; i < service->method_count(); ++i) {
      const auto* method = service->method(i);
      const std::string path = absl::StrCat("/", service->full_name(), "/", method->name());
      Entry& entry = entries_[path];
      entry.route = {&MethodAt(path), &authorizer_,
                     method->client_streaming() || method->server_streaming(),
                     [path](const Request& request) { request.Finish(NotServed(path)); }};
      entry.labels = MethodLabels(*method);
      entry.started = &server->metrics().registry.AddCounter(
          "grpc_server_started_total", "Requests received, by method.", entry.labels);
      AddCounters(entry.labels, server->metrics(), &entry.counters);
      entry.counters.observer = this;
      entry.stream = [](std::shared_ptr<Stream> stream) {
        stream->SetEvents({});
        stream->Finish(NotServed(stream->method()));
      };
    }
  }
  ETCDD_CHECK_MSG(entries_.size() == Methods().size(), "a row of methods.h names no method");
}

ServiceDispatcher::Entry& ServiceDispatcher::EntryOf(std::string_view method, bool is_stream) {
  const auto found = entries_.find(method);
  ETCDD_CHECK(found != entries_.end() && found->second.route.is_stream == is_stream);
  return found->second;
}

void ServiceDispatcher::Serve(std::string_view method, std::function<void(Request)> handler) {
  EntryOf(method, /*is_stream=*/false).route.handler = std::move(handler);
}

void ServiceDispatcher::ServeStream(std::string_view method, AuthorizedStream::Handler handler) {
  Entry& entry = EntryOf(method, /*is_stream=*/true);
  entry.stream = [route = &entry.route, handler = std::move(handler)](auto stream) {
    AuthorizedStream::Serve(route->authorizer, route->method, std::move(stream), handler);
  };
}

void ServiceDispatcher::Handle(std::string_view method, UnaryHandler handler) {
  ETCDD_CHECK(MethodAt(method).permission == Permission::kAnyone);
  EntryOf(method, /*is_stream=*/false).unary = std::move(handler);
}

void ServiceDispatcher::Handle(std::string_view method, StreamHandler handler) {
  ETCDD_CHECK(MethodAt(method).permission == Permission::kAnyone);
  EntryOf(method, /*is_stream=*/true).stream = std::move(handler);
}

uint64_t ServiceDispatcher::calls() const {
  uint64_t sum = 0;
  for (const auto& [method, entry] : entries_) sum += entry.started->value();
  return sum;
}

void ServiceDispatcher::TimeCalls(const base::RecentClock* clock, absl::Duration slow,
                                  bool histograms) {
  slow_ns_ = absl::ToInt64Nanoseconds(slow);
  slow_log_.emplace(clock);
  authorizer_.load().set_clock(clock);
  for (auto& [path, entry] : entries_) {
    entry.counters.clock = clock;
    if (!histograms) continue;
    entry.counters.seconds = &server_->metrics().registry.AddHistogram(
        "grpc_server_handling_seconds", "Time from a request to its end, by method.",
        {0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10}, entry.labels);
  }
}

Dispatcher::MethodKind ServiceDispatcher::Classify(std::string_view method) const {
  auto found = entries_.find(method);
  if (found != entries_.end()) {
    return found->second.route.is_stream ? MethodKind::kStream : MethodKind::kUnary;
  }
  const size_t slash = method.rfind('/');
  if (slash == std::string_view::npos || slash == 0 || method[0] != '/') {
    return MethodKind::kUnknownService;
  }
  const std::string_view service = method.substr(1, slash - 1);
  return services_.find(service) != services_.end() ? MethodKind::kUnknownMethod
                                                    : MethodKind::kUnknownService;
}

void ServiceDispatcher::Dispatch(std::shared_ptr<Call> call) {
  const Entry& entry = entries_.find(call->method())->second;
  absl::Status begun = Begin(entry, *call);
  call->CountReceived(call->request().size());
  if (!begun.ok()) return authorizer_.Answer(*call, std::move(begun));
  if (entry.unary != nullptr) return entry.unary(std::move(call));
  const TracedHandler traced(call->admission().trace);
  traced.OnMessage(call->request());
  const auto need = authorizer_.quorum_wait().Lacks(*call, *entry.route.method);
  if (need.has_value()) return Request(std::move(call)).RunAgainWith(*need);
  entry.route.handler(Request(std::move(call)));
}

void ServiceDispatcher::Dispatch(std::shared_ptr<Stream> stream) {
  const Entry& entry = entries_.find(stream->method())->second;
  if (absl::Status begun = Begin(entry, *stream); !begun.ok()) {
    stream->SetEvents({});
    return stream->Finish(std::move(begun));
  }
  if (RequiresLeader(*stream)) leader_required_.push_back(stream);
  if (server_->options().standby && entry.route.method->learners == Learners::kRefuse) {
    served_as_standby_.push_back(stream);
  }
  ScheduleStreamCheck();
  entry.stream(std::move(stream));
}

void ServiceDispatcher::OnEnd(CallContext& call, int64_t took_ns, const base::Reply& reply) {
  if (call.admission().route->is_stream) return;
  Call& unary = static_cast<Call&>(call);
  if (took_ns > slow_ns_) slow_log_->Log(unary, absl::Nanoseconds(took_ns), reply);
  const size_t bytes = unary.request().size() + reply.size();
  authorizer_.load().Count(call, {bytes, true, unary.request(), &reply, {}, took_ns});
}

// Every election timeout, while there are such streams.
void ServiceDispatcher::ScheduleStreamCheck() {
  if (leader_required_.empty() && served_as_standby_.empty()) return;
  if (std::exchange(checking_streams_, true)) return;
  server_->strand().PostAfter(server_->options().timeouts().election,
                              lifetime_.Guard([this] { CheckStreams(); }));
}

void ServiceDispatcher::CheckStreams() {
  checking_streams_ = false;
  if (server_->stopped()) return;
  const auto has_ended = [](const auto& stream) { return stream.expired(); };
  std::erase_if(leader_required_, has_ended);
  std::erase_if(served_as_standby_, has_ended);
  const bool lacks_leader = !leader_required_.empty() && !server_->has_leader();
  checks_without_leader_ = lacks_leader ? checks_without_leader_ + 1 : 0;
  if (checks_without_leader_ >= kChecksWithoutLeaderMax) {
    checks_without_leader_ = 0;
    for (const auto& weak : std::exchange(leader_required_, {})) {
      if (auto stream = weak.lock()) stream->Finish(base::ApiError(base::ErrorId::kNoLeader));
    }
  }
  if (server_->refuses_as_learner()) {
    for (const auto& weak : std::exchange(served_as_standby_, {})) {
      if (auto stream = weak.lock()) stream->Finish(LearnerRefusal(*stream));
    }
  }
  ScheduleStreamCheck();
}

// After a learner's error, the Go client repeats a call elsewhere, but ends a watch for good.
absl::Status ServiceDispatcher::LearnerRefusal(const CallContext& context) const {
  const bool moves =
      server_->is_standby() && context.method().ends_with(".Watch/Watch") && IsGoClient(context);
  return moves ? base::RetryElsewhere() : base::ApiError(base::ErrorId::kNotSupportedForLearner);
}

absl::Status ServiceDispatcher::Begin(const Entry& entry, CallContext& context) {
  entry.started->Add();
  context.set_counters(&entry.counters);
  context.admission() = {};  // front ends use their calls again
  context.admission().route = &entry.route;
  if (begin_trace_ != nullptr) context.admission().trace = begin_trace_(context);
  if (server_->stopped()) return base::ApiError(base::ErrorId::kStopped);
  if (entry.route.method->learners == Learners::kRefuse && server_->refuses_as_learner()) {
    return LearnerRefusal(context);
  }
  const std::string_view version = context.metadata(base::kClientVersionKey).value_or("unknown");
  if (!base::IsUtf8(version)) return base::ApiError(base::ErrorId::kInvalidClientAPIVersion);
  client_versions_.Count(version, entry.route.is_stream);
  if (RequiresLeader(context) && !server_->expects_leader()) {
    if (quorum_wait().MovesLogin(context)) return base::RetryElsewhere();
    // Clients take this error as final, and etcd does not give it before it is ready.
    const bool is_sent_away = context.is_grpc() && !quorum_wait().Has(QuorumWait::Need::kReady);
    return is_sent_away ? quorum_wait().SendAway() : base::ApiError(base::ErrorId::kNoLeader);
  }
  return absl::OkStatus();
}

}  // namespace etcdd::rpc
