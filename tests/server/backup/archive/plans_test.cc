// The decisions and transitions of the WAL archiver and of the backup scheduler.

#include "gtest/gtest.h"
#include "server/backup/archive/shipping/job_plan.h"
#include "server/backup/archive/shipping/upload_plan.h"

namespace etcdd::archive {
namespace {

using UploadMachine = StateMachine<UploadState, kUploadTransitions>;

TEST(StateMachineDeathTest, AnIllegalTransitionAborts) {
  UploadMachine state;
  EXPECT_DEATH(state.MoveTo(UploadState::kVerifying), "from state 0 to 3");
  state.MoveTo(UploadState::kUploading);
  state.MoveTo(UploadState::kVerifying);
  EXPECT_EQ(state.get(), UploadState::kVerifying);
}

TEST(UploadPlanTest, NextStep) {
  using enum UploadState;
  using enum UploadStep;
  constexpr HeartbeatState kAwaits = HeartbeatState::kAwaitsListing;
  const struct {
    const char* what;
    UploadFacts facts;
    UploadStep step;
  } cases[] = {
      {"an idle follower", {.state = kFollowing, .is_listing_due = true}, kNone},
      {"a follower between listings", {.state = kFollowing, .has_backlog = true}, kNone},
      {"a follower",
       {.state = kFollowing, .has_backlog = true, .is_listing_due = true},
       kListAfterTail},
      {"a follower in its turn",
       {.state = kFollowing, .is_its_turn = true, .has_backlog = true, .is_listing_due = true},
       kListWholeArchive},
      {"a follower in doubt",
       {.state = kSearching, .has_backlog = true, .is_listing_due = true},
       kListWholeArchive},
      {"a new leader", {.state = kFollowing, .leads = true}, kListWholeArchive},
      {"a follower that stops",
       {.state = kFollowing, .is_finishing = true, .has_backlog = true},
       kListAfterTail},
      {"the same without a tail",
       {.state = kSearching, .is_finishing = true, .has_tail = false, .has_backlog = true},
       kListWholeArchive},
      {"a request", {.state = kFollowing, .is_listing_requested = true}, kListWholeArchive},
      {"origins come first",
       {.state = kUploading, .has_origins = true, .is_listing_requested = true},
       kUploadOrigin},
      {"origins need a tail", {.state = kVerifying, .has_origins = true}, kListWholeArchive},
      {"origins need the store",
       {.state = kUploading, .is_store_writable = false, .has_origins = true},
       kCheckStore},
      {"an idle uploader", {.state = kUploading, .is_listing_due = true}, kNone},
      {"between two files", {.state = kUploading, .has_backlog = true}, kNone},
      {"a file", {.state = kUploading, .has_backlog = true, .is_log_due = true}, kUploadLog},
      {"a leader lists first",
       {.state = kUploading,
        .leads = true,
        .has_backlog = true,
        .is_listing_due = true,
        .is_log_due = true},
       kListAfterTail},
      {"a stand-in lists all",
       {.state = kUploading, .has_backlog = true, .is_listing_due = true},
       kListWholeArchive},
      {"a first file",
       {.state = kUploading,
        .generation_has_file = false,
        .has_backlog = true,
        .is_listing_due = true,
        .is_log_due = true},
       kUploadLog},
      {"before a heartbeat",
       {.state = kUploading, .heartbeat = kAwaits, .leads = true},
       kListAfterTail},
      {"a heartbeat", {.state = kUploading, .heartbeat = HeartbeatState::kReady}, kUploadHeartbeat},
      {"a file replaces a heartbeat",
       {.state = kUploading, .heartbeat = kAwaits, .has_backlog = true, .is_log_due = true},
       kUploadLog},
  };
  for (const auto& one : cases) EXPECT_EQ(NextUploadStep(one.facts), one.step) << one.what;
}

TEST(UploadPlanTest, WhoUploadsAfterAListing) {
  using enum UploadState;
  using enum SearchScope;
  const struct {
    const char* what;
    UploadFacts facts;
    SearchScope scope;
    bool other_uploads;
    UploadState next;
  } cases[] = {
      {"before its turn", {.state = kSearching}, kWholeArchive, false, kFollowing},
      {"in its turn", {.state = kSearching, .is_its_turn = true}, kWholeArchive, true, kUploading},
      {"it has not seen all",
       {.state = kFollowing, .is_its_turn = true},
       kAfterTail,
       false,
       kFollowing},
      {"a stand-in alone", {.state = kVerifying}, kWholeArchive, false, kUploading},
      {"a stand-in yields", {.state = kUploading}, kWholeArchive, true, kFollowing},
      {"a leader does not", {.state = kUploading, .leads = true}, kAfterTail, true, kUploading},
      {"a shutdown", {.state = kFollowing, .is_finishing = true}, kAfterTail, true, kUploading},
  };
  for (const auto& one : cases) {
    EXPECT_EQ(StateAfterListing(one.facts, one.scope, one.other_uploads), one.next) << one.what;
    EXPECT_TRUE(UploadMachine::IsLegal(one.facts.state, one.next)) << one.what;
  }
}

TEST(JobPlanTest, NextJob) {
  using enum BackupJob;
  using enum ChainState;
  constexpr FileCheckState kRequired = FileCheckState::kRequired;
  const struct {
    const char* what;
    JobFacts facts;
    BackupJob job;
  } cases[] = {
      {"all is well", {}, kNone},
      {"no chain", {.chain = kMissing, .file_check = kRequired}, kBase},
      {"no chain at a shutdown", {.is_finishing = true, .chain = kMissing}, kBase},
      {"no chain, and uploads fail", {.uploads_fail = true, .chain = kMissing}, kNone},
      {"no chain after a failure", {.chain = kMissing, .base_pauses = true}, kNone},
      {"a broken chain", {.chain = kBroken}, kBase},
      {"a chain that broke again",
       {.chain = kBroken, .has_test_failed = true, .repair_pauses = true},
       kNone},
      {"an old base", {.is_base_outdated = true, .is_test_outdated = true}, kBase},
      {"an old base is tested first", {.chain = kUntested, .is_base_outdated = true}, kRestoreTest},
      {"unless that has failed",
       {.chain = kUntested, .is_base_outdated = true, .has_test_failed = true},
       kBase},
      {"a shutdown",
       {.is_finishing = true, .chain = kBroken, .file_check = kRequired, .has_damaged_files = true},
       kNone},
      {"a takeover", {.file_check = kRequired}, kFileCheck},
      {"a takeover before a listing",
       {.is_listed = false, .chain = kMissing, .file_check = kRequired, .base_pauses = true},
       kNone},
      {"a check precedes a test",
       {.is_test_outdated = true, .file_check = FileCheckState::kOutdated},
       kFileCheck},
      {"no check without a test", {.file_check = FileCheckState::kOutdated}, kNone},
      {"an old test", {.is_test_outdated = true, .has_damaged_files = true}, kRestoreTest},
      {"an old test, and uploads fail", {.uploads_fail = true, .is_test_outdated = true}, kNone},
      {"a failed test", {.has_test_failed = true}, kRestoreTest},
      {"its pause", {.has_test_failed = true, .file_check = kRequired, .test_pauses = true}, kNone},
      {"damaged files", {.has_damaged_files = true}, kRecheck},
      {"their pause", {.has_damaged_files = true, .recheck_pauses = true}, kNone},
  };
  for (const auto& one : cases) EXPECT_EQ(NextJob(one.facts), one.job) << one.what;
}

}  // namespace
}  // namespace etcdd::archive
