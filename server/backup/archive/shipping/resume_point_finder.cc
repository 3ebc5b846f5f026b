#include "server/backup/archive/shipping/resume_point_finder.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

// A member's own timeline is among the newest of its cluster id.
constexpr size_t kCandidatesMax = 16;
constexpr uint64_t kComparedBytesMax = 1 << 20;
// Times never go back in a timeline. One that is further ahead would give all entries one time.
constexpr absl::Duration kClockAheadMax = absl::Minutes(10);

const Generation* NewestWithLog(const Timeline& timeline) {
  const Generation* newest = nullptr;
  for (const Generation& one : timeline.generations) {
    if (one.logs.empty()) continue;
    if (newest == nullptr || newest->logs.back().end.index <= one.logs.back().end.index) {
      newest = &one;
    }
  }
  return newest;
}

}  // namespace

ResumePointFinder::Candidates ResumePointFinder::ReadCandidates(objects::ObjectStore& store,
                                                                const Catalog& catalog,
                                                                uint64_t cluster_id, uint32_t tag) {
  std::vector<Candidate> candidates;
  for (auto timeline = catalog.timelines.rbegin();
       timeline != catalog.timelines.rend() && candidates.size() < kCandidatesMax; ++timeline) {
    const Generation* generation = NewestWithLog(*timeline);
    if (timeline->id.cluster_id != cluster_id || generation == nullptr) continue;
    const File& last = generation->logs.back();
    Candidate& candidate = candidates.emplace_back();
    candidate.tail = {last.generation, last.end, {}};
    const auto is_by_other = [&](const File& file) {
      return file.end.index == last.end.index && file.level == 0 && file.tag != tag;
    };
    const std::vector<File>& spare = generation->spare_logs;
    candidate.by_other = is_by_other(last) || std::any_of(spare.begin(), spare.end(), is_by_other);
    const absl::StatusOr<Tail> tail = ReadTail(store, last);
    if (tail.ok()) {
      candidate.tail = *tail;
    } else if (absl::IsDataLoss(tail.status()) || absl::IsFailedPrecondition(tail.status())) {
      candidate.unreadable = tail.status();
    } else {
      return tail.status();
    }
  }
  return candidates;
}

void ResumePointFinder::LookAtAll(const std::optional<Tail>& known, bool only_known, Done done) {
  ETCDD_CHECK(done_ == nullptr);
  known_ = known;
  only_known_ = only_known;
  done_ = std::move(done);
  context_.Run(
      context_.shipping, lifetime_,
      [store = context_.store, id = context_.source->cluster_id(), tag = tag_]() -> Candidates {
        ETCDD_ASSIGN_OR_RETURN(const Catalog catalog, ReadCatalog(*store));
        return ReadCandidates(*store, catalog, id, tag);
      },
      [this](Candidates candidates) { Begin(std::move(candidates), /*may_wait=*/true); });
}

void ResumePointFinder::LookBehind(const Tail& known, Done done) {
  ETCDD_CHECK(done_ == nullptr);
  known_ = known;
  only_known_ = true;
  done_ = std::move(done);
  context_.Run(
      context_.shipping, lifetime_,
      [store = context_.store, known, tag = tag_]() -> Candidates {
        ETCDD_ASSIGN_OR_RETURN(
            const auto listing,
            store->ListAfter(LogPrefix(known.generation),
                             LogNamesFrom(known.generation, known.position.index)));
        return ReadCandidates(*store, MakeCatalog(listing), known.generation.timeline.cluster_id,
                              tag);
      },
      [this](Candidates candidates) { Begin(std::move(candidates), /*may_wait=*/false); });
}

void ResumePointFinder::Begin(Candidates candidates, bool may_wait) {
  if (!candidates.ok()) return Finish(candidates.status());
  candidates_ = *std::move(candidates);
  std::erase_if(candidates_, [&](const Candidate& one) {
    return only_known_ && !(known_ && known_->generation.timeline == one.tail.generation.timeline);
  });
  const bool any_ahead = std::any_of(candidates_.begin(), candidates_.end(), [&](const auto& one) {
    return one.tail.position.index > context_.source->index();
  });
  if (!any_ahead || !may_wait) return Examine(0);
  // A leader that was paused finds the files of its successor, and must not take them for a fork.
  context_.source->CatchUp(lifetime_.Guard([this](const absl::Status& status) {
    if (!status.ok()) return Finish(absl::AbortedError(status.message()));
    Examine(0);
  }));
}

void ResumePointFinder::Examine(size_t number) {
  for (; number < candidates_.size(); ++number) {
    Candidate& candidate = candidates_[number];
    const Tail& tail = candidate.tail;
    if (tail.position.index > context_.source->index()) {
      candidate.finding = Finding::kOther;
    } else if (known_ && known_->generation == tail.generation &&
               known_->position.index == tail.position.index &&
               known_->position.digest == tail.position.digest) {
      candidate.tail.unique_entry = known_->unique_entry;
      return Compare(number, tail.position.index + 1, tail.position.digest);
    } else if (tail.unique_entry.index != 0) {
      return Compare(number, tail.unique_entry.index, tail.unique_entry.digest_before);
    }
  }
  Finish(Decide());
}

void ResumePointFinder::Compare(size_t number, uint64_t next, uint64_t digest) {
  const Position end = candidates_[number].tail.position;
  // The entry behind the tail must be there too, or nothing could follow.
  const uint64_t last = std::min(end.index + 1, context_.source->index());
  const bool differs = next > end.index && digest != end.digest;
  if (differs || next > last) {
    candidates_[number].finding = differs ? Finding::kOther : Finding::kOwn;
    return Examine(number + 1);
  }
  context_.source->Read(
      next, last, kComparedBytesMax,
      lifetime_.Guard([this, number, digest, end](absl::StatusOr<std::vector<raft::Entry>> read) {
        if (!read.ok()) return Examine(number + 1);
        uint64_t reached = digest;
        for (const raft::Entry& entry : *read) {
          if (entry.index <= end.index) reached = NextDigest(reached, entry);
        }
        Compare(number, read->back().index + 1, reached);
      }));
}

bool ResumePointFinder::IsInTheFuture(const Candidate& candidate) const {
  return candidate.tail.position.time > context_.clock->Wall() + kClockAheadMax;
}

ResumePointFinder::Result ResumePointFinder::Decide() const {
  Result result;
  const Candidate* own = nullptr;
  const auto order = [](const Candidate& one) {
    return std::tuple(one.tail.position.index, one.by_other);
  };
  for (const Candidate& one : candidates_) {
    if (one.finding != Finding::kOwn || IsInTheFuture(one)) continue;
    if (own == nullptr || order(*own) < order(one)) own = &one;
  }
  if (own != nullptr) {
    result.tail = own->tail;
    result.by_other = own->by_other;
    return result;
  }
  if (candidates_.empty()) {
    result.cause = only_known_ ? Cause::kForced : Cause::kFirst;
    result.reason = only_known_ ? "--force-new-cluster" : "the archive has no log of this cluster";
    return result;
  }
  const auto followed = std::find_if(candidates_.begin(), candidates_.end(), [&](const auto& one) {
    return known_ && known_->generation.timeline == one.tail.generation.timeline;
  });
  const Candidate& last = followed != candidates_.end() ? *followed : candidates_.front();
  const std::string name = last.tail.generation.timeline.Name();
  if (IsInTheFuture(last)) {
    result.cause = Cause::kClock;
    result.reason = absl::StrCat("timeline ", name, " ends in the future; check the clocks");
  } else if (last.finding == Finding::kOther ||
             last.tail.position.revision > context_.source->revision()) {
    result.cause = Cause::kFork;
    result.reason = absl::StrCat("timeline ", name, " is not the history of this cluster");
  } else {
    result.cause = Cause::kGap;
    result.reason =
        last.unreadable.ok()
            ? absl::StrCat("timeline ", name, " ends at entry ", last.tail.position.index,
                           ", and this member's log does not reach back there")
            : std::string(last.unreadable.message());
    // Files under two keys would make the whole timeline unreadable.
    if (followed != candidates_.end() && !absl::IsFailedPrecondition(last.unreadable)) {
      result.before_gap = last.tail;
    }
  }
  return result;
}

void ResumePointFinder::Finish(absl::StatusOr<Result> result) {
  candidates_.clear();
  std::exchange(done_, nullptr)(std::move(result));
}

}  // namespace etcdd::archive
