#pragma once

// What a peer has answered about its cluster, and the reading of those answers. peer_survey.h asks.
//
// Values and pure functions.

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "server/membership/member.h"
#include "server/membership/peer_client.h"
#include "server/membership/peer_identity.h"

namespace etcdd::server {

struct SurveyedPeer {
  enum class Kind : uint8_t { kSilent, kWithoutLog, kOwnCluster, kOtherCluster };

  std::string name;  // in --initial-cluster; empty: only the member's files know these URLs
  std::vector<std::string> urls;
  std::string error = {};  // of the last question that got no answer

  // --- By the question for its members ---

  Kind kind = Kind::kSilent;  // compared with the member that asks
  // Kind::kSilent, but a process is there that may serve another cluster: it starts, or is paused.
  bool is_undecided = false;
  membership::PeerIdentity identity = {};  // the sender of its answer
  std::vector<membership::Member> members = {};
  uint64_t cluster_id = 0;    // of `members`; 0: it lists none
  uint64_t bootstrap_id = 0;  // 0: it does not say, or has only a candidate
  int http_status = 0;        // 0: no answer
  std::string text = {};      // the body of an answer whose status is not 200
  // The question has named a cluster, and a member of another cluster or history has answered.
  bool is_stranger = false;

  // --- By the question for its quorum ---

  bool has_quorum = false;  // it has made a linearizable read
  bool is_current = false;  // it has listed `members` after that read, so they do not lag
  bool is_downgrading = false;

  // For people: its name, or else a URL.
  const std::string& Label() const { return name.empty() ? urls.front() : name; }
  // etcd does not name itself, so its member list tells. 0: not known.
  uint64_t MemberId() const;
  const membership::Member* FindMember(uint64_t id) const;  // null: it does not list `id`
};
using Survey = std::vector<SurveyedPeer>;

// Reads the answer to membership::MembersQuestion, in place of any earlier one. `own` has asked.
void ReadMembersAnswer(const membership::PeerIdentity& own, const absl::StatusOr<PeerReply>& answer,
                       SurveyedPeer* peer);
// Reads the answer to membership::DowngradeQuestion.
void ReadQuorumAnswer(const absl::StatusOr<PeerReply>& answer, SurveyedPeer* peer);

}  // namespace etcdd::server
