#pragma once

// Decides who yields when two histories meet. A start and a serving member both call DecideMeeting.
// docs/reference/membership-rules.md states the rule, and ADR 0040 has its reasons.
//
// Values and pure functions.

#include <cstdint>
#include <string>

#include "server/membership/peer_identity.h"

namespace etcdd::membership {

// What is known of one member and its cluster.
struct MeetingSide {
  BootstrapId history = {};
  int64_t revision = 0;            // only to be shown; 0: not known
  uint64_t unapplied_entries = 0;  // of its WAL, which `revision` does not count
  bool has_served = true;
  bool has_writes = true;   // false only if that is certain
  bool has_quorum = false;  // true only if that is certain
  bool leads = false;       // it leads a cluster that lists the other side's member
  // The other side's member has served in this side's cluster, or was removed from it.
  bool knows_other = false;
};

bool IsFailover(Origin origin);  // by the command, or by --force-new-cluster
// Whether a person has made this data the cluster's, by a restore or a failover.
bool IsChosen(const MeetingSide& side);

struct Meeting {
  MeetingSide own = {};
  MeetingSide other = {};
  bool has_same_cluster_id = false;
  // They were one cluster, and one side has gone on without the other by a failover.
  bool has_same_past = false;
  // This member's cluster lists the other member's peer URL, or has never had another member.
  bool has_place_for_other = false;
  // This member is the only voter, has `auto`, and its list puts it into one cluster with the
  // other.
  bool expects_other = false;
  bool is_overruled = false;  // --serve-bootstrap-id names this member's history
};

// What this member does. No verdict deletes anything. A later one is stricter.
enum class Verdict : uint8_t {
  kServe,        // the other side yields, or both go on apart
  kWaitAtStart,  // it goes on if it serves, but does not begin to serve beside the other side
  kYield,        // it does not serve again until an operator says so
};

Verdict DecideMeeting(const Meeting& meeting);

// The meeting of two running members, one of which has dialled the other. `own` is what this member
// has told `other`. The caller adds what its member list and its settings show.
// Requires: VerifyPeer has found another cluster or history.
Meeting MeetingOf(const PeerIdentity& own, const PeerIdentity& other);

// Whether `sender` lists the name of `addressee`, and has its cluster id or its token.
bool ListsName(const PeerIdentity& sender, const PeerIdentity& addressee);

// The side of the member that has sent `identity`, apart from what it knows of the other side.
MeetingSide SideOf(const PeerIdentity& identity);

// Both sides' origin, age and revision, as a sentence without the full stop.
std::string DescribeSides(const Meeting& meeting);

}  // namespace etcdd::membership
