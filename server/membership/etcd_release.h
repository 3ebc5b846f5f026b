#pragma once

// Releases of etcd whose members can be in one cluster with members of etcdd. A cluster that etcd's
// members made lives by the rules of their minor version, its level, until its own version has
// risen above that: so members of that etcd can come back.
//
// Values; free functions are thread-safe.

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"
#include "server/membership/cluster.h"
#include "server/membership/cluster_version.h"

namespace etcdd::membership {

// Up to 3.4 its members differ in what they take from the log, and etcdd never leads them.
inline constexpr Version kEtcd34{3, 4};
inline constexpr Version kEtcd35{3, 5};
// Up to 3.6 members on which no client waits leave the ranges of a Txn out before they check it.
inline constexpr Version kEtcd36{3, 6};
// Its log and its rules are etcdd's own.
inline constexpr Version kOwnLevel{3, 7};

// Patches of a minor version that decide everything in the log alike, by the one that members of
// etcdd name among them. Members of etcd open no streams to newer ones, and raise the cluster's
// version once nobody names an older one.
struct Release {
  Version level;
  int patch = 0;
  friend auto operator<=>(const Release&, const Release&) = default;
};

// Up to 3.5.27, and from 3.6.0 to 3.6.8, members let pass what later ones refuse:
// - a Txn whose sender may not do what Txns inside it do, see the old values that its puts ask for,
//   or write the keys of the leases they name (AUTH-031);
// - a Txn without room for it, if all its puts are in Txns inside it (KV-080).
// And they list a learner as a voter once its URLs were changed (CLUS-011).
bool IsLenient(const Release& release);

// Of members that say they are this ("3.6.17"). FailedPrecondition, with a text for the operator:
// etcdd cannot be with them.
absl::StatusOr<Release> ParseRelease(std::string_view text);
// "3.6.17", which ParseRelease takes.
std::string ReleaseText(const Release& release);
// The one that is named when nothing but the level is known.
Release NewestRelease(Version level);

// What members of etcdd in `cluster` name; its version does not rise above that. `joined`: what the
// others were when this member joined. It counts until the migration is finished.
Release NamedRelease(const Cluster& cluster, std::optional<Release> joined);

// By whose rules the log is applied. A downgrade does not change them: members of etcd keep the
// rules of their program. Older than the one that is named for the part of the log that an older
// etcd wrote before this member came.
Release ReleaseOf(const Cluster& cluster, std::optional<Release> joined);

// The oldest etcd that must understand a new entry. A downgrade lowers it.
Version WrittenLevel(const Cluster& cluster, std::optional<Release> joined);

// Whether entries without etcdd's mark (apply/wire.h) are taken for etcd's. If not, they are taken
// for those of etcdd 0.2, which look the same and which it decides otherwise in two cases.
bool SharesLogWithEtcd(const Cluster& cluster, std::optional<Release> joined);

// Follows the ClusterMemberAttrSetRequest that sets Cluster::met_etcd. It is field 1000 with the
// value 1, which other programs skip.
inline constexpr std::string_view kMetEtcd = "\xc0\x3e\x01";

// Follows the ClusterVersionSetRequest that finishes a migration. It is field 1000 with the value
// 1, which other programs skip.
inline constexpr std::string_view kFinishesMigration = "\xc0\x3e\x01";

}  // namespace etcdd::membership
