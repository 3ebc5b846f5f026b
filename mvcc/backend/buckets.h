#pragma once

// Which buckets a member's state has. Images, backups, hashes and copies all take them from the one
// table in buckets.cc.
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
#include "mvcc/backend/backend.h"

namespace etcdd::mvcc {

using FeatureLevel = uint32_t;
// The highest that this program understands (docs/reference/feature-levels.md).
inline constexpr FeatureLevel kFeatureLevelMax = 3;

// FailedPrecondition, with a text for the operator: `level` is above kFeatureLevelMax.
absl::Status CheckFeatureLevel(FeatureLevel level);
// Of a state; fails as CheckFeatureLevel does.
absl::StatusOr<FeatureLevel> ReadFeatureLevel(const View& view);
void PutFeatureLevel(FeatureLevel level, Batch& batch);
// nullopt: this is not the record that PutFeatureLevel writes.
std::optional<FeatureLevel> FeatureLevelIn(Bucket bucket, std::string_view key,
                                           std::string_view value);

// The format version of a storage directory and of an image. Every release of etcdd refuses a
// version that it does not know, so none works on a state of which it would miss a part.
constexpr uint32_t FormatVersion(FeatureLevel level) { return level + 1; }

// Whether all members have the bucket alike at this level. False for an id that is not in use.
bool IsReplicated(Bucket bucket, FeatureLevel level = kFeatureLevelMax);
// All those, by id: the order of storage and images.
std::vector<Bucket> ReplicatedBuckets(FeatureLevel level = kFeatureLevelMax);
// Those at the level of `view`, by name: the order of etcd's database files and hashes.
absl::StatusOr<std::vector<Bucket>> ReplicatedBucketsByName(const View& view);

}  // namespace etcdd::mvcc
