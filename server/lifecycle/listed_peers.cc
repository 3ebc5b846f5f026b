#include "server/lifecycle/listed_peers.h"

#include <algorithm>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/lifecycle/peer_history.h"

namespace etcdd::server {
namespace {

using membership::Member;
using membership::Verdict;

// Whether another cluster has the listed member at its listed address.
bool ServesUnderListedName(const SurveyedPeer& peer) {
  const auto is_peer = [&peer](const Member& one) {
    return one.name == peer.name && !one.client_urls.empty();
  };
  return peer.kind == SurveyedPeer::Kind::kOtherCluster &&
         std::ranges::any_of(peer.members, is_peer);
}

// A single member that starts or waits tells no members.
bool IsClusterOfOne(const SurveyedPeer& peer) {
  if (peer.members.empty()) return peer.identity.data != membership::DataStatus::kYields;
  return ServesUnderListedName(peer) && peer.members.size() == 1 &&
         peer.members[0].HasAnyOf(peer.urls);
}

// The member that the peer's cluster lists at this member's peer URLs; null: there is none.
const Member* ListedAtOwnUrls(const Config& config, const SurveyedPeer& peer) {
  const std::vector<std::string> urls = UrlTexts(config.initial_advertise_peer_urls);
  const auto found =
      std::ranges::find_if(peer.members, [&urls](const Member& one) { return one.HasAnyOf(urls); });
  return found == peer.members.end() ? nullptr : &*found;
}

// One address may lead to a stranger, so a cluster of several needs two signs.
bool IsMeantForSameMembers(const Config& config, const LogFacts& own, const Survey& peers,
                           const SurveyedPeer& peer) {
  if (!config.IsAuto() || peer.kind != SurveyedPeer::Kind::kOtherCluster) return false;
  if (own.HasAlwaysBeenAlone() && IsClusterOfOne(peer)) return true;
  if (!ServesUnderListedName(peer)) return false;
  const bool has_second_address = std::ranges::any_of(peers, [&peer](const SurveyedPeer& one) {
    return &one != &peer && one.identity.cluster_id == peer.identity.cluster_id &&
           ServesUnderListedName(one);
  });
  const Member* const listed = ListedAtOwnUrls(config, peer);
  if (listed == nullptr) return HasOtherUrls(config, own) && has_second_address;
  const bool has_name_and_token =
      listed->name == config.name &&
      peer.identity.token_tag == membership::TokenTag(config.initial_cluster_token);
  return has_name_and_token || has_second_address || peers.size() == 1 || HasOtherUrls(config, own);
}

membership::Meeting MeetingWith(const Config& config, const OnlyVoter& own, const Survey& peers,
                                const SurveyedPeer& peer) {
  const bool expects_other = IsMeantForSameMembers(config, own.log, peers, peer);
  membership::Meeting meeting{.own = own.side,
                              .other = membership::SideOf(peer.identity),
                              .has_same_past = IsRivalHistory(own, peer),
                              .has_place_for_other = expects_other,
                              .expects_other = expects_other,
                              .is_overruled = config.served_bootstrap_id == own.side.history.value};
  const Member* const listed = ListedAtOwnUrls(config, peer);
  meeting.own.knows_other = own.log.removed_ids.contains(peer.identity.member_id);
  meeting.other.knows_other = listed != nullptr && !listed->client_urls.empty();
  meeting.other.has_quorum = peer.has_quorum;
  return meeting;
}

// The first words of each case are released.
std::string Evidence(const membership::Meeting& meeting, const SurveyedPeer& peer) {
  if (meeting.has_same_past) {
    return peer.Label() + " has gone on from the same past without it";
  }
  if (peer.members.size() <= 1) return peer.Label() + " holds another one";
  std::string text = "its peers form cluster " + base::LogId(peer.identity.cluster_id);
  if (meeting.other.knows_other) {
    absl::StrAppend(&text, ", and ", peer.Label(), " knows this member from another cluster");
  }
  return meeting.own.has_served ? text : text + ", which may have newer writes than the restore";
}

}  // namespace

bool HasOtherUrls(const Config& config, const LogFacts& own) {
  return !std::ranges::is_permutation(own.own_urls, UrlTexts(config.initial_advertise_peer_urls));
}

bool IsRivalHistory(const OnlyVoter& own, const SurveyedPeer& peer) {
  const membership::BootstrapId& history = own.side.history;
  const OwnData data{{history.known() ? history.value : 0}, own.log.member_id, {}};
  return GoesOnWithout(data, peer) && std::ranges::count(own.log.others, peer.urls) == 0;
}

std::optional<ListedMeeting> MeetListedPeers(const Config& config, const OnlyVoter& own,
                                             const Survey& peers) {
  std::optional<ListedMeeting> strictest;
  for (const SurveyedPeer& peer : peers) {
    const membership::Meeting meeting = MeetingWith(config, own, peers, peer);
    const Verdict verdict = DecideMeeting(meeting);
    if (verdict <= (strictest ? strictest->verdict : Verdict::kServe)) continue;
    const Member* const listed = ListedAtOwnUrls(config, peer);
    strictest = {verdict,
                 {listed == nullptr ? 0 : listed->id, own.side.has_served && own.side.has_writes,
                  absl::StrCat("a cluster of one, but ", Evidence(meeting, peer), ": ",
                               DescribeSides(meeting))}};
  }
  return strictest;
}

}  // namespace etcdd::server
