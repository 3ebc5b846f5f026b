#pragma once

// Lists the buckets that make up a member's state. Database snapshots, backups, hashes and copies
// all use the one table in buckets.cc, so that none of them misses a bucket.
//
// The feature level says which of etcdd's own buckets and log entries a cluster may have.
// At level 0 it has none, and its state is one that etcd could have.
//
// Thread-safe.

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"

namespace etcdd::mvcc {

using FeatureLevel = uint32_t;
// The highest feature level that this release supports (docs/spec/feature-levels.md).
inline constexpr FeatureLevel kFeatureLevelMax = 3;

// FailedPrecondition, with a text for the operator: `level` is above kFeatureLevelMax.
absl::Status CheckFeatureLevel(FeatureLevel level);
// Returns the level recorded in `view`, or 0 if there is none. Fails as CheckFeatureLevel does.
absl::StatusOr<FeatureLevel> ReadFeatureLevel(const View& view);
void PutFeatureLevel(FeatureLevel level, Batch& batch);
// Returns the level in a record that PutFeatureLevel wrote, and nullopt for any other record.
std::optional<FeatureLevel> FeatureLevelIn(Bucket bucket, std::string_view key,
                                           std::string_view value);

// The format version of a storage directory and of an image. Every release of etcdd refuses a
// version that it does not know, so none works on a state of which it would miss a part.
constexpr uint32_t FormatVersion(FeatureLevel level) { return level + 1; }

// Whether the bucket is part of the replicated state at this level. False for an unused id.
bool IsReplicated(Bucket bucket, FeatureLevel level = kFeatureLevelMax);
// The replicated buckets, sorted by id as in the database and in its snapshots.
std::vector<Bucket> ReplicatedBuckets(FeatureLevel level = kFeatureLevelMax);
// The replicated buckets at the level of `view`, sorted by name as in etcd's files and hashes.
absl::StatusOr<std::vector<Bucket>> ReplicatedBucketsByName(const View& view);

}  // namespace etcdd::mvcc
