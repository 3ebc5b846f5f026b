#pragma once

// What a member says of itself at GET /version among peers.
//
// A value; the function is thread-safe.

#include <optional>
#include <string>

#include "server/membership/cluster_version.h"
#include "server/membership/peer_client.h"

namespace etcdd::membership {

struct PeerVersion {
  std::string release;             // of etcd, "3.7.1"
  std::optional<Version> cluster;  // nullopt: not decided
  bool is_etcdd = false;           // etcd does not say so
  // What its program supports, and what its cluster uses as far as it knows.
  mvcc::FeatureLevel feature_level_max = 0;
  mvcc::FeatureLevel feature_level = 0;
};

// Keys of the answer. Above feature level 0, "etcdcluster" holds FeatureLevelText, and the
// cluster's version has a key of its own.
inline constexpr char kFeatureLevelMaxKey[] = "etcdd-feature-level-max";
inline constexpr char kOwnClusterVersionKey[] = "etcdd-cluster";

// What a member is asked.
inline server::PeerRequest VersionQuestion(uint64_t member_id = 0) {
  server::PeerRequest question{"GET", "/version", {}, {}, {}};
  question.member_id = member_id;
  return question;
}
// nullopt: this is no such answer.
std::optional<PeerVersion> ParsePeerVersion(const server::PeerReply& reply);

}  // namespace etcdd::membership
