// Failpoints from outside, as gofail has it. In the environment, GOFAIL_FAILPOINTS arms some from
// the start ("name=terms;name=terms"), and GOFAIL_HTTP ("127.0.0.1:22381") opens a port for them:
//
//   GET /             a line "name=terms" for each point
//   PUT /NAME         arms it with the terms of the body
//   GET /NAME         its terms; 404 while it is not armed
//   GET /NAME/count   how often it was passed since it was armed
//   DELETE /NAME      disarms it
//
// The port has a thread of its own: it answers while a failpoint holds up the member's.

#include <cstdlib>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/strip.h"
#include "server/base/clock.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/base/strand.h"
#include "server/config/url.h"
#include "server/http/response.h"
#include "server/net/event_loop.h"
#include "server/net/front_door.h"
#include "tests/failpoints/table.h"

namespace etcdd::server {
namespace {

constexpr char kPointsVariable[] = "GOFAIL_FAILPOINTS";
constexpr char kAddressVariable[] = "GOFAIL_HTTP";

net::Http1Response FailpointText(std::string text) {
  net::Http1Response response;
  response.content_type = http::kPlainText;
  response.body = std::move(text);
  return response;
}

// What a PUT or DELETE came to.
net::Http1Response FailpointChange(const absl::Status& status) {
  if (status.ok()) return {.status = 204, .content_type = {}, .headers = {}, .body = {}};
  const std::string text(status.message());
  return http::ErrorText(absl::IsNotFound(status) ? 404 : 400, text);
}

net::Http1Response ShowFailpoints(absl::string_view path) {
  const bool count = absl::ConsumeSuffix(&path, "/count");
  std::string lines;
  for (const base::FailpointState& point : base::ListFailpoints()) {
    if (path.empty()) absl::StrAppend(&lines, point.name, "=", point.terms, "\n");
    if (point.name != path) continue;
    if (count) return FailpointText(absl::StrCat(point.hits));
    if (!point.terms.empty()) return FailpointText(point.terms + "\n");
    return http::ErrorText(404, "this failpoint is not armed");
  }
  return path.empty() ? FailpointText(std::move(lines)) : http::NotFound();
}

net::Http1Response AnswerFailpoints(const net::Http1Request& request) {
  absl::string_view path = request.target;
  absl::ConsumePrefix(&path, "/");
  const std::string name(path);
  if (request.method == "GET") return ShowFailpoints(path);
  if (request.method == "PUT") return FailpointChange(base::ArmFailpoint(name, request.body));
  if (request.method == "DELETE") return FailpointChange(base::DisarmFailpoint(name));
  return http::MethodNotAllowed("GET, PUT, DELETE");
}

bool IsLoopback(const Url& url) {
  return url.host == "localhost" || url.host == "::1" || absl::StartsWith(url.host, "127.");
}

class FailpointPort {
 public:
  FailpointPort() = default;
  ~FailpointPort() {
    if (thread_ != nullptr) loop_->Stop();
    thread_.reset();
  }
  FailpointPort(const FailpointPort&) = delete;
  FailpointPort& operator=(const FailpointPort&) = delete;

  absl::Status Listen(const char* address);

 private:
  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  net::Http1Handler handler_;
  std::optional<net::EventLoop> loop_;
  std::optional<net::FrontDoor> door_;
  std::unique_ptr<base::Strand> thread_;  // runs the loop
};

absl::Status FailpointPort::Listen(const char* address) {
  ETCDD_ASSIGN_OR_RETURN(const Url url, ParseUrl(absl::StrCat("http://", address)));
  if (!IsLoopback(url)) {
    return absl::InvalidArgumentError(
        absl::StrCat(kAddressVariable, "=", address,
                     ": whoever reaches this port can stop the member, so it is "
                     "opened on the loopback interface only, such as 127.0.0.1:22381"));
  }
  handler_ = [](std::shared_ptr<net::Http1Exchange> exchange) {
    exchange->Respond(AnswerFailpoints(exchange->request()));
  };
  net::FrontDoorOptions options;
  options.http1.handler = &handler_;
  loop_.emplace(clock_.get());
  door_.emplace(&*loop_, options);
  net::ListenOptions pages;
  pages.grpc = false;
  ETCDD_RETURN_IF_ERROR(door_->Listen(url.ToString(), pages));
  thread_ = base::NewThreadStrand("etcdd-failpoint");
  thread_->Post([this] { loop_->Run(); });
  ETCDD_LOG(kInfo, "serving failpoints", {{"address", url.ToString()}});
  return absl::OkStatus();
}

}  // namespace
}  // namespace etcdd::server

absl::StatusOr<std::shared_ptr<void>> etcdd::base::StartFailpoints() {
  if (const char* const points = std::getenv(server::kPointsVariable)) {
    ETCDD_RETURN_IF_ERROR(ArmFailpoints(points));
  }
  const auto port = std::make_shared<server::FailpointPort>();
  if (const char* const address = std::getenv(server::kAddressVariable)) {
    ETCDD_RETURN_IF_ERROR(port->Listen(address));
  }
  return port;
}
