#include "server/backup/replay/rebuild.h"

#include <algorithm>
#include <map>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/backup/archive/chain_reader.h"
#include "server/backup/archive/header.h"
#include "server/backup/archive/state_hash.h"
#include "server/backup/replay/base_load.h"
#include "server/backup/replay/cancellable_backend.h"
#include "server/backup/replay/time_target.h"
#include "server/base/check.h"
#include "server/base/disk/write_pacer.h"
#include "server/base/status_macros.h"

namespace etcdd::replay {
namespace {

using archive::ArchivedEntry;
using archive::Position;

bool IsDamage(const absl::Status& status) {
  return absl::IsDataLoss(status) || absl::IsNotFound(status);
}

// One attempt, along one chain.
class ChainReplay {
 public:
  ChainReplay(const ReplayOptions* place, const archive::Timeline* timeline,
              const archive::Chain* chain, const RebuildOptions* options)
      : place_(*place),
        timeline_(*timeline),
        chain_(*chain),
        options_(*options),
        target_(options->target),
        time_(timeline, &timeline->GenerationOf(chain->base), target_.time) {
    result_.base = chain_.base;
    result_.end = chain_.base.end;
    for (const archive::File& log : timeline_.GenerationOf(chain_.base).logs) {
      if (log.end.index <= chain_.base.end.index || log.previous_index >= chain_.end.index)
        continue;
      log_bytes_ += log.bytes;
      last_index_ = log.end.index;
      logs_[log.end.index] = &log;
      if (!target_.Passes(log.end)) break;
    }
  }

  absl::Status Load() {
    const archive::File& base = chain_.base;
    uint64_t paced = 0;
    const auto progress = [&](uint64_t done) {
      if (done > paced) pacer_.Wait(done - std::exchange(paced, done));
      return Tell(done);
    };
    ETCDD_ASSIGN_OR_RETURN(auto backend, LoadBase(place_, base, options_.backend_dir, progress));
    auto state = Replayer::Open(place_, std::move(backend), base);
    if (absl::IsDataLoss(state.status())) {
      return archive::Damaged(base, std::string(state.status().message()));
    }
    ETCDD_ASSIGN_OR_RETURN(result_.state, std::move(state));
    if (result_.state->revision() == base.end.revision) return absl::OkStatus();
    return archive::Damaged(base, absl::StrCat("it holds revision ", result_.state->revision()));
  }

  // Requires: Load has succeeded.
  absl::StatusOr<Rebuilt> Replay() && {
    if (options_.compare_hash) ETCDD_RETURN_IF_ERROR(ChooseHash());
    ETCDD_RETURN_IF_ERROR(CompareIfRecorded());
    archive::ChainReader reader(place_.store, timeline_, chain_);
    for (bool more = !HasArrived(); more;) {
      const absl::StatusOr<std::vector<ArchivedEntry>> entries = reader.Next();
      if (absl::IsDataLoss(entries.status())) return WithNearest(entries.status());
      ETCDD_RETURN_IF_ERROR(entries.status());
      ETCDD_ASSIGN_OR_RETURN(more, ApplyWanted(*entries));
      ETCDD_RETURN_IF_ERROR(Tell(2 * chain_.base.bytes + LogBytesDone()));
    }
    if (target_.kind == RecoveryTarget::Kind::kRevision &&
        result_.end.revision != target_.revision) {
      return WithNearest(absl::DataLossError(
          absl::StrCat("the entries behind ", chain_.base.Name(), " do not lead to revision ",
                       target_.revision, ", although the names of their files say so")));
    }
    if (target_.kind == RecoveryTarget::Kind::kTime) {
      ETCDD_RETURN_IF_ERROR(time_.CheckEnd(result_.end));
    }
    if (target_.kind != RecoveryTarget::Kind::kRevision) ETCDD_RETURN_IF_ERROR(CheckRevision());
    ETCDD_RETURN_IF_ERROR(result_.state->Settle());
    result_.bypassed.insert(result_.bypassed.end(), reader.bypassed().begin(),
                            reader.bypassed().end());
    return std::move(result_);
  }

 private:
  // A hash takes a scan of the whole store, so only the last one is compared.
  absl::Status ChooseHash() {
    const std::vector<archive::File> files = timeline_.HashesOf(chain_);
    for (auto file = files.rbegin(); file != files.rend(); ++file) {
      if (!target_.Passes(file->end) && file->end.index != chain_.base.end.index) continue;
      const auto hash = archive::ReadHashFile(*place_.store, *file);
      if (hash.ok()) {
        recorded_.emplace(*file, *hash);
        break;
      }
      if (!IsDamage(hash.status())) return hash.status();
      result_.bypassed.push_back(hash.status());
    }
    return absl::OkStatus();
  }

  absl::Status CompareIfRecorded() {
    if (!recorded_.has_value() || recorded_->first.end.index != result_.end.index) {
      return absl::OkStatus();
    }
    const auto& [file, live] = *recorded_;
    ETCDD_RETURN_IF_ERROR(result_.state->Settle());
    ETCDD_ASSIGN_OR_RETURN(const archive::StateHash own,
                           archive::HashState(result_.state->store()));
    if (own != live) {
      return absl::DataLossError(absl::StrCat("the replay of ", chain_.base.Name(), " has ",
                                              own.ToString(), ", but ", file.Name(),
                                              " says that the live cluster had ", live.ToString()));
    }
    result_.compared_at = file.end;
    return absl::OkStatus();
  }

  // With other revisions than the live cluster's, later Txns would take other branches. The name of
  // a log file may tell a revision that is too low, but none that is too high. Within a file, each
  // further entry adds one at most, and only a failover, which begins a term, adds more.
  absl::Status CheckRevision() const {
    const Position& now = result_.end;
    const auto found = logs_.lower_bound(now.index);
    if (found == logs_.end()) return absl::OkStatus();
    const archive::File& log = *found->second;
    const auto entries_left = static_cast<int64_t>(log.end.index - now.index);
    const bool can_compare =
        entries_left == 0 ? log.end.digest == now.digest : term_began_at_ > log.previous_index;
    if (!can_compare || log.end.revision - now.revision <= entries_left) return absl::OkStatus();
    return absl::DataLossError(absl::StrCat(
        "the replay of ", chain_.base.Name(), " has revision ", now.revision, ", but ", log.Name(),
        " says that the live cluster went on to ", log.end.revision,
        ", as after a failover. Restore a revision from before that, or a later base backup"));
  }

  bool HasArrived() const {
    return target_.kind == RecoveryTarget::Kind::kRevision
               ? result_.end.revision >= target_.revision
               : target_.kind == RecoveryTarget::Kind::kIndex && result_.end.index >= target_.index;
  }

  // True: the next entries are wanted, too.
  absl::StatusOr<bool> ApplyWanted(const std::vector<ArchivedEntry>& entries) {
    for (const ArchivedEntry& next : entries) {
      pacer_.Wait(next.entry.data.size());
      if (target_.kind == RecoveryTarget::Kind::kTime) {
        ETCDD_ASSIGN_OR_RETURN(const TimeTarget::Step step, time_.StepFor(next, result_.end));
        if (step == TimeTarget::Step::kStop) return false;
        if (step == TimeTarget::Step::kSkip) continue;
      }
      ETCDD_RETURN_IF_ERROR(result_.state->Apply(next));
      result_.end = {next.entry.index, next.digest, result_.state->revision(), next.time};
      if (next.entry.data.empty()) term_began_at_ = next.entry.index;
      if (logs_.contains(next.entry.index)) ETCDD_RETURN_IF_ERROR(CheckRevision());
      ETCDD_RETURN_IF_ERROR(CompareIfRecorded());
      if (HasArrived()) return false;
    }
    return !entries.empty();
  }

  absl::Status WithNearest(const absl::Status& damage) const {
    const auto later = std::find_if(
        timeline_.chains.begin(), timeline_.chains.end(),
        [this](const auto& chain) { return chain.base.end.index > result_.end.index; });
    const Position* after = later == timeline_.chains.end() ? nullptr : &later->base.end;
    return absl::DataLossError(absl::StrCat(damage.message(), NearestText(&result_.end, after)));
  }

  uint64_t LogBytesDone() const {
    const uint64_t first = chain_.base.end.index;
    if (last_index_ <= first) return 0;
    const double share =
        static_cast<double>(result_.end.index - first) / static_cast<double>(last_index_ - first);
    return static_cast<uint64_t>(std::min(share, 1.0) * static_cast<double>(log_bytes_));
  }

  absl::Status Tell(uint64_t done_bytes) const {
    ETCDD_RETURN_IF_ERROR(CheckCancelled(place_.cancelled));
    if (place_.progress == nullptr) return absl::OkStatus();
    return place_.progress(done_bytes, 2 * chain_.base.bytes + log_bytes_);
  }

  const ReplayOptions& place_;
  const archive::Timeline& timeline_;
  const archive::Chain& chain_;
  const RebuildOptions& options_;
  const RecoveryTarget& target_;
  const TimeTarget time_;
  // Of the log files up to the moment, for the progress.
  uint64_t log_bytes_ = 0;
  uint64_t last_index_ = 0;
  std::map<uint64_t, const archive::File*> logs_;  // the same files, by their last index
  uint64_t term_began_at_ = 0;                     // the last replayed empty entry of a new leader
  std::optional<std::pair<archive::File, archive::StateHash>> recorded_;
  Rebuilt result_;
  base::WritePacer pacer_;
};

}  // namespace

absl::StatusOr<Rebuilt> Rebuild(const ReplayOptions& place, const archive::Timeline& timeline,
                                const std::vector<const archive::Chain*>& chains,
                                const RebuildOptions& options) {
  ETCDD_CHECK(!chains.empty());
  std::vector<absl::Status> bad_bases;
  for (const archive::Chain* chain : chains) {
    ETCDD_RETURN_IF_ERROR(place.fs->RemoveTree(options.backend_dir));
    ChainReplay replay(&place, &timeline, chain, &options);
    absl::Status loaded = replay.Load();
    if (IsDamage(loaded)) {
      bad_bases.push_back(std::move(loaded));
      continue;
    }
    ETCDD_RETURN_IF_ERROR(loaded);
    absl::StatusOr<Rebuilt> rebuilt = std::move(replay).Replay();
    // A later base with the target's very revision needs none of this log.
    if (absl::IsDataLoss(rebuilt.status()) &&
        chains.back()->base.end.index > chain->base.end.index) {
      bad_bases.push_back(rebuilt.status());
      continue;
    }
    ETCDD_RETURN_IF_ERROR(rebuilt.status());
    rebuilt->bypassed.insert(rebuilt->bypassed.begin(), bad_bases.begin(), bad_bases.end());
    return rebuilt;
  }
  std::string text;
  for (const absl::Status& bad : bad_bases) {
    absl::StrAppend(&text, text.empty() ? "" : "; ", bad.message());
  }
  const Position* before = nullptr;
  const Position* after = nullptr;
  for (const archive::Chain& other : timeline.chains) {
    const auto is_other = [&](const archive::Chain* tried) { return tried->base == other.base; };
    if (std::any_of(chains.begin(), chains.end(), is_other)) continue;
    if (other.end.index < chains.front()->base.end.index) before = &other.end;
    if (after == nullptr && !options.target.Passes(other.base.end)) after = &other.base.end;
  }
  return absl::DataLossError(text + NearestText(before, after));
}

}  // namespace etcdd::replay
