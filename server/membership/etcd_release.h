#pragma once

// The etcd releases that can share a cluster with etcdd. In a cluster that etcd created, etcdd
// emulates that minor version, the "level", until the cluster version rises above it. Until then,
// members of that etcd can rejoin.
//
// Values; free functions are thread-safe.

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/membership/cluster.h"
#include "server/membership/cluster_version.h"

namespace etcdd::membership {

// etcd 3.4 accepts other log entries than later releases, and etcdd never leads its members.
inline constexpr Version kEtcd34{3, 4};
inline constexpr Version kEtcd35{3, 5};
// Up to 3.6, a member with no waiting client removes a Txn's ranges before it checks the Txn.
inline constexpr Version kEtcd36{3, 6};
// etcdd's own log format and rules are those of this version.
inline constexpr Version kOwnLevel{3, 7};

// A range of patch releases that apply the log identically. `patch` is the one that etcdd
// advertises for the range. The choice matters: etcd opens no streams to newer members, and raises
// the cluster version once no member advertises an older one.
struct Release {
  Version level;
  int patch = 0;
  friend auto operator<=>(const Release&, const Release&) = default;
};

// Whether the release is at most patch 3.4.41, 3.5.27 or 3.6.8. Unlike later ones, these accept:
// - some requests without a login (replaced_etcd.h);
// - a Txn whose sender lacks permission for its nested Txns, for the previous values that its puts
//   return, or for the keys attached to their leases (AUTH-031);
// - a Txn that exceeds the quota, if all its puts are in nested Txns (KV-080).
// They also list a learner as a voter once its URLs have changed (CLUS-011).
bool IsLenient(const Release& release);

// Returns the range that contains a version such as "3.6.17". FailedPrecondition, with a text for
// the operator: etcdd cannot share a cluster with that version.
absl::StatusOr<Release> ParseRelease(std::string_view text);
// Keeps the patch, and takes unsupported ones too. nullopt: it is no release of 3.4 or later.
std::optional<Release> ParseExactRelease(std::string_view text);
// "3.6.17", which ParseRelease takes.
std::string ReleaseText(const Release& release);
// The newest supported range of `level`. It is advertised when the patch is unknown.
Release NewestRelease(Version level);

// The release that etcdd advertises, which caps the cluster version. It is `joined`, the peers'
// release when this member joined, until the migration finishes or the cluster version exceeds it.
Release NamedRelease(const Cluster& cluster, std::optional<Release> joined);

// The release whose rules decide how entries are applied. A downgrade does not change it, because
// etcd's members keep the rules of their binary. It is older than NamedRelease while this member
// applies entries that an older etcd wrote before it joined.
Release ReleaseOf(const Cluster& cluster, std::optional<Release> joined);

// The oldest etcd that must understand a new entry. A downgrade lowers it.
Version WrittenLevel(const Cluster& cluster, std::optional<Release> joined);

// Whether entries without etcdd's mark (apply/wire.h) count as written by etcd. Otherwise they
// count as written by etcdd 0.2, whose entries look the same but apply differently in two cases.
bool SharesLogWithEtcd(const Cluster& cluster, std::optional<Release> joined);

// Follows the ClusterMemberAttrSetRequest that sets Cluster::met_etcd. It is field 1000 with the
// value 1, which other programs skip.
inline constexpr std::string_view kMetEtcd = "\xc0\x3e\x01";

// Follows the ClusterVersionSetRequest that finishes a migration. It is field 1000 with the value
// 1, which other programs skip.
inline constexpr std::string_view kFinishesMigration = "\xc0\x3e\x01";

}  // namespace etcdd::membership
