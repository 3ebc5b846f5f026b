#pragma once

// The version a cluster agrees on: the lowest that all members speak, raised when the last member
// was upgraded and lowered only by a downgrade (CLUS-040..051).
//
// Values; free functions are thread-safe.

#include <compare>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/membership/cluster.h"

namespace etcdd::membership {

// Major and minor: what compatibility is about.
struct Version {
  int major = 0;
  int minor = 0;
  friend auto operator<=>(const Version&, const Version&) = default;
};

// The oldest version of a cluster that members of 3.x can be in.
inline constexpr Version kMinClusterVersion{3, 0};

// "3.7", "3.7.1", "3.7.0-rc.1+build"; nullopt for anything else.
std::optional<Version> ParseVersion(std::string_view text);
// "3.7.0", as the cluster's version is written.
std::string ClusterVersionText(Version version);
// "3.7".
std::string ShortText(Version version);

// A feature level as the log and other members get to see it: "1000.1.0+etcdd-feature-level". Every
// etcd and every etcdd without feature levels takes it for a cluster version that is too new, and
// stops or does not join (ADR 0013).
std::string FeatureLevelText(mvcc::FeatureLevel level);
// nullopt: `text` is a real version, or none.
std::optional<mvcc::FeatureLevel> ParseFeatureLevel(std::string_view text);

// The version to propose, if it is to change. `server_versions`: of each member, nullopt where it
// is not known. `current` is empty while undecided.
std::optional<std::string> DecideClusterVersion(
    std::string_view current, const Downgrade& downgrade,
    const std::vector<std::optional<Version>>& server_versions);

// Whether all members run the target of the downgrade, so that it is done.
bool DowngradeIsDone(const Downgrade& downgrade,
                     const std::vector<std::optional<Version>>& server_versions);

// FailedPrecondition, with a text for operators, when this server is too old for `cluster`
// (CLUS-042).
absl::Status CheckServerVersion(const Cluster& cluster);

// CLUS-044: the cluster's, once that is one whose storage has a version.
std::string StorageVersion(const Cluster& cluster);

// The target of a downgrade of `cluster`, checked; etcd's errors (CLUS-050).
absl::StatusOr<Version> CheckDowngradeTarget(const Cluster& cluster, std::string_view target);

}  // namespace etcdd::membership
