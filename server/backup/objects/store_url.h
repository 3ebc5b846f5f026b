#pragma once

// Parses the URLs of object stores and HTTP endpoints. A URL that holds a credential is refused,
// and no error repeats any part of a URL but its scheme. Thread-safe.

#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/base/text/percent.h"

namespace etcdd::objects {

struct StoreUrl {
  enum class Kind { kDirectory, kS3 };

  Kind kind = Kind::kDirectory;
  // A directory's absolute path, without a final slash; or an S3 prefix, with one unless empty.
  std::string path;
  std::string bucket;
  // Parameters; empty where not given.
  std::string endpoint;
  std::string region;
  std::string style;  // "path" or "virtual"
  std::string sse;    // server-side encryption
  std::string sse_kms_key_id;

  // Without the parameters.
  std::string Description() const;
};

absl::StatusOr<StoreUrl> ParseStoreUrl(std::string_view url);

// Where an HTTP service is.
struct Endpoint {
  std::string scheme;  // "http" or "https"
  std::string host;    // with the port, unless that is the scheme's own
  std::string path;    // empty, or begins and does not end with a slash

  std::string ToString() const { return scheme + "://" + host + path; }
};

absl::StatusOr<Endpoint> ParseEndpoint(std::string_view url);

using base::IsMadeOf;

}  // namespace etcdd::objects
