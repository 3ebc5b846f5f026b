#pragma once

// Converts an error response of S3 or STS to a status. Thread-safe.

#include <initializer_list>
#include <string_view>

#include "absl/status/status.h"
#include "server/backup/objects/s3/documents.h"
#include "server/backup/objects/s3/http_client.h"

namespace etcdd::objects {

// Returns a status with a code from object_store.h, the server's message and any known remedy.
// `error` is empty if the response had none. A server may quote the request, so `secrets` are
// redacted.
absl::Status ExplainRefusal(const HttpAnswer& answer, const ServiceError& error,
                            std::initializer_list<std::string_view> secrets);

}  // namespace etcdd::objects
