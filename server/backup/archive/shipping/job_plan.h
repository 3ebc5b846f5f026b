#pragma once

// The states of a BackupScheduler, and its decision which long job is due.
//
// Pure.

#include <cstdint>

#include "server/backup/archive/shipping/state_machine.h"

namespace etcdd::archive {

// One runs at a time. If several are due, the first in this list runs.
enum class BackupJob : uint8_t {
  kNone,
  kBase,
  kFileCheck,
  kRestoreTest,
  kRecheck,  // notices that an operator has put damaged files back
};
inline constexpr Transition<BackupJob> kJobTransitions[] = {
    {BackupJob::kNone, BackupJob::kBase},        {BackupJob::kBase, BackupJob::kNone},
    {BackupJob::kNone, BackupJob::kFileCheck},   {BackupJob::kFileCheck, BackupJob::kNone},
    {BackupJob::kNone, BackupJob::kRestoreTest}, {BackupJob::kRestoreTest, BackupJob::kNone},
    {BackupJob::kNone, BackupJob::kRecheck},     {BackupJob::kRecheck, BackupJob::kNone},
};

// Whether the last listing still shows the archive as it is.
enum class ListingState : uint8_t { kStale, kRunning, kRunningButStale, kCurrent };
inline constexpr Transition<ListingState> kListingTransitions[] = {
    {ListingState::kStale, ListingState::kRunning},
    {ListingState::kRunning, ListingState::kCurrent},
    {ListingState::kRunning, ListingState::kRunningButStale},  // the archive has changed
    {ListingState::kRunning, ListingState::kStale},            // the listing has failed
    {ListingState::kRunningButStale, ListingState::kStale},
    {ListingState::kCurrent, ListingState::kStale},
    {ListingState::kCurrent, ListingState::kRunning},
};

enum class FileCheckState : uint8_t {
  kRequired,  // this member has taken over, and has not checked the files since
  kDone,
  kOutdated,  // by a base backup or a restore test; the next restore test needs a new check
};
inline constexpr Transition<FileCheckState> kFileCheckTransitions[] = {
    {FileCheckState::kRequired, FileCheckState::kDone},
    {FileCheckState::kDone, FileCheckState::kOutdated},
    {FileCheckState::kDone, FileCheckState::kRequired},
    {FileCheckState::kOutdated, FileCheckState::kDone},
    {FileCheckState::kOutdated, FileCheckState::kRequired},
};

// Of the chain that reaches the newest uploaded entries.
enum class ChainState : uint8_t { kMissing, kBroken, kUntested, kTested };

struct JobFacts {
  bool is_listed = true;  // the archive, at least once
  bool is_finishing = false;
  bool uploads_fail = false;
  ChainState chain = ChainState::kTested;
  bool is_base_outdated = false;  // by its age, or by the amount of log after it
  bool has_test_failed = false;   // the last restore test
  bool is_test_outdated = false;  // by its age, or by a doubt about it
  FileCheckState file_check = FileCheckState::kDone;
  bool has_damaged_files = false;
  // These jobs pause after an attempt. A repair is a base backup that replaces a broken chain.
  bool base_pauses = false;
  bool repair_pauses = false;
  bool test_pauses = false;  // and so does the check of the files
  bool recheck_pauses = false;
};

// Also while a base backup cannot begin.
bool IsBaseNeeded(const JobFacts& facts);
BackupJob NextJob(const JobFacts& facts);

}  // namespace etcdd::archive
