#include "server/proxy/pages.h"

#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/http/health_text.h"
#include "server/net/http1/http1_client.h"

namespace etcdd::proxy {
namespace {

constexpr char kPlainText[] = "text/plain; charset=utf-8";
// The proxy does not know how far apart the members are. A follower's read takes up to four round
// trips, and those of a healthy cluster may take two seconds.
constexpr absl::Duration kHealthWaitMax = absl::Seconds(10);

void Answer(net::Http1Exchange& exchange, int status, std::string body,
            std::string type = kPlainText) {
  net::Http1Response response;
  response.status = status;
  response.content_type = std::move(type);
  response.body = std::move(body);
  exchange.Respond(std::move(response));
}

// `status` is that of a read.
void AnswerHealth(net::Http1Exchange& exchange, const absl::Status& status) {
  // With authentication on, a member refuses the proxy's read, which is an answer too.
  const bool healthy = status.ok() || absl::IsPermissionDenied(status) ||
                       status.message() == base::ApiError(base::ErrorId::kUserEmpty).message();
  if (healthy) return Answer(exchange, 200, http::HealthText(""));
  const std::string reason = absl::IsDeadlineExceeded(status) ? "context deadline exceeded"
                                                              : std::string(status.message());
  Answer(exchange, 503, http::HealthText(absl::StrCat("GET ERROR:", reason)) + "\n");
}

// Fetches one page of a member. Holds itself until it has answered.
class Fetch final : public net::Http1AnswerHandler {
 public:
  static void Begin(net::Dialer* dialer, net::DialTarget target, const char* path,
                    std::shared_ptr<net::Http1Exchange> exchange) {
    auto fetch = std::make_shared<Fetch>();
    fetch->self_ = fetch;
    fetch->exchange_ = std::move(exchange);
    net::Http1Client::Options options;
    options.dialer = dialer;
    net::Http1ClientRequest request;
    request.target = path;
    options.target = std::move(target);
    fetch->client_ = net::Http1Client::New(std::move(options));
    fetch->client_->Send(std::move(request), fetch.get());
  }

  void OnHead(int status, const net::Http1Headers& headers) override {
    status_ = status;
    type_ = net::FindHeader(headers, "content-type");
  }
  void OnBody(std::string_view piece) override { body_ += piece; }
  void OnEnd() override { End(status_, std::move(body_), std::move(type_)); }
  void OnFailed(const absl::Status& /*status*/) override {
    End(500, "Internal server error\n", kPlainText);
  }

 private:
  void End(int status, std::string body, std::string type) {
    const std::shared_ptr<Fetch> self = std::move(self_);
    client_->Close();
    Answer(*exchange_, status, std::move(body), std::move(type));
  }

  std::shared_ptr<Fetch> self_;
  std::shared_ptr<net::Http1Exchange> exchange_;
  std::shared_ptr<net::Http1Client> client_;
  int status_ = 0;
  std::string type_;
  std::string body_;
};

}  // namespace

void Pages::Serve(std::shared_ptr<net::Http1Exchange> exchange) {
  const std::string path(exchange->request().path());
  const bool health = path == "/health" || path == "/proxy/health";
  const bool metrics = path == "/metrics" || path == "/proxy/metrics";
  if (!health && !metrics) return Answer(*exchange, 404, "404 page not found\n");
  if (exchange->request().method != "GET") return Answer(*exchange, 405, "Method Not Allowed\n");
  if (health) return ServeHealth(std::move(exchange));
  if (path == "/metrics") return ServeMemberMetrics(std::move(exchange));
  process_.Sample([this, exchange = std::move(exchange)] {
    Answer(*exchange, 200, metrics_->TextPage(), base::Metrics::kTextPageType);
  });
}

void Pages::ServeHealth(std::shared_ptr<net::Http1Exchange> exchange) {
  // The read would wait for a connection, and a probe would learn the cause late or never.
  if (const absl::Status reachable = upstream_->reachability(); !reachable.ok()) {
    return AnswerHealth(*exchange, reachable);
  }
  etcdserverpb::RangeRequest request;
  request.set_key("a");
  RequestStart start;
  start.method = "/etcdserverpb.KV/Range";
  start.deadline = upstream_->loop().now() + kHealthWaitMax;
  upstream_->Ask(std::move(start), request.SerializeAsString(), true,
                 [exchange = std::move(exchange)](const absl::Status& status, const auto&) {
                   AnswerHealth(*exchange, status);
                 });
}

void Pages::ServeMemberMetrics(std::shared_ptr<net::Http1Exchange> exchange) {
  const std::vector<const net::DialTarget*> targets = upstream_->connected();
  if (targets.empty()) return Answer(*exchange, 500, "Internal server error\n");
  Fetch::Begin(dialer_, *targets.front(), "/metrics", std::move(exchange));
}

}  // namespace etcdd::proxy
