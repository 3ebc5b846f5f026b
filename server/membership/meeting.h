#pragma once

// Decides who yields when two histories meet. A start and a serving member both call DecideMeeting,
// with or without `auto` (ADR 0040). It goes by what each side has recorded. Where that cannot
// tell, the operator sees both sides' revision and age, and decides.
//
// Values and pure functions.

#include <cstdint>
#include <string>

#include "server/membership/peer_identity.h"

namespace etcdd::membership {

// What is known of one member and its cluster.
struct MeetingSide {
  BootstrapId history = {};
  int64_t revision = 0;            // 0: not known
  uint64_t unapplied_entries = 0;  // of its WAL, which `revision` does not count
  bool has_served = true;
  bool has_writes = true;   // false only if that is certain
  bool has_quorum = false;  // true only if that is certain
  // The other side's member has served in this side's cluster, or was removed from it.
  bool knows_other = false;
};

bool IsFailover(Origin origin);  // by the command, or by --force-new-cluster
// Whether a person has made this data the cluster's, by a restore or a failover.
bool IsChosen(const MeetingSide& side);

// What the two sides have to do with each other.
enum class Kinship : uint8_t {
  kStranger,     // they have only an address in common
  kSameNames,    // they have names or ids in common, but may be two installations
  kSameMembers,  // two clusters were made for the same members
  kSamePast,     // they were one cluster, and the other side has gone on without this member
};

struct Meeting {
  Kinship kinship = Kinship::kStranger;
  MeetingSide own = {};
  MeetingSide other = {};
  // This member is the only voter, and its settings put it into one cluster with the other member.
  // Only `auto` makes --initial-cluster count after the first start.
  bool expects_other = false;
};

// What this member does. No verdict deletes anything. A later one is stricter.
enum class Verdict : uint8_t {
  kServe,        // the other side yields, or both go on apart
  kWaitAtStart,  // it goes on if it serves, but does not begin to serve beside the other side
  kWait,         // it does not serve while the other side is there
  kYield,        // it does not serve again until an operator says so
};

Verdict DecideMeeting(const Meeting& meeting);

// A member that sends raft messages to the only voter of a cluster that has never had it.
struct UnlistedSender {
  bool leads = false;
  bool has_own_history = false;  // otherwise it tells none, as etcd
};

Verdict DecideOnUnlistedSender(const MeetingSide& own, const UnlistedSender& sender);

// What a running member knows about itself and about the sender of an identity.
struct LocalFacts {
  bool is_alone = false;     // it is the only voter, and no member was ever removed
  bool lists_other = false;  // by id or name, whether it has served or not
  bool knows_other = false;  // as in MeetingSide
};

// The meeting of two running members, one of which has dialled the other. `own` is what this member
// has told `other`. Requires: VerifyPeer has found another cluster or history.
Meeting MeetingOf(const PeerIdentity& own, const PeerIdentity& other, const LocalFacts& local);

// The side of the member that has sent `identity`, apart from its quorum and whom it knows.
MeetingSide SideOf(const PeerIdentity& identity);

// Both sides' origin, age and revision, as a sentence without the full stop.
std::string DescribeSides(const Meeting& meeting);

}  // namespace etcdd::membership
