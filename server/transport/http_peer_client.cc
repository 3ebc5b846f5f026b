#include "server/transport/http_peer_client.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/net/http1/http1_client.h"
#include "server/net/timer_queue.h"
#include "server/transport/limits.h"

namespace etcdd::transport {

// Shared: it leaves its client's set while its own callbacks run.
class HttpPeerClient::Question final : public std::enable_shared_from_this<Question>,
                                       public ConnectionPool::Borrower,
                                       private net::Http1AnswerHandler {
 public:
  Question(HttpPeerClient* owner, std::vector<std::string> urls, server::PeerRequest request,
           absl::Duration timeout, Done done)
      : owner_(owner),
        urls_(std::move(urls)),
        request_(std::move(request)),
        deadline_(owner->dialer_->loop().now() + timeout),
        done_(std::move(done)),
        timer_([this] {
          const auto self = shared_from_this();
          if (on_used_connection_) pool_->CloseIdle();
          GiveUpUrl(absl::UnavailableError(absl::StrCat(url_, ": i/o timeout")));
        }) {}
  ~Question() {
    if (client_ != nullptr) client_->Close();
  }

  void TryNext() {
    Close();
    const absl::Duration left = deadline_ - loop().now();
    if (next_ >= urls_.size() || left <= absl::ZeroDuration()) return Finish(error_);
    url_deadline_ = loop().now() + left / static_cast<int64_t>(urls_.size() - next_);
    timer_.Schedule(&loop().timers(), url_deadline_);
    url_ = urls_[next_++];
    const auto target = net::ParseDialUrl(url_);
    if (!target.ok()) {
      error_ = absl::UnavailableError(target.status().message());
      return TryNext();
    }
    pool_ = &owner_->pools_.try_emplace(url_, owner_->dialer_, *target).first->second;
    const bool repeatable = request_.repeatable || request_.method == "GET";
    Borrow(repeatable ? ConnectionPool::Wanted::kAny : ConnectionPool::Wanted::kUnused);
  }

  void OnConnection(std::shared_ptr<net::Http1Client> client) override {
    place_ = nullptr;
    client_ = std::move(client);
    on_used_connection_ = client_->connected();
    // A little less than the timer, so that the error tells what the dial was waiting for.
    client_->SetDialWait(url_deadline_ - loop().now() - absl::Milliseconds(1));
    net::Http1ClientRequest request;
    request.method = request_.method;
    request.target = request_.path;
    request.headers = request_.headers;
    if (!request_.content_type.empty()) {
      request.headers.emplace_back("Content-Type", request_.content_type);
    }
    request.body.Append(request_.body);
    reply_ = server::PeerReply();
    client_->Send(std::move(request), this);
  }

 private:
  net::EventLoop& loop() const { return owner_->dialer_->loop(); }

  void Borrow(ConnectionPool::Wanted wanted) {
    place_ = std::make_shared<bool>();
    pool_->Borrow(std::shared_ptr<Borrower>(place_, this), wanted);
  }

  void GiveBack() {
    place_ = nullptr;
    on_used_connection_ = false;
    if (client_ != nullptr) pool_->GiveBack(std::exchange(client_, nullptr));
  }

  void Close() {
    timer_.Cancel();
    GiveBack();
  }

  void GiveUpUrl(absl::Status status) {
    const auto self = shared_from_this();
    error_ = std::move(status);
    TryNext();
  }

  void OnHead(int status, const net::Http1Headers& headers) override {
    reply_.status = status;
    reply_.cluster_id = net::FindHeader(headers, "X-Etcd-Cluster-ID");
  }
  void OnBody(std::string_view piece) override {
    if (reply_.body.size() + piece.size() > kReplyBytesMax) {
      return GiveUpUrl(absl::UnavailableError(absl::StrCat(url_, ": answer too long")));
    }
    reply_.body.append(piece);
  }
  void OnEnd() override {
    const auto self = shared_from_this();
    Finish(std::move(reply_));
  }
  void OnFailed(const absl::Status& status) override {
    if (!on_used_connection_ || reply_.status != 0) return GiveUpUrl(status);
    GiveBack();
    Borrow(ConnectionPool::Wanted::kUnused);
  }

  void Finish(absl::StatusOr<server::PeerReply> result) {
    const auto self = shared_from_this();
    Close();
    owner_->questions_.erase(self);
    std::exchange(done_, nullptr)(std::move(result));
  }

  HttpPeerClient* const owner_;
  const std::vector<std::string> urls_;
  const server::PeerRequest request_;
  const absl::Duration deadline_;
  Done done_;
  size_t next_ = 0;
  std::string url_;
  absl::Duration url_deadline_;
  ConnectionPool* pool_ = nullptr;  // of `url_`
  std::shared_ptr<void> place_;     // in the pool's queue
  std::shared_ptr<net::Http1Client> client_;
  bool on_used_connection_ = false;
  server::PeerReply reply_;
  absl::Status error_ = absl::UnavailableError("no peer URL to ask");
  net::Timer timer_;
};

HttpPeerClient::HttpPeerClient(net::Dialer* dialer) : dialer_(dialer) {}

HttpPeerClient::~HttpPeerClient() = default;

void HttpPeerClient::Ask(std::vector<std::string> urls, server::PeerRequest request,
                         absl::Duration timeout, Done done) {
  const auto question = std::make_shared<Question>(this, std::move(urls), std::move(request),
                                                   timeout, std::move(done));
  questions_.insert(question);
  // Posted: `done` is not called from within Ask.
  dialer_->loop().Post([weak = std::weak_ptr<Question>(question)] {
    if (const auto self = weak.lock()) self->TryNext();
  });
}

}  // namespace etcdd::transport
