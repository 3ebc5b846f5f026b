#include "server/backup/archive/shipping/upload_plan.h"

namespace etcdd::archive {
namespace {

UploadStep NextStepOfUploader(const UploadFacts& facts) {
  using enum UploadStep;
  if (!facts.is_store_writable) return kCheckStore;
  if (!TrustsTail(facts.state)) return kListWholeArchive;
  if (!facts.has_backlog && facts.heartbeat == HeartbeatState::kNotDue) return kNone;
  const bool heartbeat_waits = !facts.has_backlog && facts.heartbeat != HeartbeatState::kReady;
  if (facts.generation_has_file && (heartbeat_waits || facts.is_listing_due)) {
    // Whoever a follower stands in for may have begun another generation.
    return facts.leads || facts.is_finishing ? kListAfterTail : kListWholeArchive;
  }
  if (!facts.has_backlog) return kUploadHeartbeat;
  return facts.is_log_due ? kUploadLog : kNone;
}

UploadStep NextStepOfOthers(const UploadFacts& facts) {
  using enum UploadStep;
  if (!facts.has_backlog && !facts.leads && !facts.has_origins) return kNone;
  if (facts.is_finishing) return facts.has_tail ? kListAfterTail : kListWholeArchive;
  if (facts.leads) return kListWholeArchive;
  if (!facts.is_listing_due) return kNone;
  return TrustsTail(facts.state) && !facts.is_its_turn ? kListAfterTail : kListWholeArchive;
}

}  // namespace

UploadStep NextUploadStep(const UploadFacts& facts) {
  if (facts.has_origins && facts.is_store_writable && TrustsTail(facts.state)) {
    return UploadStep::kUploadOrigin;
  }
  if (facts.has_clock_steps && facts.is_store_writable && TrustsTail(facts.state)) {
    return UploadStep::kUploadClockStep;
  }
  if (facts.is_listing_requested) return UploadStep::kListWholeArchive;
  return Uploads(facts.state) ? NextStepOfUploader(facts) : NextStepOfOthers(facts);
}

UploadState StateAfterListing(const UploadFacts& facts, SearchScope scope, bool other_uploads) {
  using enum UploadState;
  if (facts.is_finishing) return kUploading;
  // A follower only stands in.
  if (Uploads(facts.state)) return other_uploads && !facts.leads ? kFollowing : kUploading;
  return facts.is_its_turn && scope == SearchScope::kWholeArchive ? kUploading : kFollowing;
}

}  // namespace etcdd::archive
