#include "server/backup/objects/s3/bucket_client.h"

#include <algorithm>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/backup/objects/digests.h"
#include "server/backup/objects/messages.h"
#include "server/backup/objects/s3/documents.h"
#include "server/backup/objects/s3/refusal.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::objects {
namespace {

// The pause before another attempt is random below a bound, which doubles between these.
constexpr uint64_t kPauseBoundMillisecondsMin = 100;
constexpr uint64_t kPauseBoundMillisecondsMax = 5000;
// When the log first says that a request waits, and how often after that.
constexpr absl::Duration kFirstNoticeAfter = absl::Seconds(1);
constexpr absl::Duration kNoticeInterval = absl::Seconds(30);

HttpRequest Address(const Endpoint& bucket, const BucketRequest& request) {
  HttpRequest http{.method = request.method,
                   .endpoint = bucket,
                   .target = "",
                   .headers = request.headers,
                   .body = request.body};
  if (!request.key.empty() || bucket.path.empty()) http.target = "/" + EncodePath(request.key);
  if (!request.query.empty()) http.target += "?" + EncodeQuery(request.query);
  if (http.method == "PUT" || http.method == "POST") {
    http.headers.emplace("content-type", "application/octet-stream");
  }
  // Buckets with Object Lock want it.
  if (const std::string md5 = http.method == "PUT" ? Md5(http.body) : ""; !md5.empty()) {
    http.headers["content-md5"] = absl::Base64Escape(md5);
  }
  if (request.has_wrong_digest)
    http.headers["content-md5"] = absl::Base64Escape("not the real MD5");
  return http;
}

}  // namespace

BucketClient::BucketClient(S3Settings settings, const StoreOptions& options)
    : settings_(std::move(settings)),
      options_(options),
      http_(clock_.get(), settings_.ca_file, options.stall_timeout),
      credentials_(settings_.credentials, fs_.get(), clock_.get(), &http_) {}

absl::Status BucketClient::Call(const BucketRequest& request,
                                absl::FunctionRef<absl::Status(HttpAnswer&)> accept) {
  const absl::Duration begun = clock_->Monotonic();
  absl::Duration notice_after = kFirstNoticeAfter;
  uint64_t bound = kPauseBoundMillisecondsMin;
  int other_failures = 0;  // those that are no outage
  for (int attempt = 1;; ++attempt) {
    bool expired = false;
    absl::StatusOr<HttpAnswer> answer = Attempt(request, &expired);
    absl::Status status = answer.ok() ? accept(*answer) : answer.status();
    if (status.ok()) {
      answered_ = true;
      return status;
    }
    const std::string name =
        request.key.empty() ? "" : "/" + Printable(request.key.substr(settings_.prefix.size()));
    status = Within(absl::StrCat(request.action, " on ", settings_.description, name), status);
    if (!absl::IsUnavailable(status) && !(expired && credentials_.Expire())) return status;

    const absl::Duration waited = clock_->Monotonic() - begun;
    const bool is_outage = answered_ && absl::IsUnavailable(answer.status());
    if (!is_outage && ++other_failures >= options_.attempts_max) return status;
    if (waited >= options_.retry_time) {
      if (attempt >= options_.attempts_max) return status;
    } else if (is_outage && waited >= notice_after) {
      notice_after = waited + kNoticeInterval;
      const absl::Duration left = absl::Ceil(options_.retry_time - waited, absl::Seconds(1));
      ETCDD_LOG(kWarn, "the store is unavailable; waiting and trying again",
                {{"giving-up-in", base::LogDuration(left)}, base::LogField(status)});
    }
    ETCDD_RETURN_IF_ERROR(http_.Pause(absl::Milliseconds(NextRandom() % bound)));
    bound = std::min(2 * bound, kPauseBoundMillisecondsMax);
  }
}

uint64_t BucketClient::NextRandom() {
  const absl::MutexLock lock(&mu_);
  return random_->Next();
}

absl::StatusOr<HttpAnswer> BucketClient::Attempt(const BucketRequest& request, bool* expired) {
  ETCDD_ASSIGN_OR_RETURN(const Credentials credentials, credentials_.Get());
  HttpRequest http = Address(settings_.bucket, request);
  Sign(credentials, settings_.region, clock_->Wall(), &http);
  ETCDD_ASSIGN_OR_RETURN(HttpAnswer answer, http_.Send(http));
  const bool succeeded = answer.status / 100 == 2;
  // An object may look like an error. An empty one has no range, which is what 416 says.
  if (request.headers.contains("range") && (succeeded || answer.status == 416)) return answer;
  const std::optional<ServiceError> error = ParseServiceError(answer.body);
  if (succeeded && !error.has_value()) return answer;
  if (request.has_wrong_digest && error && error->code.ends_with("Digest")) return answer;
  if (error.has_value() || answer.status >= 500 || answer.status == 429) answered_ = true;
  *expired = error.has_value() && error->code == "ExpiredToken";
  return ExplainRefusal(
      answer, error.value_or(ServiceError{}),
      {credentials.session_token, credentials.secret_key, credentials.access_key});
}

}  // namespace etcdd::objects
