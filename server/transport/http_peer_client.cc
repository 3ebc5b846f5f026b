#include "server/transport/http_peer_client.h"

#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "server/net/http1/http1_client.h"
#include "server/net/timer_queue.h"
#include "server/transport/identity.h"
#include "server/transport/limits.h"

namespace etcdd::transport {
namespace {

// From "member ID of cluster ID", the answer to GET /etcdd/identity. All zero for any other text.
membership::PeerIdentity ParseIdentityPage(const std::string& text) {
  const std::vector<std::string> words = absl::StrSplit(text, absl::MaxSplits(' ', 5));
  if (words.size() != 5 || words[0] != "member") return {};
  return {ParseId(words[4]).value_or(0), ParseId(words[1]).value_or(0)};
}

}  // namespace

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
    url_wait_ = left / static_cast<int64_t>(urls_.size() - next_);
    url_deadline_ = loop().now() + url_wait_;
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
    asked_as_ = owner_->IdentityFor(request_);
    if (request_.cluster_id != 0) {
      request.headers.emplace_back(membership::kPeerIdentityHeader,
                                   membership::EncodePeerIdentity(asked_as_));
    }
    step_ = Step::kQuestion;
    reply_ = server::PeerReply();
    client_->Send(std::move(request), this);
  }

 private:
  // What is being asked on the connection.
  enum class Step { kQuestion, kIdentityPage, kMembersPage };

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
    reply_.sender = SenderOf(headers);
  }
  void OnBody(std::string_view piece) override {
    if (reply_.body.size() + piece.size() > kReplyBytesMax) {
      return GiveUpUrl(absl::UnavailableError(absl::StrCat(url_, ": answer too long")));
    }
    reply_.body.append(piece);
  }
  void OnEnd() override {
    const auto self = shared_from_this();
    if (request_.cluster_id == 0) return Finish(std::move(reply_));
    membership::PeerIdentity& peer = pool_->PeerOf(client_);
    if (step_ == Step::kQuestion) {
      answer_ = std::move(reply_);
      if (answer_.sender.member_id != 0) return Verify();
      if (peer.cluster_id == 0 && answer_.status == 503) {
        client_->Close();
        return Finish(std::move(answer_));
      }
      if (peer.cluster_id == 0) return AskWhoIsThere(Step::kIdentityPage, "/etcdd/identity");
    } else if (step_ == Step::kIdentityPage && reply_.status == 404) {
      return AskWhoIsThere(Step::kMembersPage, "/members");
    } else if (reply_.status == 200 && reply_.sender.member_id == 0) {
      // A member that names itself here did not send the answer, which named nobody.
      peer = step_ == Step::kIdentityPage ? ParseIdentityPage(reply_.body) : reply_.sender;
    }
    answer_.sender = peer;
    Verify();
  }
  // The answer came in time, so these round trips get a time of their own.
  void AskWhoIsThere(Step step, const char* path) {
    if (step_ == Step::kQuestion) timer_.Schedule(&loop().timers(), loop().now() + url_wait_);
    step_ = step;
    reply_ = server::PeerReply();
    net::Http1ClientRequest request;
    request.target = path;
    client_->Send(std::move(request), this);
  }
  void Verify() {
    const absl::Status verified =
        membership::VerifyAnswer(asked_as_, answer_.sender, answer_.status);
    // A refusal by etcd may come from another member of this cluster.
    const bool in_doubt =
        answer_.sender.member_id == 0 && answer_.status >= 400 && answer_.status != 404;
    if (!verified.ok() || in_doubt) {
      client_->Close();
      pool_->CloseIdle();
    }
    if (verified.ok()) return Finish(std::move(answer_));
    reply_ = server::PeerReply();
    // A member that waits with leftover data knows better than we do what is wrong.
    const bool waits = answer_.sender.activity == membership::Activity::kWaitsWithData;
    const absl::string_view why =
        waits ? absl::StripAsciiWhitespace(answer_.body) : verified.message();
    OnFailed(absl::Status(verified.code(), absl::StrCat(url_, ": ", why)));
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
  absl::Duration url_wait_;
  absl::Duration url_deadline_;
  ConnectionPool* pool_ = nullptr;  // of `url_`
  std::shared_ptr<void> place_;     // in the pool's queue
  std::shared_ptr<net::Http1Client> client_;
  bool on_used_connection_ = false;
  membership::PeerIdentity asked_as_;
  Step step_ = Step::kQuestion;
  server::PeerReply reply_;   // what is arriving
  server::PeerReply answer_;  // to the question, until it is verified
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
