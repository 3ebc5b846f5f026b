#pragma once

// What a member says of itself at GET /version among peers.
//
// A value; the functions are thread-safe.

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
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
  std::string etcdd_version = {};  // "1.5.0"; empty under etcd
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

// The oldest etcdd that this one works with, as a peer and on a machine of `etcddutl cluster`.
inline constexpr Version kOldestEtcdd{1, 5};
// FailedPrecondition, with the remedy: `etcdd_version` is older than that. The text begins with
// `subject`, such as "member 5 runs". A text that is no version passes.
absl::Status CheckNotTooOld(std::string_view subject, std::string_view etcdd_version);

}  // namespace etcdd::membership
