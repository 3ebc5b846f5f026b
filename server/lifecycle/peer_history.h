#pragma once

// Compares a member's own history with what a peer has told about its history.
//
// Values and pure functions.

#include <cstdint>
#include <set>

#include "server/membership/data_order.h"
#include "server/start/surveyed_peer.h"

namespace etcdd::server {

// The side of the member that asks.
struct OwnData {
  membership::DataCopy copy;  // its history is the bootstrap id; 0: not known
  uint64_t member_id = 0;
  std::set<uint64_t> removed_ids;
};

// Whether the two have parts of one raft log, as far as they know.
bool HasSameHistory(const OwnData& own, const SurveyedPeer& peer);
// Whether the peer shows a cluster with the same past that can serve and has removed this member.
bool GoesOnWithout(const OwnData& own, const SurveyedPeer& peer);
// What the peer's data is, compared with the member's own.
membership::DataOrder CompareWithOwn(const SurveyedPeer& peer, const OwnData& own);

}  // namespace etcdd::server
