#pragma once

// Parses the XML responses of S3 and STS, a role's credentials in JSON, and AWS's shared
// credentials file.
//
// A document that is cut or is not the expected one gives Unavailable, since a server may break off
// an answer after its status 200. No error quotes a document. Thread-safe.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/backup/objects/object_store.h"
#include "server/backup/objects/s3/signature.h"

namespace etcdd::objects {

struct ServiceError {
  std::string code;
  std::string message;
};

// Nothing when `xml` is not an error of S3 or STS.
std::optional<ServiceError> ParseServiceError(std::string_view xml);

struct ObjectPage {
  std::vector<ObjectInfo> objects;  // by their whole keys
  Query next;                       // asks for the next page; empty on the last
};
absl::StatusOr<ObjectPage> ParseObjectPage(std::string_view xml);

struct UploadPage {
  struct Upload {
    std::string key;
    std::string id;
    absl::Time begun;
  };
  std::vector<Upload> uploads;
  Query next;
};
absl::StatusOr<UploadPage> ParseUploadPage(std::string_view xml);

absl::StatusOr<std::string> ParseUploadId(std::string_view xml);

// These build the body of a CompleteMultipartUpload request, and check its response.
std::string CompletionRequest(const std::vector<std::string>& etags);
absl::Status CheckCompletion(std::string_view xml);

struct TemporaryCredentials {
  Credentials credentials;
  absl::Time end;
};
absl::StatusOr<TemporaryCredentials> ParseAssumedRole(std::string_view xml);
// The answer of a container's agent or of the metadata service.
absl::StatusOr<TemporaryCredentials> ParseRoleJson(std::string_view json);

// The keys of `profile` in a file like ~/.aws/credentials; empty where it has none. It takes the
// forms that AWS's libraries for Go or Python take: ":" for "=", quotes, comments after a value.
Credentials ParseSharedFile(std::string_view text, std::string_view profile);

}  // namespace etcdd::objects
