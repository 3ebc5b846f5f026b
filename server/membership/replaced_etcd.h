#pragma once

// The etcd release that a cluster ran before etcdd, and what follows from it for clients. Older
// patches of etcd allow some requests without a login. The cluster goes on allowing those that
// clients need (AUTH-038). etcd's files do not name the patch, so it is recorded (ADR 0043).
//
// Free functions; thread-safe.

#include <optional>
#include <string>
#include <string_view>

#include "absl/types/span.h"
#include "server/membership/cluster.h"
#include "server/membership/etcd_release.h"

namespace etcdd::membership {

// The recorded release. Until there is one, it is the release that this member has found beside it
// (`joined`), or else the one that the operator has `stated`. nullopt: none, or it is not known.
std::optional<Release> ReplacedEtcd(const Cluster& cluster, std::optional<Release> joined,
                                    std::optional<Release> stated);

// The methods that need no login in a cluster that ran `replaced`, such as "MemberList".
absl::Span<const std::string_view> MethodsWithoutLogin(const Release& replaced);
// Those of --allow-etcd34-clients.
absl::Span<const std::string_view> MethodsOfEtcd34Clients();
// "MemberList, LeaseKeepAlive and Status".
std::string MethodList(absl::Span<const std::string_view> methods);

// Follows a ClusterMemberAttrSetRequest, and sets Cluster::replaced_etcd. Other programs skip it.
std::string ReplacedEtcdField(const Release& replaced);
// nullopt: the serialized request has no such field.
std::optional<Release> ReplacedEtcdIn(std::string_view request);

}  // namespace etcdd::membership
