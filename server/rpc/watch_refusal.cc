#include "server/rpc/watch_refusal.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/api_error.h"
#include "server/base/retry_elsewhere.h"
#include "server/rpc/proxied_connection.h"

namespace etcdd::rpc {
namespace {

// The codes of refusals, with their names in Go.
constexpr std::pair<absl::StatusCode, const char*> kRefusalCodes[] = {
    {absl::StatusCode::kInvalidArgument, "InvalidArgument"},
    {absl::StatusCode::kPermissionDenied, "PermissionDenied"},
    {absl::StatusCode::kResourceExhausted, "ResourceExhausted"},
    {absl::StatusCode::kUnauthenticated, "Unauthenticated"},
};

std::string ReasonPrefix(const char* code_name) {
  return absl::StrCat("rpc error: code = ", code_name, " desc = ");
}

bool IsLoginError(const absl::Status& status) {
  return base::IsApiError(status, base::ErrorId::kInvalidAuthToken) ||
         base::IsApiError(status, base::ErrorId::kAuthOldRevision) ||
         base::IsApiError(status, base::ErrorId::kUserEmpty);
}

bool IsGoClientOrProxy(const CallContext& client) {
  if (!client.is_grpc()) return false;
  // A program with its own interceptor, such as etcd's proxy, sends no version.
  return client.metadata(base::kClientVersionKey).has_value() ||
         client.metadata("user-agent").value_or("").find("grpc-go/") != std::string_view::npos;
}

}  // namespace

std::string CancelReason(const absl::Status& refusal) {
  const char* code_name = kRefusalCodes[0].second;
  for (const auto& [code, name] : kRefusalCodes) {
    if (code == refusal.code()) code_name = name;
  }
  return absl::StrCat(ReasonPrefix(code_name), refusal.message());
}

absl::Status RefusalOf(std::string_view cancel_reason) {
  for (const auto& [code, name] : kRefusalCodes) {
    const std::string prefix = ReasonPrefix(name);
    if (cancel_reason.starts_with(prefix)) {
      return {code, std::string(cancel_reason.substr(prefix.size()))};
    }
  }
  return absl::OkStatus();
}

bool IsAccessError(const absl::Status& status) {
  return IsLoginError(status) || base::IsApiError(status, base::ErrorId::kPermissionDenied);
}

bool EndsEmptyStream(const CallContext& client, const absl::Status& refusal, bool is_half_closed) {
  // These two report the refusal. The Go client can deadlock if its stream fails right after one.
  if (refusal.ok() || IsGoClientOrProxy(client)) return false;
  // A stream's token never changes.
  return is_half_closed || IsLoginError(refusal);
}

absl::Status EndOfWatches(const CallContext& client, const absl::Status& error) {
  const bool resumes = IsAccessError(error) && client.is_grpc() && !IsProxy(client);
  return resumes ? absl::UnavailableError(error.message()) : error;
}

}  // namespace etcdd::rpc
