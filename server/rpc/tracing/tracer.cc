#include "server/rpc/tracing/tracer.h"

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/rpc/tracing/operations.h"

namespace etcdd::tracing {
namespace {

constexpr uint64_t kMillion = 1'000'000;
// Of one stream: further keepalives get no span until all are answered.
constexpr size_t kOpenOperationsMax = 64;

// OpenTelemetry blames the server for these, and the client for the others.
bool IsServerError(absl::StatusCode code) {
  using Code = absl::StatusCode;
  return code == Code::kUnknown || code == Code::kDeadlineExceeded ||
         code == Code::kUnimplemented || code == Code::kInternal || code == Code::kUnavailable ||
         code == Code::kDataLoss;
}

}  // namespace

class Tracer::Trace final : public rpc::CallTrace {
 public:
  Trace(Tracer* tracer, const rpc::CallContext& call, const Parent& parent, std::string state)
      : tracer_(tracer),
        method_(call.method()),
        wall_at_zero_(tracer->clock_->Wall() - tracer->clock_->Monotonic()) {
    call_ = {.name = method_.substr(1),
             .attributes = {{"rpc.system.name", std::string("grpc")},
                            {"rpc.method", method_.substr(1)},
                            {"client.address", AsText(call.peer())}},
             .trace = parent.trace,
             .id = tracer->NewId(),
             .parent = parent.span,
             .trace_state = std::move(state),
             .begin = Now(),
             .is_server = true};
    call_.attributes.insert(call_.attributes.end(), tracer->member_.begin(), tracer->member_.end());
  }

  void OnMessage(std::string_view message) override {
    if (ended_) return;
    if (without_span_ > 0 || open_.size() >= kOpenOperationsMax) {
      ++without_span_;
      return;
    }
    std::optional<Operation> operation = DescribeOperation(method_, message);
    if (!operation.has_value()) return;
    Place(call_.id, Now(), &operation->span);
    open_.push_back(*std::move(operation));
  }

  void OnHandlerBegin() override {
    if (depth_++ == 0) outer_ = tracer_->tracker_.Attribute(&progress_);
  }

  void OnHandlerEnd() override {
    if (--depth_ == 0) tracer_->tracker_.Attribute(outer_);
    EndOldest(Operation::Ends::kWithHandler);
  }

  // A stream answers its renewals in order.
  void OnSent() override {
    if (open_.empty() && without_span_ > 0) --without_span_;
    EndOldest(Operation::Ends::kWithAnswer);
  }

  void OnEnd(absl::StatusCode code, const base::Reply& reply) override {
    if (std::exchange(ended_, true)) return;
    if (!open_.empty()) DescribeReply(reply, &open_.front().span);
    if (open_.empty()) SendWaits(call_.id);
    while (!open_.empty()) EndOldest(open_.front().ends);
    const std::string name = absl::StatusCodeToString(code);
    call_.attributes.push_back({"rpc.response.status_code", name});
    if (IsServerError(code)) call_.error = name;
    call_.end = Now();
    tracer_->sink_->Add(std::move(call_));
  }

 private:
  // A jump of the calendar clock does not change how long a span lasts.
  absl::Time Now() const { return wall_at_zero_ + tracer_->clock_->Monotonic(); }

  void Place(uint64_t parent, absl::Time begin, Span* span) const {
    span->trace = call_.trace;
    span->trace_state = call_.trace_state;
    span->id = tracer_->NewId();
    span->parent = parent;
    span->begin = begin;
  }

  void EndOldest(Operation::Ends occasion) {
    if (open_.empty() || open_.front().ends != occasion) return;
    Span span = std::move(open_.front().span);
    open_.erase(open_.begin());
    if (occasion == Operation::Ends::kWithCall) SendWaits(span.id);
    span.end = Now();
    tracer_->sink_->Add(std::move(span));
  }

  void SendWaits(uint64_t parent) {
    for (const std::shared_ptr<Progress>& progress : std::exchange(progress_, {})) {
      for (const Wait& wait : WaitsOf(*progress, tracer_->clock_->Monotonic())) {
        Span span{.name = wait.name, .end = wall_at_zero_ + wait.end};
        Place(parent, wall_at_zero_ + wait.begin, &span);
        if (progress->index != 0) {
          span.attributes.push_back({"raft_index", static_cast<int64_t>(progress->index)});
        }
        if (!wait.finished) span.error = "the call ended during this wait";
        tracer_->sink_->Add(std::move(span));
      }
    }
  }

  Tracer* const tracer_;
  const std::string method_;
  const absl::Time wall_at_zero_;  // of steady time
  Span call_;
  std::vector<Operation> open_;  // oldest first
  ProgressTracker::Held progress_;
  ProgressTracker::Held* outer_ = nullptr;  // of the handler in which this one's runs
  int depth_ = 0;                           // of handlers; one may run itself again
  size_t without_span_ = 0;                 // unanswered messages after those of `open_`
  bool ended_ = false;
};

Tracer::Tracer(const base::Clock* clock, std::unique_ptr<base::Random> random, SpanSink* sink,
               uint64_t samples_per_million, std::vector<Attribute> member)
    : clock_(clock),
      random_(std::move(random)),
      sink_(sink),
      samples_per_million_(samples_per_million),
      member_(std::move(member)),
      tracker_(clock) {}

std::shared_ptr<rpc::CallTrace> Tracer::Begin(const rpc::CallContext& call) {
  const std::optional<std::string_view> header = call.metadata("traceparent");
  if (const std::optional<Parent> parent = header ? ParseTraceParent(*header) : std::nullopt) {
    if (!parent->sampled) return nullptr;
    // It is passed on whole or not at all.
    const std::string_view state = call.metadata("tracestate").value_or("");
    return std::make_shared<Trace>(this, call, *parent,
                                   std::string(AsText(state) == state ? state : ""));
  }
  if (samples_per_million_ == 0 || random_->Next() % kMillion >= samples_per_million_) {
    return nullptr;
  }
  return std::make_shared<Trace>(this, call, Parent{.trace = {NewId(), NewId()}}, "");
}

uint64_t Tracer::NewId() {
  const uint64_t id = random_->Next();
  return id == 0 ? NewId() : id;
}

}  // namespace etcdd::tracing
