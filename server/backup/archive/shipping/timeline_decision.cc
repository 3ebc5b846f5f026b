#include "server/backup/archive/shipping/timeline_decision.h"

#include <algorithm>
#include <tuple>

#include "absl/strings/str_cat.h"
#include "server/backup/archive/expiry.h"
#include "server/membership/peer_identity.h"

namespace etcdd::archive {
namespace {

using Finding = Candidate::Finding;
using Reason = Origin::Reason;

// Times never go back in a timeline. One that is further ahead would give all entries one time.
constexpr absl::Duration kClockAheadMax = absl::Minutes(10);

const TimelineId& IdOf(const Candidate& candidate) { return candidate.tail.generation.timeline; }

bool IsInTheFuture(const Evidence& evidence, const Candidate& candidate) {
  return candidate.tail.position.time > evidence.now + kClockAheadMax;
}

// Two timelines that one cluster has written side by side do not descend from each other.
bool Descends(const Catalog& catalog, TimelineId child, const TimelineId& ancestor) {
  for (size_t steps = 0; steps < catalog.origins.size(); ++steps) {
    const auto origin = std::ranges::find_if(catalog.origins, [&](const Origin& one) {
      return one.timeline == child && one.parent.has_value() && one.reason != Reason::kMerge;
    });
    if (origin == catalog.origins.end()) return false;
    child = *origin->parent;
    if (child == ancestor) return true;
  }
  return false;
}

bool LeftForItsClock(const Catalog& catalog, const TimelineId& parent, const TimelineId& child) {
  return std::ranges::any_of(catalog.origins, [&](const Origin& one) {
    return one.timeline == child && one.parent == parent && one.reason == Reason::kClock;
  });
}

// Whether another member has gone on with the timeline after it was merged into a second one.
bool OutlivesMerge(const Catalog& catalog, const Candidate& candidate) {
  return candidate.by_other && !catalog.IsSuperseded(*catalog.Find(IdOf(candidate))) &&
         std::ranges::any_of(catalog.origins, [&](const Origin& one) {
           return one.reason == Reason::kMerge && one.parent == IdOf(candidate);
         });
}

// Whether both ids are known, and belong to unrelated clusters.
bool IsOfAnotherCluster(const Evidence& evidence, const Candidate& candidate) {
  const uint64_t recorded = evidence.catalog.Find(IdOf(candidate))->BootstrapId();
  return recorded != 0 && evidence.bootstrap_id != 0 &&
         ((recorded ^ evidence.bootstrap_id) & membership::kBootstrapLineageMask) != 0;
}

bool HasOwnLineage(const Evidence& evidence, const Candidate& candidate) {
  return evidence.bootstrap_id != 0 && evidence.catalog.Find(IdOf(candidate))->BootstrapId() != 0 &&
         !IsOfAnotherCluster(evidence, candidate);
}

// An entry raises the revision by one at most.
bool WasBumpedSince(const Evidence& evidence, const Position& then) {
  const uint64_t entries = evidence.index - std::min(then.index, evidence.index);
  return evidence.revision - then.revision > static_cast<int64_t>(entries);
}

// Forcing changes the bootstrap id, so this outlasts the flag. The log does not show whether the
// revision was bumped then. A timeline that began beside etcd has no id, and release 1.4.0 may have
// continued it after a failover.
bool WasForcedSince(const Evidence& evidence, const Candidate& candidate) {
  const uint64_t recorded = evidence.catalog.Find(IdOf(candidate))->BootstrapId();
  if (recorded == 0) {
    return evidence.has_failed_over && WasBumpedSince(evidence, candidate.tail.position);
  }
  return HasOwnLineage(evidence, candidate) && recorded != evidence.bootstrap_id;
}

bool MayContinue(const Evidence& evidence, const Candidate& candidate) {
  const Ancestry& own = evidence.ancestry;
  if (candidate.finding != Finding::kOwn || IsInTheFuture(evidence, candidate)) return false;
  if (WasForcedSince(evidence, candidate)) return false;
  if ((own.is_copy || own.is_forced) && (candidate.tail.unique_entry.index <= own.start_index ||
                                         candidate.tail.position.index < own.ready_index)) {
    return false;
  }
  if (own.record && Descends(evidence.catalog, own.record->timeline, IdOf(candidate))) return false;
  return std::ranges::none_of(evidence.candidates, [&](const Candidate& other) {
    return other.finding == Finding::kOwn &&
           LeftForItsClock(evidence.catalog, IdOf(candidate), IdOf(other));
  });
}

// Only the empty entries of elections follow a unique entry, so a member that lacks them has lost
// nothing.
bool HasAllRequestsOf(const Evidence& evidence, const Candidate& candidate) {
  if (candidate.finding == Finding::kOwn) return true;
  const std::optional<LocalRecord>& record = evidence.ancestry.record;
  const Tail& tail = candidate.tail;
  return record.has_value() && record->timeline == IdOf(candidate) &&
         tail.unique_entry.index != 0 && tail.unique_entry.index <= record->index &&
         tail.position.revision == record->revision;
}

// The failover that has left `parent` and bumped the revision, or null. The member may have
// restarted since then.
const server::FailoverRecord* BumpAfter(const Evidence& evidence, const Candidate* parent) {
  const std::optional<server::FailoverRecord>& failover = evidence.failover;
  if (parent == nullptr || !failover.has_value() || failover->last_revision == 0) return nullptr;
  const uint64_t recorded = evidence.catalog.Find(IdOf(*parent))->BootstrapId();
  const bool has_left =
      WasForcedSince(evidence, *parent) && (recorded == 0 || recorded == failover->bootstrap_id);
  return has_left || evidence.ancestry.is_forced ? &*failover : nullptr;
}

Origin NewOrigin(const Evidence& evidence, Reason reason, const Candidate* parent) {
  Origin origin;
  origin.reason = reason;
  origin.bootstrap_id = evidence.bootstrap_id;
  const std::optional<LocalRecord>& record = evidence.ancestry.record;
  if (parent != nullptr) {
    origin.parent = IdOf(*parent);
  } else if (reason == Reason::kRestore ||
             (reason == Reason::kGap && evidence.catalog.Find(record->timeline) != nullptr)) {
    // What is left of a timeline without its log must not count as another cluster.
    origin.parent = record->timeline;
  } else {
    return origin;
  }
  if (parent != nullptr && (HasAllRequestsOf(evidence, *parent) || reason == Reason::kGap)) {
    origin.branch_index = parent->tail.position.index;
    origin.branch_revision = parent->tail.position.revision;
  } else if (record.has_value() && record->timeline == origin.parent) {
    origin.branch_index = record->index;
    origin.branch_revision = record->revision;
  }
  const server::FailoverRecord* const bump = BumpAfter(evidence, parent);
  const int64_t forced_at =
      bump != nullptr ? bump->last_revision : evidence.ancestry.forced_revision;
  // The record is up to a minute old.
  if (parent != nullptr) {
    origin.branch_revision =
        std::max(origin.branch_revision, std::min(forced_at, parent->tail.position.revision));
  }
  origin.first_own_revision =
      reason == Reason::kRestore ? record->restored_before : origin.branch_revision + 1;
  if (bump != nullptr && forced_at == origin.branch_revision) {
    origin.first_own_revision = forced_at + static_cast<int64_t>(bump->bump_revisions);
  }
  if (const Timeline* timeline = evidence.catalog.Find(*origin.parent)) {
    origin.parent_end_index = timeline->newest.index;
    origin.parent_end_time = timeline->last_seen;
  }
  return origin;
}

ResumePoint Continue(const Evidence& evidence, const Candidate& own) {
  const Catalog& catalog = evidence.catalog;
  ResumePoint point;
  point.tail = own.tail;
  point.by_other = own.by_other;
  const Timeline& timeline = *catalog.Find(IdOf(own));
  if (timeline.origins.empty()) {
    point.origins.push_back(NewOrigin(evidence, Reason::kFirst, nullptr));
  } else if (evidence.retention > RecordedRetention(timeline)) {
    point.origins.push_back(timeline.origins.front());  // others delete by the recorded retention
  }
  // Otherwise a restore would take the two timelines of this cluster for two clusters.
  for (const Candidate& other : evidence.candidates) {
    if (&other == &own || other.finding != Finding::kOwn) continue;
    if (catalog.IsSuperseded(*catalog.Find(IdOf(other)))) continue;
    if (Descends(catalog, IdOf(other), IdOf(own))) continue;
    if (!Descends(catalog, IdOf(own), IdOf(other)) ||
        LeftForItsClock(catalog, IdOf(other), IdOf(own))) {
      point.origins.push_back(NewOrigin(evidence, Reason::kMerge, &other));
    }
  }
  return point;
}

const Candidate* Recorded(const Evidence& evidence) {
  const std::optional<LocalRecord>& record = evidence.ancestry.record;
  if (!record.has_value() || record->restored_before != 0) return nullptr;
  for (const Candidate& one : evidence.candidates) {
    if (IdOf(one) == record->timeline && !IsOfAnotherCluster(evidence, one)) return &one;
  }
  return nullptr;
}

// For a member without a record: a timeline with its entries, or the only one with its bootstrap
// id.
const Candidate* Related(const Evidence& evidence) {
  const Candidate* related = nullptr;
  int count = 0;
  for (const Candidate& one : evidence.candidates) {
    if (one.finding == Finding::kOwn) return &one;
    const Timeline& timeline = *evidence.catalog.Find(IdOf(one));
    if (!HasOwnLineage(evidence, one) || evidence.catalog.IsSuperseded(timeline)) continue;
    if (!evidence.ancestry.is_forced && timeline.BootstrapId() != evidence.bootstrap_id) continue;
    related = &one;
    ++count;
  }
  return count == 1 ? related : nullptr;
}

struct Beginning {
  Reason reason;
  Cause cause;
  std::string text;
};

Beginning WhyBegin(const Evidence& evidence, const Candidate* parent) {
  const Ancestry& own = evidence.ancestry;
  const Cause beside = evidence.candidates.empty() ? Cause::kFirst : Cause::kFork;
  if (parent == nullptr && own.record.has_value() && own.record->restored_before != 0) {
    return {Reason::kRestore, beside, "it was restored from " + own.record->timeline.Name()};
  }
  const bool is_forced = own.is_forced || (parent != nullptr && WasForcedSince(evidence, *parent));
  const Cause cause = is_forced ? Cause::kForced : beside;
  if (parent != nullptr && own.is_copy) {
    return {Reason::kCopy, cause,
            "the data directory was copied, moved or renamed; it followed " + IdOf(*parent).Name()};
  }
  if (is_forced) return {Reason::kForced, cause, "--force-new-cluster"};
  if (parent == nullptr) return {Reason::kFirst, cause, "the archive has no log of this cluster"};
  const std::string timeline = "timeline " + IdOf(*parent).Name();
  if (parent->finding == Finding::kOther || parent->tail.position.revision > evidence.revision) {
    return {Reason::kFork, cause, timeline + " is not the history of this cluster"};
  }
  if (IsInTheFuture(evidence, *parent)) {
    return {Reason::kClock, Cause::kClock, timeline + " ends in the future; check the clocks"};
  }
  return {Reason::kGap, Cause::kGap,
          parent->damage.ok()
              ? absl::StrCat(timeline, " ends at entry ", parent->tail.position.index,
                             ", and this member's log does not reach back there")
              : std::string(parent->damage.message())};
}

absl::StatusOr<ResumePoint> Begin(const Evidence& evidence) {
  const std::optional<LocalRecord>& record = evidence.ancestry.record;
  const bool has_written_here = record.has_value() && record->url_hash == evidence.url_hash;
  if (has_written_here && record->is_encrypted && !evidence.is_encrypted) {
    return absl::FailedPreconditionError(
        "missing key: this member's archive is encrypted. This member uploads nothing. Give it the "
        "archive's --backup-key-file, or a new --backup-url");
  }
  const Candidate* const recorded = Recorded(evidence);
  for (const Candidate& one : evidence.candidates) {
    if (recorded != nullptr || one.damage.ok() || IsOfAnotherCluster(evidence, one)) continue;
    return absl::DataLossError(
        absl::StrCat(one.damage.message(), ". This member cannot tell whether that timeline is ",
                     "its own. Put the file back from a copy, or delete it"));
  }
  const Candidate* const parent = recorded != nullptr ? recorded : Related(evidence);
  Beginning beginning = WhyBegin(evidence, parent);
  ResumePoint point;
  point.cause = beginning.cause;
  point.reason = std::move(beginning.text);
  point.awaits_bootstrap_id = evidence.awaits_bootstrap_id;
  const Reason reason = beginning.reason;
  point.others_may_continue =
      reason != Reason::kClock && reason != Reason::kFork && reason != Reason::kForced &&
      (parent != nullptr || std::ranges::any_of(evidence.candidates, [&](const Candidate& one) {
         return HasOwnLineage(evidence, one);
       }));
  point.is_loss = reason == Reason::kGap || reason == Reason::kClock || reason == Reason::kFork;
  if (reason == Reason::kFirst && has_written_here && !evidence.ancestry.is_copy) {
    point.is_loss = true;
    point.reason = absl::StrCat("the log of timeline ", record->timeline.Name(),
                                " is gone from the archive; check that its volume is mounted");
    point.origins.push_back(NewOrigin(evidence, Reason::kGap, nullptr));
  } else if (reason == Reason::kGap && recorded != nullptr) {
    point.before_gap = recorded->tail;
  } else {
    point.origins.push_back(NewOrigin(evidence, reason, parent));
  }
  return point;
}

}  // namespace

absl::StatusOr<ResumePoint> DecideResumePoint(const Evidence& evidence) {
  // All members prefer the same of two timelines, and a member gives way to another's files.
  const auto order = [&](const Candidate& one) {
    return std::tuple(one.tail.position.index, OutlivesMerge(evidence.catalog, one),
                      IdOf(one).Name());
  };
  const Candidate* own = nullptr;
  for (const Candidate& one : evidence.candidates) {
    if (MayContinue(evidence, one) && (own == nullptr || order(*own) < order(one))) own = &one;
  }
  return own != nullptr ? Continue(evidence, *own) : Begin(evidence);
}

}  // namespace etcdd::archive
