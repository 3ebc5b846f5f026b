// Wraps a view, and replaces one small bucket with records held in memory. Thread-safe.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "mvcc/backend/view.h"

namespace etcdd::mvcc {

using BucketRecords = std::map<std::string, std::string, std::less<>>;

absl::StatusOr<BucketRecords> ReadBucket(const View& view, Bucket bucket);
std::unique_ptr<const View> WithBucket(std::unique_ptr<const View> view, Bucket bucket,
                                       BucketRecords records);

}  // namespace etcdd::mvcc
