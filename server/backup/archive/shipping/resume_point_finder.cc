#include "server/backup/archive/shipping/resume_point_finder.h"

#include <algorithm>
#include <utility>

#include "server/backup/archive/shipping/encryption_check.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "server/datadir/bootstrap_id_file.h"
#include "server/membership/meeting.h"

namespace etcdd::archive {
namespace {

using Finding = Candidate::Finding;

// A member's own timeline is among the newest of its cluster id.
constexpr size_t kCandidatesMax = 16;
constexpr uint64_t kComparedBytesMax = 1 << 20;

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

absl::StatusOr<Evidence> ReadCandidates(objects::ObjectStore& store, Evidence evidence,
                                        uint64_t cluster_id, uint32_t tag) {
  std::vector<Timeline>& timelines = evidence.catalog.timelines;
  const std::optional<LocalRecord>& record = evidence.ancestry.record;
  for (auto timeline = timelines.rbegin(); timeline != timelines.rend(); ++timeline) {
    const Generation* generation = NewestWithLog(*timeline);
    if (timeline->id.cluster_id != cluster_id || generation == nullptr) continue;
    const bool is_recorded = record.has_value() && record->timeline == timeline->id;
    if (evidence.candidates.size() >= kCandidatesMax && !is_recorded) continue;
    const File& last = generation->logs.back();
    Candidate& candidate = evidence.candidates.emplace_back();
    candidate.tail = {last.generation, last.end, {}};
    const auto is_by_other = [&](const File& file) {
      return file.end.index == last.end.index && file.level == 0 && file.tag != tag;
    };
    const std::vector<File>& spare = generation->spare_logs;
    candidate.by_other = is_by_other(last) || std::any_of(spare.begin(), spare.end(), is_by_other);
    const absl::StatusOr<Tail> tail = ReadTail(store, last);
    const bool has_retired_key =
        absl::IsPermissionDenied(tail.status()) && !is_recorded &&
        (objects::LacksKmsKey(tail.status()) || evidence.catalog.IsSuperseded(*timeline));
    if (tail.ok()) {
      candidate.tail = *tail;
    } else if (absl::IsDataLoss(tail.status())) {
      candidate.damage = tail.status();
    } else if (objects::IsInColdStorage(tail.status()) || has_retired_key) {
      continue;  // it cannot be compared
    } else if (absl::IsFailedPrecondition(tail.status()) && timeline->origins.empty()) {
      evidence.candidates.pop_back();  // an earlier release has written it with another key
    } else {
      return tail.status();
    }
  }
  // The loop needs no lists of files, and should not free them.
  for (Timeline& timeline : timelines) timeline.generations.clear();
  return evidence;
}

}  // namespace

void ResumePointFinder::LookAtAll(const std::optional<Tail>& known, const Ancestry& ancestry,
                                  Done done) {
  ETCDD_CHECK(done_ == nullptr);
  known_ = known;
  done_ = std::move(done);
  context_.Run(
      context_.shipping, lifetime_,
      [store = context_.store, dir = context_.directory, ancestry,
       id = context_.source->cluster_id(), tag = tag_]() -> absl::StatusOr<Evidence> {
        using State = membership::BootstrapId::State;
        Evidence evidence;
        evidence.ancestry = ancestry;
        const membership::BootstrapId bootstrap = server::StoredBootstrapId(*dir.fs, dir.paths);
        evidence.bootstrap_id = bootstrap.known() ? bootstrap.value : 0;
        evidence.has_failed_over = membership::IsFailover(bootstrap.origin);
        evidence.failover = server::ReadFailoverRecord(*dir.fs, dir.paths).value_or(std::nullopt);
        evidence.awaits_bootstrap_id = bootstrap.state == State::kFounding;
        ETCDD_ASSIGN_OR_RETURN(evidence.catalog, ReadCatalog(*store));
        ETCDD_RETURN_IF_ERROR(CheckEncryption(*store, evidence.catalog));
        return ReadCandidates(*store, std::move(evidence), id, tag);
      },
      [this](absl::StatusOr<Evidence> read) { Begin(std::move(read), /*may_wait=*/true); });
}

void ResumePointFinder::LookBehind(const Tail& known, Done done) {
  ETCDD_CHECK(done_ == nullptr);
  known_ = known;
  done_ = std::move(done);
  context_.Run(
      context_.shipping, lifetime_,
      [store = context_.store, known, tag = tag_]() -> absl::StatusOr<Evidence> {
        const std::string prefix = LogPrefix(known.generation);
        const std::string after = LogNamesFrom(known.generation, known.position.index);
        Evidence evidence;
        ETCDD_ASSIGN_OR_RETURN(evidence.catalog, ReadCatalog(*store, {prefix, after}));
        evidence.ancestry.record = LocalRecord{.timeline = known.generation.timeline};
        return ReadCandidates(*store, std::move(evidence), known.generation.timeline.cluster_id,
                              tag);
      },
      [this](absl::StatusOr<Evidence> read) { Begin(std::move(read), /*may_wait=*/false); });
}

void ResumePointFinder::Begin(absl::StatusOr<Evidence> evidence, bool may_wait) {
  if (!evidence.ok()) return Finish(evidence.status());
  evidence_ = *std::move(evidence);
  const bool any_ahead = std::ranges::any_of(evidence_.candidates, [&](const Candidate& one) {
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
  for (; number < evidence_.candidates.size(); ++number) {
    Candidate& candidate = evidence_.candidates[number];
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
  evidence_.index = context_.source->index();
  evidence_.revision = context_.source->revision();
  evidence_.now = context_.clock->Wall();
  evidence_.retention = absl::Trunc(context_.options.retention, absl::Microseconds(1));
  evidence_.url_hash = context_.UrlHash();
  evidence_.is_encrypted = context_.options.is_encrypted;
  Finish(DecideResumePoint(evidence_));
}

void ResumePointFinder::Compare(size_t number, uint64_t next, uint64_t digest) {
  const Position end = evidence_.candidates[number].tail.position;
  // The entry behind the tail must be there too, or nothing could follow.
  const uint64_t last = std::min(end.index + 1, context_.source->index());
  const bool differs = next > end.index && digest != end.digest;
  if (differs || next > last) {
    evidence_.candidates[number].finding = differs ? Finding::kOther : Finding::kOwn;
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

void ResumePointFinder::Finish(absl::StatusOr<ResumePoint> result) {
  evidence_ = {};
  std::exchange(done_, nullptr)(std::move(result));
}

}  // namespace etcdd::archive
