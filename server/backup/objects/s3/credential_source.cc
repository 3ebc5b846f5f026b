#include "server/backup/objects/s3/credential_source.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "server/backup/objects/messages.h"
#include "server/backup/objects/s3/role_service.h"
#include "server/base/status_macros.h"

namespace etcdd::objects {
namespace {

constexpr absl::Duration kRenewalLeadMax = absl::Minutes(15);

}  // namespace

CredentialSource::CredentialSource(CredentialSettings settings, base::FileSystem* fs,
                                   const base::Clock* clock, HttpClient* http)
    : settings_(std::move(settings)), fs_(fs), clock_(clock), http_(http) {}

absl::StatusOr<Credentials> CredentialSource::Get() {
  absl::StatusOr<Credentials> found = settings_.fixed;
  if (settings_.fixed.access_key.empty()) {
    found = settings_.shared_file.empty() ? GetOfRole() : GetOfSharedFileOrRole();
  }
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
  return had_role_;
}

absl::StatusOr<Credentials> CredentialSource::GetOfSharedFileOrRole() {
  const absl::StatusOr<std::string> text = ReadCredentialFile(*fs_, settings_.shared_file);
  Credentials keys = ParseSharedFile(text.value_or(""), settings_.profile);
  if (!keys.access_key.empty() && !keys.secret_key.empty()) return keys;
  absl::StatusOr<Credentials> role = absl::PermissionDeniedError("one of its two keys is missing");
  if (keys.access_key.empty() && keys.secret_key.empty()) role = GetOfRole();
  if (!absl::IsPermissionDenied(role.status())) return role;
  return absl::PermissionDeniedError(absl::StrCat(
      "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
      "AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, or put keys into the shared file (",
      text.ok() ? absl::StrCat(settings_.shared_file, " has none for the profile ",
                               Printable(settings_.profile))
                : std::string(text.status().message()),
      "); ", role.status().message()));
}

absl::StatusOr<Credentials> CredentialSource::GetOfRole() {
  if (!settings_.service.ok()) {
    return absl::PermissionDeniedError(settings_.service.status().message());
  }
  const absl::MutexLock lock(&mu_);
  if (role_.has_value() && clock_->Wall() < renew_at_) return role_->credentials;
  absl::StatusOr<TemporaryCredentials> renewed = AskForRole(*settings_.service, *fs_, *http_);
  const absl::Time now = clock_->Wall();
  if (renewed.ok()) {
    role_ = *std::move(renewed);
    had_role_ = true;
  } else if (!role_.has_value() || now >= role_->end) {
    if (!absl::IsNotFound(renewed.status())) return renewed.status();
    // A service that has answered before exists, and may answer again.
    return had_role_ ? absl::UnavailableError(renewed.status().message())
                     : absl::PermissionDeniedError(renewed.status().message());
  }
  // After a failure the old ones serve on, and the next attempt comes when half their time is over.
  renew_at_ = role_->end - std::min(kRenewalLeadMax, (role_->end - now) / 2);
  return role_->credentials;
}

}  // namespace etcdd::objects
