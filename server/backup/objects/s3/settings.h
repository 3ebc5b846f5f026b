#pragma once

// Determines a bucket's endpoint, region and source of credentials, from the URL and the standard
// AWS environment variables. Thread-safe.

#include <functional>
#include <string>

#include "absl/status/statusor.h"
#include "server/backup/objects/s3/signature.h"
#include "server/backup/objects/store_url.h"

namespace etcdd::objects {

// The value of a variable; empty when it is not set.
using Environment = std::function<std::string(const char* name)>;

// The service that issues a role's temporary credentials.
struct RoleService {
  enum class Kind { kWebIdentity, kContainer, kInstance };

  Kind kind = Kind::kWebIdentity;
  Endpoint endpoint;
  std::string token_file;
  // For kContainer: the request's path, and the token to send if `token_file` is empty.
  std::string target;
  std::string token;
  // For kWebIdentity.
  std::string role;
  std::string session_name;
};

// The first of these that has credentials is used.
struct CredentialSettings {
  Credentials fixed;

  std::string shared_file;  // empty with a web identity
  std::string profile;

  // An error says why no service can be used. It is reported only if the shared file has no keys.
  absl::StatusOr<RoleService> service;
};

struct S3Settings {
  std::string description;  // s3://BUCKET/PREFIX
  Endpoint bucket;          // the bucket's name is in its host or in its path
  std::string prefix;       // empty, or ends with a slash
  std::string region;
  std::string ca_file;
  HttpHeaders creation_headers;  // for the requests that create an object
  CredentialSettings credentials;
};

// InvalidArgument names the parameter or variable, not its value.
absl::StatusOr<S3Settings> ResolveS3Settings(const StoreUrl& url, const Environment& environment);

}  // namespace etcdd::objects
