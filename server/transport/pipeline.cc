#include "server/transport/pipeline.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "server/transport/limits.h"
#include "server/transport/peer_caller.h"

namespace etcdd::transport {

// One connection, and the message that is under way on it.
class Pipeline::Worker final : private PeerCaller {
 public:
  explicit Worker(Pipeline* pipeline)
      : PeerCaller(pipeline->context_, pipeline->host_), pipeline_(pipeline) {}

  bool idle() const { return !busy_; }

  void Send(const raft::Message& message) {
    busy_ = true;
    own_ = message.from == pipeline_->context_->self.id;
    PeerHost& host = *pipeline_->host_;
    const std::string url = host.PickUrl();
    if (client_ == nullptr || url != url_) {
      url_ = url;
      Context& context = *pipeline_->context_;
      const absl::Status status = Connect(context.timeouts.read);
      if (!status.ok()) return context.Post([this, status] { OnFailed(status); });
    }
    net::Http1ClientRequest request;
    request.method = "POST";
    request.target = "/raft";
    request.headers = RequestHeaders(pipeline_->context_->self);
    request.headers.emplace_back("Content-Type", "application/protobuf");
    AppendMessage(message, &request.body);
    host.metrics().sent_bytes->Add(request.body.size());
    Ask(std::move(request));
  }

  using PeerCaller::Disconnect;

 private:
  void OnEnd() override {
    // A message passed on for a member that was removed is refused too, and says nothing about us.
    if (status_ == 204 || status_ == 200 || (status_ == 403 && !own_)) {
      busy_ = false;
      pipeline_->host_->OnActive();
      pipeline_->Pump();
      return;
    }
    absl::StripAsciiWhitespace(&text_);
    if (status_ == 403 || status_ == 410) pipeline_->context_->ReportRemoved();
    OnFailed(absl::UnavailableError(
        absl::StrCat("unexpected http status ", status_, " while posting to ", url_, ": ", text_)));
  }

  void OnFailed(const absl::Status& status) override {
    busy_ = false;
    Disconnect();
    PeerHost& host = *pipeline_->host_;
    host.metrics().sent_failures->Add();
    host.OnUrlFailed(url_);
    host.OnInactive(status);
    host.OnLost();
    pipeline_->Pump();
  }

  Pipeline* const pipeline_;
  bool busy_ = false;
  bool own_ = false;  // the message under way is this member's, not one that it passes on
};

Pipeline::Pipeline(Context* context, PeerHost* host) : context_(context), host_(host) {
  for (size_t i = 0; i < kPipelineWorkers; ++i) workers_.push_back(std::make_unique<Worker>(this));
}

Pipeline::~Pipeline() = default;

bool Pipeline::Send(raft::Message message) {
  const bool bulk =
      message.type == raft::MessageType::kApp || message.type == raft::MessageType::kProp;
  // Each queue has its own limit. After a pause or a partition, the answers to old heartbeats fill
  // one, and nobody repeats a proposal that is dropped.
  std::deque<raft::Message>& queue = bulk ? bulk_ : urgent_;
  if (stopped_ || queue.size() >= kPipelineQueueMax) return false;
  queue.push_back(std::move(message));
  Pump();
  return true;
}

raft::Message Pipeline::TakeNext() {
  std::deque<raft::Message>& queue = urgent_.empty() ? bulk_ : urgent_;
  raft::Message message = std::move(queue.front());
  queue.pop_front();
  return message;
}

void Pipeline::Pump() {
  for (const auto& worker : workers_) {
    if (stopped_ || empty()) return;
    if (worker->idle()) worker->Send(TakeNext());
  }
}

void Pipeline::Stop() {
  stopped_ = true;
  urgent_.clear();
  bulk_.clear();
  for (const auto& worker : workers_) worker->Disconnect();
}

}  // namespace etcdd::transport
