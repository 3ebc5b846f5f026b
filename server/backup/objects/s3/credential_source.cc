#include "server/backup/objects/s3/credential_source.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "server/backup/objects/messages.h"
#include "server/backup/objects/s3/refusal.h"
#include "server/base/status_macros.h"

namespace etcdd::objects {
namespace {

constexpr absl::Duration kRenewalLeadMax = absl::Minutes(15);
constexpr size_t kCredentialFileBytesMax = size_t{256} << 10;

absl::StatusOr<std::string> ReadCredentialFile(base::FileSystem& fs, const std::string& path) {
  ETCDD_ASSIGN_OR_RETURN(const auto file, fs.Open(path, base::OpenMode::kRead));
  std::string text;
  ETCDD_RETURN_IF_ERROR(file->ReadAt(0, kCredentialFileBytesMax, &text));
  return text;
}

}  // namespace

CredentialSource::CredentialSource(CredentialSettings settings, base::FileSystem* fs,
                                   const base::Clock* clock, HttpClient* http)
    : settings_(std::move(settings)), fs_(fs), clock_(clock), http_(http) {}

absl::StatusOr<Credentials> CredentialSource::Get() {
  absl::StatusOr<Credentials> found = settings_.fixed;
  if (!settings_.token_file.empty()) found = GetOfRole();
  if (!settings_.shared_file.empty()) found = ReadSharedFile();
  ETCDD_RETURN_IF_ERROR(found.status());
  // These two go into headers.
  const std::string sent = found->access_key + found->session_token;
  if (!std::all_of(sent.begin(), sent.end(), absl::ascii_isgraph)) {
    return absl::PermissionDeniedError(
        "the access key or the session token has a blank or a character that is not ASCII");
  }
  return found;
}

bool CredentialSource::Expire() {
  const absl::MutexLock lock(&mu_);
  role_.reset();
  return !settings_.token_file.empty();
}

absl::StatusOr<Credentials> CredentialSource::ReadSharedFile() const {
  const absl::StatusOr<std::string> text = ReadCredentialFile(*fs_, settings_.shared_file);
  Credentials found = ParseSharedFile(text.value_or(""), settings_.profile);
  if (!found.access_key.empty() && !found.secret_key.empty()) return found;
  return absl::PermissionDeniedError(absl::StrCat(
      "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
      "AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, or put keys into the shared file (",
      text.ok() ? absl::StrCat(settings_.shared_file, " has none for the profile ",
                               Printable(settings_.profile))
                : std::string(text.status().message()),
      ")"));
}

absl::StatusOr<Credentials> CredentialSource::GetOfRole() {
  const absl::MutexLock lock(&mu_);
  if (role_.has_value() && clock_->Wall() < renew_at_) return role_->credentials;
  absl::StatusOr<TemporaryCredentials> renewed = AssumeRole();
  const absl::Time now = clock_->Wall();
  if (renewed.ok()) {
    role_ = *std::move(renewed);
  } else if (!role_.has_value() || now >= role_->end) {
    return Within("web identity", renewed.status());
  }
  // After a failure the old ones serve on, and the next attempt comes when half their time is over.
  renew_at_ = role_->end - std::min(kRenewalLeadMax, (role_->end - now) / 2);
  return role_->credentials;
}

absl::StatusOr<TemporaryCredentials> CredentialSource::AssumeRole() const {
  const absl::StatusOr<std::string> text = ReadCredentialFile(*fs_, settings_.token_file);
  if (!text.ok()) return absl::PermissionDeniedError(text.status().message());
  const std::string token(absl::StripAsciiWhitespace(*text));
  const std::string form = EncodeQuery({{"Action", "AssumeRoleWithWebIdentity"},
                                        {"Version", "2011-06-15"},
                                        {"RoleArn", settings_.role},
                                        {"RoleSessionName", settings_.session_name},
                                        {"WebIdentityToken", token}});
  const HttpRequest request{.method = "POST",
                            .endpoint = settings_.sts,
                            .target = "/",
                            .headers = {{"content-type", "application/x-www-form-urlencoded"}},
                            .body = form};
  ETCDD_ASSIGN_OR_RETURN(const HttpAnswer answer, http_->Send(request));
  const std::optional<ServiceError> error = ParseServiceError(answer.body);
  if (answer.status == 200 && !error.has_value()) return ParseAssumedRole(answer.body);
  const absl::Status refused = ExplainRefusal(answer, error.value_or(ServiceError{}), {token});
  return absl::IsUnavailable(refused) ? refused : absl::PermissionDeniedError(refused.message());
}

}  // namespace etcdd::objects
