#include "server/membership/meeting.h"

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"

namespace etcdd::membership {
namespace {

bool MustYield(const Meeting& meeting) {
  const MeetingSide& own = meeting.own;
  const MeetingSide& other = meeting.other;
  if (meeting.has_same_past || !other.knows_other) return false;
  // Such a leader has a quorum that counts this member. Beside it, etcd exits or is overwritten.
  const bool is_led = other.leads && meeting.has_same_cluster_id;
  // A leader of the same history has gone on from this member's data: this disk is older.
  if (is_led && other.history.known() && other.history.value == own.history.value) return true;
  if (meeting.is_overruled || IsChosen(own)) return false;
  // Both clusters have had both members, so the leader may be the one that lacks writes.
  if (own.has_writes && own.knows_other) return false;
  // Not OriginOf: an upgrade must not stop a cluster that an older release has created.
  const bool is_unused = own.history.origin == Origin::kCreatedEmpty && !own.has_writes;
  return is_led || (is_unused && meeting.has_place_for_other);
}

bool MustWaitAtStart(const Meeting& meeting) {
  const MeetingSide& own = meeting.own;
  const MeetingSide& other = meeting.other;
  if (meeting.has_same_past) {
    // Not OriginOf: a failover of an older release keeps the first revision of its past.
    const Origin its = other.history.origin;
    return !IsFailover(own.history.origin) || its == Origin::kUnknown || IsFailover(its);
  }
  if (!meeting.expects_other || meeting.is_overruled) return false;
  if (!IsChosen(own)) {
    return !own.knows_other && (!own.has_writes || other.has_writes || other.knows_other);
  }
  // Nothing is at stake yet, and the restore may have been meant as a repair of one member.
  if (!own.has_served && other.has_quorum && other.knows_other) return true;
  // A restore does not begin below the cluster that it replaces.
  const bool is_later =
      !own.has_served || own.history.first_revision >= other.history.first_revision;
  return IsChosen(other) && !(is_later && other.knows_other);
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
  if (MustYield(meeting)) return Verdict::kYield;
  return MustWaitAtStart(meeting) ? Verdict::kWaitAtStart : Verdict::kServe;
}

bool ListsName(const PeerIdentity& sender, const PeerIdentity& addressee) {
  return sender.to_name_tag != 0 && sender.to_name_tag == addressee.name_tag &&
         (sender.cluster_id == addressee.cluster_id || sender.token_tag == addressee.token_tag);
}

MeetingSide SideOf(const PeerIdentity& identity) {
  return {.history = identity.bootstrap,
          .revision = identity.revision,
          .has_served = identity.published == Published::kYes,
          .has_writes = identity.data != DataStatus::kUnused};
}

Meeting MeetingOf(const PeerIdentity& own, const PeerIdentity& other) {
  Meeting meeting{.own = SideOf(own),
                  .other = SideOf(other),
                  .has_same_cluster_id = own.cluster_id == other.cluster_id,
                  .has_same_past = SharesRemovals(own, other)};
  // A member tells that it has no writes only once it serves.
  meeting.own.has_writes &= own.bootstrap.state != BootstrapId::State::kFounding;
  // A member that was replaced or has `auto` has another id than an empty disk would get.
  const bool is_listed = other.to == own.member_id ||
                         (ListsName(other, own) && ShareUrl(other.to_urls_tag, own.urls_tag));
  // A restore forgets who has served, but a person has named its members.
  const bool is_named =
      IsChosen(meeting.other) && meeting.other.has_served && other.to_published == Published::kNo;
  meeting.other.knows_other = is_listed && (other.to_published == Published::kYes || is_named);
  // A leader that dials another id, or none, does not count this member in its quorum.
  meeting.other.leads = other.leads && other.to == own.member_id;
  return meeting;
}

std::string DescribeSides(const Meeting& meeting) {
  return absl::StrCat("this member's cluster ", Describe(meeting.own), ", and the other ",
                      Describe(meeting.other));
}

}  // namespace etcdd::membership
