#include "server/backup/objects/s3/refusal.h"

#include <string>

#include "absl/strings/cord.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "server/backup/objects/messages.h"

namespace etcdd::objects {
namespace {

using Code = absl::StatusCode;

struct KnownRefusal {
  std::string_view name;
  Code code;
  const char* remedy;
  const char* payload = nullptr;
};

constexpr KnownRefusal kKnownRefusals[] = {
    {"NoSuchKey", Code::kNotFound, ""},
    {"NoSuchUpload", Code::kNotFound, ""},
    {"NoSuchBucket", Code::kFailedPrecondition, "; create the bucket, or correct the URL"},
    {"RequestTimeTooSkewed", Code::kFailedPrecondition, "; set this machine's clock"},
    {"AuthorizationHeaderMalformed", Code::kFailedPrecondition, "; check the region"},
    {"InvalidObjectState", Code::kFailedPrecondition, "; bring the object back from cold storage",
     kColdStoragePayload},
    {"InvalidAccessKeyId", Code::kPermissionDenied, "; check the access key"},
    {"XAdminUserNotFound", Code::kPermissionDenied, "; check the access key"},  // of versitygw
    {"SignatureDoesNotMatch", Code::kPermissionDenied, "; check the secret key"},
    {"ExpiredToken", Code::kPermissionDenied, "; renew the credentials"},
    {"ExpiredTokenException", Code::kPermissionDenied, "; renew the token"},
    {"InvalidToken", Code::kPermissionDenied, "; check the session token"},
    {"InvalidIdentityToken", Code::kPermissionDenied, "; check the token and the role"},
    {"ObjectLockedByBucketPolicy", Code::kPermissionDenied, "; wait until the lock ends"},  // of R2
    // These come with a status that would not ask for another attempt.
    {"BadDigest", Code::kUnavailable, ""},
    {"IDPCommunicationError", Code::kUnavailable, ""},
    {"IncompleteBody", Code::kUnavailable, ""},
    {"KMS.ThrottlingException", Code::kUnavailable, ""},
    {"OperationAborted", Code::kUnavailable, ""},
    {"QuotaExceeded", Code::kUnavailable, "; raise the bucket's quota"},  // of Ceph
    {"RequestTimeout", Code::kUnavailable, ""},
    {"SlowDown", Code::kUnavailable, ""},
    {"Throttling", Code::kUnavailable, ""},
    {"XAmzContentSHA256Mismatch", Code::kUnavailable, ""},
    {"XMinioAdminBucketQuotaExceeded", Code::kUnavailable, "; raise the bucket's quota"},
};

// AWS has codes such as KMS.DisabledException, and MinIO such as kms:KeyNotFound. A policy's
// refusal is a plain AccessDenied, whose message names the action.
bool IsAboutKmsKey(const ServiceError& error) {
  return absl::StartsWithIgnoreCase(error.code, "kms") ||
         (error.code == "AccessDenied" && absl::StrContains(error.message, "perform: kms:"));
}

KnownRefusal Classify(int status, const ServiceError& error) {
  const std::string_view name = error.code;
  for (const KnownRefusal& known : kKnownRefusals) {
    if (known.name == name) return known;
  }
  if (status < 500 && status != 429 && IsAboutKmsKey(error)) {
    return {name, Code::kPermissionDenied,
            "; enable the object's KMS key, and allow kms:Decrypt and kms:GenerateDataKey on it",
            kKmsKeyPayload};
  }
  if (status == 401 || status == 403 || name == "AccessDenied") {
    return {name, Code::kPermissionDenied, "; check the credentials and their permissions"};
  }
  if (status < 300 || status >= 500 || status == 408 || status == 409 || status == 429) {
    return {name, Code::kUnavailable, ""};
  }
  // Also a bare 404, which a proxy may send: it does not prove that an object is absent.
  return {name, Code::kFailedPrecondition, "; check the endpoint and the region"};
}

}  // namespace

absl::Status ExplainRefusal(const HttpAnswer& answer, const ServiceError& error,
                            std::initializer_list<std::string_view> secrets) {
  const KnownRefusal known = Classify(answer.status, error);
  std::string words = error.code;
  if (!error.message.empty()) absl::StrAppend(&words, ": ", error.message);
  if (const std::string region = answer.Header("x-amz-bucket-region");
      !region.empty() && known.code == Code::kFailedPrecondition) {
    absl::StrAppend(&words, " (the bucket is in the region ", region, ")");
  }
  // A shorter one is found by chance, and the gaps in the words would give it away.
  constexpr size_t kSecretBytesMin = 4;
  for (const std::string_view secret : secrets) {
    if (secret.size() < kSecretBytesMin) continue;
    words = absl::StrReplaceAll(words, {{Abseil(secret), "***"}, {EncodeValue(secret), "***"}});
  }
  absl::Status status(known.code, absl::StrCat("HTTP ", answer.status, words.empty() ? "" : " ",
                                               Printable(words), known.remedy));
  if (known.payload != nullptr) status.SetPayload(known.payload, absl::Cord());
  return status;
}

}  // namespace etcdd::objects
