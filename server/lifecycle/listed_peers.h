#pragma once

// Turns what the peers of --initial-cluster have answered into meetings of two histories, for a
// member that starts as the only voter. Such a member dials nobody, so it must ask.
//
// Values and pure functions.

#include <optional>
#include <string>

#include "server/config/config.h"
#include "server/datadir/member_log.h"
#include "server/datadir/yield_mark.h"
#include "server/membership/meeting.h"
#include "server/start/surveyed_peer.h"

namespace etcdd::server {

struct OnlyVoter {
  LogFacts log;
  membership::MeetingSide side;
};

struct ListedMeeting {
  membership::Verdict verdict = membership::Verdict::kServe;
  YieldMark facts;  // for the message; written to the disk only with Verdict::kYield
};

// Whether the data was made with other peer URLs than the settings have.
bool HasOtherUrls(const Config& config, const LogFacts& own);

// Whether the peer runs or starts a history that has left this member's and that will not stop it
// by itself, because this member does not dial it.
bool IsRivalHistory(const OnlyVoter& own, const SurveyedPeer& peer);

// The meeting with the strictest verdict. nullopt: the member may serve beside all of `peers`.
std::optional<ListedMeeting> MeetListedPeers(const Config& config, const OnlyVoter& own,
                                             const Survey& peers);

}  // namespace etcdd::server
