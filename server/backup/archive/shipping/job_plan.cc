#include "server/backup/archive/shipping/job_plan.h"

namespace etcdd::archive {
namespace {

bool IsRestoreTestDue(const JobFacts& facts) {
  if (facts.chain == ChainState::kMissing || facts.chain == ChainState::kBroken) return false;
  if (facts.uploads_fail) return false;
  return facts.chain == ChainState::kUntested || facts.has_test_failed || facts.is_test_outdated;
}

}  // namespace

bool IsBaseNeeded(const JobFacts& facts) {
  if (facts.chain == ChainState::kMissing) return true;
  if (facts.is_finishing) return false;
  if (facts.chain == ChainState::kBroken) return !facts.repair_pauses;
  // Without a restore test of the last base, retention could not follow the new ones.
  if (facts.chain == ChainState::kUntested && !facts.has_test_failed) return false;
  return facts.is_base_outdated;
}

BackupJob NextJob(const JobFacts& facts) {
  using enum BackupJob;
  if (IsBaseNeeded(facts) && !facts.base_pauses && !facts.uploads_fail) return kBase;
  if (facts.is_finishing) return kNone;
  if (facts.is_listed && !facts.test_pauses) {
    if (facts.file_check == FileCheckState::kRequired) return kFileCheck;
    if (IsRestoreTestDue(facts)) {
      return facts.file_check == FileCheckState::kDone ? kRestoreTest : kFileCheck;
    }
  }
  return facts.has_damaged_files && !facts.recheck_pauses ? kRecheck : kNone;
}

}  // namespace etcdd::archive
