#pragma once

// The etcd release that a cluster ran before etcdd, and what follows from it for clients. Older
// patches of etcd allow some requests without a login. The cluster goes on allowing those that
// clients need (AUTH-038). etcd's files do not name the patch, so it is recorded (ADR 0043).
//
// Free functions; thread-safe.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/types/span.h"
#include "server/membership/cluster.h"
#include "server/membership/etcd_release.h"

namespace etcdd::membership {

struct ReplacedEtcd {
  // In rising order of trust.
  enum class Source : uint8_t {
    kAssumed,  // only the minor version is certain
    kStated,   // by the operator
    kSeen,     // in the answer of a running member
  };
  Release release;
  Source source = Source::kAssumed;
  friend bool operator==(const ReplacedEtcd&, const ReplacedEtcd&) = default;
};

// "3.5.16 seen", as in Cluster::replaced_etcd.
std::string RecordText(const ReplacedEtcd& replaced);
std::optional<ReplacedEtcd> ParseRecord(std::string_view text);

// What a member puts into the log.
struct ReplacedEtcdClaim {
  ReplacedEtcd replaced;
  // It is a copy of that member's record, which may be outdated.
  bool is_copy = false;
  friend bool operator==(const ReplacedEtcdClaim&, const ReplacedEtcdClaim&) = default;
};

// Whether the claim takes the place of the record. Among equal sources the last finding counts,
// but among assumptions the oldest release.
bool Overrules(const ReplacedEtcdClaim& claim, const Cluster& cluster);
// The claim of a member that has `found` this at its start.
std::optional<ReplacedEtcdClaim> ClaimOf(const Cluster& cluster, std::optional<ReplacedEtcd> found);
// The record, unless that member has found something more trusted, which the log has yet to bring.
std::optional<ReplacedEtcd> KnownReplacedEtcd(const Cluster& cluster,
                                              std::optional<ReplacedEtcd> found);

// The methods that need no login in a cluster that ran `replaced`, such as "MemberList".
absl::Span<const std::string_view> MethodsWithoutLogin(const Release& replaced);
// Those of --allow-etcd34-clients.
absl::Span<const std::string_view> MethodsOfEtcd34Clients();
// "MemberList, LeaseKeepAlive and Status".
std::string MethodList(absl::Span<const std::string_view> methods);

// Follows a ClusterMemberAttrSetRequest, and sets Cluster::replaced_etcd. Other programs skip it.
std::string ReplacedEtcdField(const ReplacedEtcdClaim& claim);
// nullopt: the serialized request has no such field.
std::optional<ReplacedEtcdClaim> ReplacedEtcdIn(std::string_view request);

}  // namespace etcdd::membership
