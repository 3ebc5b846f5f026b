#include "server/backup/objects/s3/role_service.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "server/backup/objects/messages.h"
#include "server/backup/objects/s3/refusal.h"
#include "server/base/status_macros.h"
#include "server/base/text/typed_text.h"

namespace etcdd::objects {
namespace {

constexpr size_t kCredentialFileBytesMax = size_t{256} << 10;
// Outside of EC2 nothing answers, and the error about missing credentials waits this long.
constexpr absl::Duration kMetadataTimeMax = absl::Seconds(3);

absl::StatusOr<std::string> ReadToken(const RoleService& service, base::FileSystem& fs) {
  if (service.token_file.empty()) return service.token;
  const absl::StatusOr<std::string> text = ReadCredentialFile(fs, service.token_file);
  if (!text.ok()) return absl::PermissionDeniedError(text.status().message());
  return std::string(absl::StripAsciiWhitespace(base::WithoutByteOrderMark(*text)));
}

absl::StatusOr<TemporaryCredentials> AskSts(const RoleService& service, const std::string& token,
                                            HttpClient& http) {
  const std::string form = EncodeQuery({{"Action", "AssumeRoleWithWebIdentity"},
                                        {"Version", "2011-06-15"},
                                        {"RoleArn", service.role},
                                        {"RoleSessionName", service.session_name},
                                        {"WebIdentityToken", token}});
  const HttpRequest request{.method = "POST",
                            .endpoint = service.endpoint,
                            .target = "/",
                            .headers = {{"content-type", "application/x-www-form-urlencoded"}},
                            .body = form};
  ETCDD_ASSIGN_OR_RETURN(const HttpAnswer answer, http.Send(request));
  const std::optional<ServiceError> error = ParseServiceError(answer.body);
  if (answer.status == 200 && !error.has_value()) return ParseAssumedRole(answer.body);
  const absl::Status refused = ExplainRefusal(answer, error.value_or(ServiceError{}), {token});
  return absl::IsUnavailable(refused) ? refused : absl::PermissionDeniedError(refused.message());
}

// A proxy would see the credentials, and cannot reach an address of this machine's link.
HttpRequest DirectRequest(const RoleService& service, const char* method, std::string target) {
  HttpRequest request;
  request.method = method;
  request.endpoint = service.endpoint;
  request.target = std::move(target);
  request.may_use_proxy = false;
  return request;
}

// No error quotes the body, which may repeat a token.
absl::StatusOr<std::string> BodyOf(const absl::StatusOr<HttpAnswer>& answer, const char* remedy) {
  ETCDD_RETURN_IF_ERROR(answer.status());
  if (answer->status == 200) return std::string(absl::StripAsciiWhitespace(answer->body));
  const std::string text = absl::StrCat("HTTP ", answer->status);
  if (answer->status >= 500 || answer->status == 429) return absl::UnavailableError(text);
  return absl::PermissionDeniedError(absl::StrCat(text, "; ", remedy));
}

absl::Status SetToken(const char* header, const std::string& token, HttpRequest* request) {
  if (!std::all_of(token.begin(), token.end(), absl::ascii_isprint)) {
    return absl::PermissionDeniedError("the token is not one line of ASCII");
  }
  if (!token.empty()) request->headers[header] = token;
  return absl::OkStatus();
}

absl::StatusOr<TemporaryCredentials> AskContainerAgent(const RoleService& service,
                                                       const std::string& token, HttpClient& http) {
  HttpRequest request = DirectRequest(service, "GET", service.target);
  ETCDD_RETURN_IF_ERROR(SetToken("authorization", token, &request));
  ETCDD_ASSIGN_OR_RETURN(
      const std::string json,
      BodyOf(http.Send(request), "check the token, and that the pod or task has a role"));
  return ParseRoleJson(json);
}

absl::StatusOr<TemporaryCredentials> AskMetadataService(const RoleService& service,
                                                        HttpClient& http) {
  HttpRequest request = DirectRequest(service, "PUT", "/latest/api/token");
  request.headers = {{"x-aws-ec2-metadata-token-ttl-seconds", "60"}};
  request.time_max = kMetadataTimeMax;
  const absl::StatusOr<HttpAnswer> session = http.Send(request);
  if (absl::IsUnavailable(session.status())) {
    return absl::NotFoundError(absl::StrCat(
        session.status().message(), "; a container on EC2 needs a metadata hop limit of 2"));
  }
  ETCDD_ASSIGN_OR_RETURN(const std::string token,
                         BodyOf(session, "turn on the instance's metadata service, version 2"));
  request.method = "GET";
  request.target = "/latest/meta-data/iam/security-credentials/";
  request.headers.clear();
  ETCDD_RETURN_IF_ERROR(SetToken("x-aws-ec2-metadata-token", token, &request));
  constexpr const char* kRemedy = "attach an IAM role to the instance";
  ETCDD_ASSIGN_OR_RETURN(const std::string role, BodyOf(http.Send(request), kRemedy));
  if (role.empty() || !IsMadeOf(role, "+=,.@_-")) {
    return absl::PermissionDeniedError(absl::StrCat("the answer names no role; ", kRemedy));
  }
  request.target += role;
  ETCDD_ASSIGN_OR_RETURN(const std::string json, BodyOf(http.Send(request), kRemedy));
  return ParseRoleJson(json);
}

}  // namespace

absl::StatusOr<TemporaryCredentials> AskForRole(const RoleService& service, base::FileSystem& fs,
                                                HttpClient& http) {
  const auto ask = [&]() -> absl::StatusOr<TemporaryCredentials> {
    if (service.kind == RoleService::Kind::kInstance) return AskMetadataService(service, http);
    ETCDD_ASSIGN_OR_RETURN(const std::string token, ReadToken(service, fs));
    return service.kind == RoleService::Kind::kContainer ? AskContainerAgent(service, token, http)
                                                         : AskSts(service, token, http);
  };
  absl::StatusOr<TemporaryCredentials> role = ask();
  if (role.ok()) return role;
  constexpr const char* kNames[] = {"web identity", "container credentials", "instance profile"};
  return Within(kNames[static_cast<size_t>(service.kind)], role.status());
}

absl::StatusOr<std::string> ReadCredentialFile(base::FileSystem& fs, const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const auto file, fs.Open(path, base::OpenMode::kRead));
  std::string text;
  ETCDD_RETURN_IF_ERROR(file->ReadAt(0, kCredentialFileBytesMax, &text));
  return text;
}

}  // namespace etcdd::objects
