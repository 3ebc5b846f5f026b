#pragma once

// What a refusal of S3 or STS means for the caller. Thread-safe.

#include <initializer_list>
#include <string_view>

#include "absl/status/status.h"
#include "server/backup/objects/s3/documents.h"
#include "server/backup/objects/s3/http_client.h"

namespace etcdd::objects {

// An error with a code of object_store.h, the server's words and a remedy. `error` is empty when
// the answer had none. A server may quote the request, so `secrets` are cut out of its words.
absl::Status ExplainRefusal(const HttpAnswer& answer, const ServiceError& error,
                            std::initializer_list<std::string_view> secrets);

}  // namespace etcdd::objects
