#include "mvcc/backend/buckets.h"

#include <algorithm>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

constexpr std::string_view kFeatureLevelKey = "featureLevel";

struct Row {
  std::string_view name;
  // From this level on it is part of the replicated state. nullopt: each member has its own.
  std::optional<FeatureLevel> replicated_from;
};

// A switch, so that a bucket without a row does not compile.
std::optional<Row> RowOf(Bucket bucket) {
  // clang-format off
  switch (bucket) {
    case Bucket::kAlarm:          return Row{"alarm", 0};
    case Bucket::kAuth:           return Row{"auth", 0};
    case Bucket::kAuthRoles:      return Row{"authRoles", 0};
    case Bucket::kAuthUsers:      return Row{"authUsers", 0};
    case Bucket::kCluster:        return Row{"cluster", 0};
    case Bucket::kKey:            return Row{"key", 0};
    case Bucket::kLease:          return Row{"lease", 0};
    case Bucket::kMembers:        return Row{"members", 0};
    case Bucket::kMembersRemoved: return Row{"members_removed", 0};
    case Bucket::kMeta:           return Row{"meta", 0};
    case Bucket::kIndex:          return Row{"index", std::nullopt};
    case Bucket::kEtcdd:          return Row{"etcdd", 1};
  }
  // clang-format on
  return std::nullopt;
}

}  // namespace

std::string_view BucketName(Bucket bucket) {
  const std::optional<Row> row = RowOf(bucket);
  ETCDD_CHECK(row.has_value());
  return row->name;
}

absl::Status CheckFeatureLevel(FeatureLevel level) {
  if (level <= kFeatureLevelMax) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrCat("the cluster uses feature level ", level,
                                                    ", and this etcdd supports up to ",
                                                    kFeatureLevelMax, "; run a newer etcdd"));
}

absl::StatusOr<FeatureLevel> ReadFeatureLevel(const View& view) {
  const absl::StatusOr<std::string> value = view.Get(Bucket::kEtcdd, kFeatureLevelKey);
  if (absl::IsNotFound(value.status())) return FeatureLevel{0};
  ETCDD_RETURN_IF_ERROR(value.status());
  const auto level = FeatureLevelIn(Bucket::kEtcdd, kFeatureLevelKey, *value);
  if (!level.has_value()) return absl::DataLossError("the recorded feature level is no number");
  ETCDD_RETURN_IF_ERROR(CheckFeatureLevel(*level));
  return *level;
}

void PutFeatureLevel(FeatureLevel level, Batch& batch) {
  batch.Put(Bucket::kEtcdd, kFeatureLevelKey, absl::StrCat(level));
}

std::optional<FeatureLevel> FeatureLevelIn(Bucket bucket, std::string_view key,
                                           std::string_view value) {
  if (bucket != Bucket::kEtcdd || key != kFeatureLevelKey) return std::nullopt;
  FeatureLevel level = 0;
  if (!absl::SimpleAtoi(absl::string_view(value.data(), value.size()), &level)) return std::nullopt;
  return level;
}

bool IsReplicated(Bucket bucket, FeatureLevel level) {
  const std::optional<Row> row = RowOf(bucket);
  return row.has_value() && row->replicated_from.has_value() && *row->replicated_from <= level;
}

std::vector<Bucket> ReplicatedBuckets(FeatureLevel level) {
  std::vector<Bucket> buckets;
  for (int id = 0; id < kBucketIdEnd; ++id) {
    const auto bucket = static_cast<Bucket>(id);
    if (IsReplicated(bucket, level)) buckets.push_back(bucket);
  }
  return buckets;
}

absl::StatusOr<std::vector<Bucket>> ReplicatedBucketsByName(const View& view) {
  ETCDD_ASSIGN_OR_RETURN(const FeatureLevel level, ReadFeatureLevel(view));
  std::vector<Bucket> buckets = ReplicatedBuckets(level);
  std::sort(buckets.begin(), buckets.end(),
            [](Bucket a, Bucket b) { return BucketName(a) < BucketName(b); });
  return buckets;
}

}  // namespace etcdd::mvcc
