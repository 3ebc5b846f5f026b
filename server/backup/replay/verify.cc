#include "server/backup/replay/verify.h"

#include "server/base/status_macros.h"

namespace etcdd::replay {
namespace {

absl::StatusOr<Verified> VerifyIn(const ReplayOptions& place, const archive::Timeline& timeline,
                                  const archive::Chain& chain, const std::string& scratch_dir) {
  ETCDD_RETURN_IF_ERROR(place.fs->CreateDirs(scratch_dir));
  const RebuildOptions options{RecoveryTarget::OfIndex(chain.end.index),
                               base::JoinPath(scratch_dir, "db")};
  ETCDD_ASSIGN_OR_RETURN(Rebuilt rebuilt, Rebuild(place, timeline, {&chain}, options));
  // The chain has hashes, but none can be read.
  if (!rebuilt.compared_at.has_value() && !timeline.HashesOf(chain).empty() &&
      !rebuilt.bypassed.empty()) {
    return absl::DataLossError(rebuilt.bypassed.front().message());
  }
  rebuilt.state.reset();
  return rebuilt;
}

}  // namespace

absl::StatusOr<Verified> Verify(const ReplayOptions& place, const archive::Timeline& timeline,
                                const archive::Chain& chain, const std::string& scratch_dir) {
  ETCDD_RETURN_IF_ERROR(place.fs->RemoveTree(scratch_dir));
  absl::StatusOr<Verified> verified = VerifyIn(place, timeline, chain, scratch_dir);
  const absl::Status removed = place.fs->RemoveTree(scratch_dir);
  if (verified.ok() && !removed.ok()) return removed;
  return verified;
}

}  // namespace etcdd::replay
