#pragma once

// Downloads and uploads S3 objects, with one request for each piece. So a failure repeats only one
// piece, and no connection waits for a slow caller.

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "server/backup/objects/object_store.h"
#include "server/backup/objects/s3/bucket_client.h"

namespace etcdd::objects {

// A download asks for this much at a time, so that it repeats only one range after a failure.
inline constexpr uint64_t kRangeBytes = uint64_t{4} << 20;

// `client` must outlive these. `key` begins with the prefix.

// Returns a reader that downloads by range requests. It fetches the first range before it returns.
// A read gives Unavailable if the object was replaced meanwhile.
absl::StatusOr<std::unique_ptr<ObjectReader>> NewDownload(BucketClient* client, std::string key,
                                                          uint64_t first_range_bytes);

// One PUT for a short object, a multipart upload for a long one.
std::unique_ptr<ObjectWriter> NewUpload(BucketClient* client, std::string key);

// OK when the upload is gone already.
absl::Status AbortUpload(BucketClient* client, const std::string& key, const std::string& id);

}  // namespace etcdd::objects
