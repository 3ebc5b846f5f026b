#pragma once

// Notices when a running member meets another history, and carries out the verdict of
// membership::DecideMeeting: it ends the run, or reports that two clusters go on apart.
//
// Confined to the loop.

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "absl/time/time.h"
#include "server/base/condition.h"
#include "server/base/lifetime.h"
#include "server/config/config.h"
#include "server/datadir/yield_mark.h"
#include "server/lifecycle/joining/log_rate_limiter.h"
#include "server/lifecycle/run_parts.h"
#include "server/membership/meeting.h"
#include "server/membership/peer_identity.h"
#include "server/start/surveyed_peer.h"

namespace etcdd::server {

class LocalMember;

class MeetingWatch {
 public:
  // The pointers must outlive this object. It hears of every peer connection with another history.
  MeetingWatch(const Config* config, const RunParts* parts, LocalMember* server);

  // Decides on the peers that have dialled before. False: the run is about to end.
  // Requires: the server has just become ready.
  bool MayServe();
  // Also asks the peers of --initial-cluster for Report, whenever this member is the only voter.
  // Requires: the server is ready.
  void WatchListedPeers();
  // See EtcdServerParts::on_unlisted_sender.
  void OnUnlistedSender(uint64_t sender, bool is_leader);
  void Report(base::Conditions* out) const;

 private:
  void OnConnection(const membership::PeerIdentity& other);
  // These report the meeting if both sides go on. Otherwise they return why this member yields.
  std::optional<YieldMark> Meet(const membership::PeerIdentity& other);
  std::optional<YieldMark> MeetUnlistedSender(uint64_t sender, bool is_leader);
  std::optional<YieldMark> Decide(membership::Meeting meeting,
                                  const membership::PeerIdentity& other) const;
  void GoOnApart(std::string detail);
  void OnSurvey(Survey peers);
  void Yield(const YieldMark& mark);

  const Config& config_;
  const RunParts& parts_;
  LocalMember* const server_;
  // The last meeting in which both sides went on, and when that was.
  std::string apart_;
  absl::Duration apart_at_ = -absl::InfiniteDuration();
  std::map<uint64_t, membership::PeerIdentity> early_peers_;  // by member id
  std::map<uint64_t, bool> early_senders_;                    // whether each has led
  Survey listed_peers_;  // empty unless this member is the only voter
  joining::LogRateLimiter log_limiter_{parts_.host->clock()};
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
