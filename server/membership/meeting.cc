#include "server/membership/meeting.h"

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"

namespace etcdd::membership {
namespace {

Verdict DecideForChosen(const MeetingSide& own, const MeetingSide& other) {
  // Nothing is at stake yet, and the restore may have been meant as a repair of one member.
  if (!own.has_served && other.has_quorum && other.knows_other) return Verdict::kWaitAtStart;
  if (!IsChosen(other)) return Verdict::kServe;
  // A restore does not begin below the cluster that it replaces.
  const bool is_later =
      !own.has_served || own.history.first_revision >= other.history.first_revision;
  return is_later && other.knows_other ? Verdict::kServe : Verdict::kWaitAtStart;
}

// Whether the other side knows this member from before its cluster was created empty. It may also
// know it from a later time: a disk can return after its member has served without it.
bool HasLostItsPast(const MeetingSide& own, const MeetingSide& other) {
  // Not OriginOf: an upgrade must not stop a cluster that an older release has created.
  if (own.history.origin != Origin::kCreatedEmpty || !other.knows_other) return false;
  // The data of a restore or a failover is older than its history.
  // A clock may have been reset, so the revisions must agree with it.
  const bool is_older =
      other.history.origin == Origin::kCreatedEmpty &&
      own.history.began_at_seconds < other.history.began_at_seconds &&
      (own.revision == 0 ||
       own.revision + static_cast<int64_t>(own.unapplied_entries) >= other.revision);
  return !own.has_writes || (other.has_writes && !is_older);
}

// An address may have gone to a stranger, and a name or the default token may be in use twice.
Kinship KinshipOf(const PeerIdentity& own, const PeerIdentity& other, const LocalFacts& local) {
  using enum Kinship;
  if (SharesRemovals(own, other)) {
    // A member from before a failover addresses this one by id, and stops when it is answered.
    return other.to == 0 && other.to_published == Published::kYes ? kSamePast : kStranger;
  }
  const auto match = [](uint64_t a, uint64_t b) { return a != 0 && a == b; };
  // An answer is addressed to whoever has asked, so the id counts only if the sender lists it.
  const auto lists = [&match](const PeerIdentity& sender, const PeerIdentity& addressee) {
    return match(sender.to, addressee.member_id) && sender.to_published != Published::kUnknown;
  };
  const bool has_id = lists(other, own) || lists(own, other);
  const bool has_name =
      match(other.to_name_tag, own.name_tag) || match(own.to_name_tag, other.name_tag);
  if (own.cluster_id != other.cluster_id &&
      !(has_name && (has_id || match(own.token_tag, other.token_tag)))) {
    return kStranger;
  }
  // Names such as "default" and the default token are too common to stop anybody.
  const bool has_urls =
      ShareUrl(other.to_urls_tag, own.urls_tag) || ShareUrl(own.to_urls_tag, other.urls_tag);
  // Other voters than that member are somebody's choice, as after a new installation.
  const bool may_be_accident = local.is_alone || local.lists_other;
  return (has_id || (has_name && has_urls)) && may_be_accident ? kSameMembers : kSameNames;
}

const char* OriginText(Origin origin) {
  switch (origin) {
    case Origin::kCreatedEmpty:
      return "was created empty";
    case Origin::kRestored:
      return "was restored";
    case Origin::kFailedOver:
      return "was made by a failover";
    case Origin::kForced:
      return "was made by --force-new-cluster";
    case Origin::kUnknown:
      break;
  }
  return "began";
}

std::string Describe(const MeetingSide& side) {
  const int64_t began = side.history.began_at_seconds;
  std::string text =
      absl::StrCat(OriginText(OriginOf(side.history)), " at ",
                   began == 0 ? "an unknown time"
                              : absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixSeconds(began),
                                                 absl::UTCTimeZone()));
  if (side.revision == 0) return text + " and has not told its revision";
  absl::StrAppend(&text, " and has revision ", side.revision);
  if (side.unapplied_entries == 0) return text;
  return absl::StrCat(text, " plus ", side.unapplied_entries, " later WAL entries");
}

}  // namespace

bool IsFailover(Origin origin) {
  return origin == Origin::kFailedOver || origin == Origin::kForced;
}

bool IsChosen(const MeetingSide& side) {
  const Origin origin = OriginOf(side.history);
  return origin == Origin::kRestored || IsFailover(origin);
}

Verdict DecideMeeting(const Meeting& meeting) {
  const auto& [kinship, own, other, expects_other] = meeting;
  if (kinship == Kinship::kStranger || kinship == Kinship::kSameNames) return Verdict::kServe;
  if (kinship == Kinship::kSamePast) {
    // Not OriginOf: a failover of an older release keeps the first revision of its past.
    const Origin its = other.history.origin;
    const bool is_later =
        IsFailover(own.history.origin) && its != Origin::kUnknown && !IsFailover(its);
    return is_later ? Verdict::kServe : Verdict::kWaitAtStart;
  }
  if (IsChosen(own)) return DecideForChosen(own, other);
  if (own.knows_other) return Verdict::kServe;
  if (HasLostItsPast(own, other)) return Verdict::kYield;
  const bool has_only_writes = own.has_writes && !other.has_writes && !other.knows_other;
  return expects_other && !has_only_writes ? Verdict::kWait : Verdict::kServe;
}

Verdict DecideOnUnlistedSender(const MeetingSide& own, const UnlistedSender& sender) {
  // A sender of the same history was added after the restore or failover: this disk is older.
  if (IsChosen(own) && !sender.has_own_history) return Verdict::kServe;
  // A leader has a quorum that counts this member, and etcd exits beside one. Any other sender may
  // be a forgotten machine.
  const bool is_empty = own.history.origin == Origin::kCreatedEmpty && !own.has_writes;
  return sender.leads || is_empty ? Verdict::kYield : Verdict::kServe;
}

MeetingSide SideOf(const PeerIdentity& identity) {
  return {.history = identity.bootstrap,
          .revision = identity.revision,
          .has_served = identity.published == Published::kYes,
          .has_writes = identity.data != DataStatus::kUnused};
}

Meeting MeetingOf(const PeerIdentity& own, const PeerIdentity& other, const LocalFacts& local) {
  Meeting meeting{KinshipOf(own, other, local), SideOf(own), SideOf(other)};
  meeting.own.knows_other = local.knows_other;
  // A restore forgets who has served, but a person has named its members.
  const bool has_named_this = IsChosen(meeting.other) && meeting.other.has_served &&
                              other.to_published == Published::kNo &&
                              other.to_name_tag == own.name_tag;
  meeting.other.knows_other = other.to_published == Published::kYes || has_named_this;
  return meeting;
}

std::string DescribeSides(const Meeting& meeting) {
  return absl::StrCat("this member's cluster ", Describe(meeting.own), ", and the other ",
                      Describe(meeting.other));
}

}  // namespace etcdd::membership
