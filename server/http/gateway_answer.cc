#include "server/http/gateway_answer.h"

#include <memory>
#include <utility>

#include "absl/strings/str_cat.h"
#include "proto/parse.h"
#include "server/base/status_macros.h"
#include "server/base/text/json_string.h"
#include "server/http/json_codec.h"

namespace etcdd::http {
namespace {

constexpr char kJsonType[] = "application/json";

std::string QuotedMessage(const absl::Status& status) {
  std::string quoted;
  base::AppendJsonString({status.message().data(), status.message().size()}, &quoted);
  return quoted;
}

// {"code":5,"message":"...",...} as in etcd 3.7, followed by the members that etcd 3.5 has instead.
// Patroni reads only those, and without them does not learn that it must log in.
std::string ErrorJson(const absl::Status& status, const std::string& members_of_etcd35) {
  return absl::StrCat("{\"code\":", static_cast<int>(status.code()),
                      ",\"message\":", QuotedMessage(status), ",", members_of_etcd35, "}");
}

}  // namespace

int HttpStatusOf(absl::StatusCode code) {
  switch (code) {
    case absl::StatusCode::kOk: return 200;
    case absl::StatusCode::kCancelled: return 499;
    case absl::StatusCode::kInvalidArgument:
    case absl::StatusCode::kFailedPrecondition:
    case absl::StatusCode::kOutOfRange: return 400;
    case absl::StatusCode::kDeadlineExceeded: return 504;
    case absl::StatusCode::kNotFound: return 404;
    case absl::StatusCode::kAlreadyExists:
    case absl::StatusCode::kAborted: return 409;
    case absl::StatusCode::kPermissionDenied: return 403;
    case absl::StatusCode::kResourceExhausted: return 429;
    case absl::StatusCode::kUnimplemented: return 501;
    case absl::StatusCode::kUnavailable: return 503;
    case absl::StatusCode::kUnauthenticated: return 401;
    case absl::StatusCode::kUnknown:
    case absl::StatusCode::kInternal:
    case absl::StatusCode::kDataLoss:
    default: return 500;
  }
}

std::string ErrorLine(const absl::Status& status) {
  const std::string codes = absl::StrCat("\"grpc_code\":", static_cast<int>(status.code()),
                                         ",\"http_code\":", HttpStatusOf(status.code()));
  return absl::StrCat("{\"error\":", ErrorJson(status, codes), "}\n");
}

net::Http1Response ErrorAnswer(const absl::Status& status) {
  net::Http1Response response;
  response.status = HttpStatusOf(status.code());
  response.content_type = kJsonType;
  if (response.status == 401) {
    // A header is one line.
    std::string text(status.message());
    for (char& c : text) c = c == '\r' || c == '\n' ? ' ' : c;
    response.headers.emplace_back("WWW-Authenticate", std::move(text));
  }
  response.body = ErrorJson(status, "\"error\":" + QuotedMessage(status));
  return response;
}

net::Http1Response StreamErrorAnswer(const absl::Status& status) {
  net::Http1Response response = ErrorAnswer(status);
  response.body = ErrorLine(status);
  return response;
}

net::Http1Response OkAnswer(std::string body) {
  net::Http1Response response;
  response.content_type = kJsonType;
  response.headers.emplace_back("Grpc-Metadata-Content-Type", "application/grpc");
  response.body = std::move(body);
  return response;
}

absl::StatusOr<std::string> WireFromJson(std::string_view json, size_t bytes_max,
                                         const google::protobuf::Message& prototype) {
  const std::unique_ptr<google::protobuf::Message> message(prototype.New());
  ETCDD_RETURN_IF_ERROR(MessageFromJson(json, message.get()));
  std::string wire = message->SerializeAsString();
  if (wire.size() <= bytes_max) return wire;
  return absl::ResourceExhaustedError(absl::StrCat("grpc: received message larger than max (",
                                                   wire.size(), " vs. ", bytes_max, ")"));
}

absl::Status AppendJsonOfWire(std::string_view wire, const google::protobuf::Message& prototype,
                              std::string* out) {
  const std::unique_ptr<google::protobuf::Message> message(prototype.New());
  if (!proto::Parse(wire, message.get())) {
    return absl::InternalError("grpc: failed to unmarshal the received message");
  }
  AppendJson(*message, out);
  return absl::OkStatus();
}

}  // namespace etcdd::http
