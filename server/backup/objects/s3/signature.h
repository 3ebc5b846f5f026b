#pragma once

// AWS Signature Version 4 for S3. libcurl's own is wrong for queries in the releases that Debian
// has. Thread-safe.

#include <map>
#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "server/backup/objects/s3/http_client.h"

namespace etcdd::objects {

struct Credentials {
  std::string access_key;
  std::string secret_key;
  std::string session_token;  // of temporary credentials
};

// Names and values, not encoded. Names need no encoding.
using Query = std::map<std::string, std::string>;

// Encodes all but letters, digits and "-._~"; a path keeps its slashes.
std::string EncodePath(std::string_view path);
std::string EncodeValue(std::string_view value);
// In the order and the form that the signature wants.
std::string EncodeQuery(const Query& query);

// Adds Host, the date, the body's hash, the token and Authorization. All headers are signed.
// Requires: the target comes from EncodePath and EncodeQuery.
void Sign(const Credentials& credentials, const std::string& region, absl::Time now,
          HttpRequest* request);

}  // namespace etcdd::objects
