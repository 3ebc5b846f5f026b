#include "cmd/etcddutl/lowered_view.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/status_macros.h"
#include "server/membership/cluster_version.h"

namespace etcdd::utl {
namespace {

using membership::Version;
using mvcc::Bucket;

constexpr Version kOldestTarget{3, 4};
// The first one that writes down its storage's version.
constexpr Version kFirstStorageVersion{3, 6};

class LoweredView final : public mvcc::View {
 public:
  LoweredView(std::unique_ptr<const mvcc::View> view, Version target)
      : view_(std::move(view)), target_(target) {}

  absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const override {
    absl::StatusOr<std::string> value = view_->Get(bucket, key);
    if (!value.ok()) return value;
    std::optional<std::string> lowered = Lower(bucket, key, *value);
    if (!lowered) return absl::NotFoundError("not known to the older version");
    return *std::move(lowered);
  }

  absl::Status Scan(Bucket bucket, std::string_view begin, std::string_view end,
                    absl::FunctionRef<bool(std::string_view key, std::string_view value)> visit)
      const override {
    if (bucket != Bucket::kCluster && bucket != Bucket::kMeta) {
      return view_->Scan(bucket, begin, end, visit);
    }
    return view_->Scan(bucket, begin, end, [&](std::string_view key, std::string_view value) {
      const std::optional<std::string> lowered = Lower(bucket, key, value);
      return !lowered || visit(key, *lowered);
    });
  }

 private:
  // nullopt: the record is left out.
  std::optional<std::string> Lower(Bucket bucket, std::string_view key,
                                   std::string_view value) const {
    const bool cluster = bucket == Bucket::kCluster && key == "clusterVersion";
    const bool storage = bucket == Bucket::kMeta && key == "storageVersion";
    if (storage && target_ < kFirstStorageVersion) return std::nullopt;
    if (bucket == Bucket::kCluster && key == "downgrade") return std::nullopt;  // done by this
    if (!cluster && !storage) return std::string(value);
    const std::optional<Version> version = membership::ParseVersion(value);
    return membership::ClusterVersionText(std::min(version.value_or(target_), target_));
  }

  const std::unique_ptr<const mvcc::View> view_;
  const Version target_;
};

}  // namespace

absl::StatusOr<Version> ParseTargetVersion(const std::string& target) {
  const std::optional<Version> version = membership::ParseVersion(target);
  if (!version || *version < kOldestTarget || version->major > kOldestTarget.major) {
    return absl::InvalidArgumentError(
        absl::StrCat("wrong target version \"", target, "\": it is 3.4 or later, such as 3.5"));
  }
  return *version;
}

absl::StatusOr<std::unique_ptr<const mvcc::View>> LowerVersion(
    std::unique_ptr<const mvcc::View> view, const std::string& target) {
  ETCDD_ASSIGN_OR_RETURN(const Version version, ParseTargetVersion(target));
  return std::make_unique<LoweredView>(std::move(view), version);
}

}  // namespace etcdd::utl
