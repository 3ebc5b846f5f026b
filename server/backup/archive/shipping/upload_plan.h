#pragma once

// The states of a WalArchiver, and its decisions: what it does next, and whether it uploads.
//
// Pure.

#include <cstdint>

#include "server/backup/archive/shipping/state_machine.h"

namespace etcdd::archive {

// Whether this member uploads, and whether it trusts its tail: the end of its history in the
// archive. Only a listing of the whole archive can correct a wrong tail.
enum class UploadState : uint8_t {
  kSearching,  // it does not upload; the tail is unknown or may be wrong
  kFollowing,  // it does not upload, and follows the tail
  kUploading,
  kVerifying,  // it is the member that uploads, but the tail may be wrong
};
inline constexpr Transition<UploadState> kUploadTransitions[] = {
    {UploadState::kSearching, UploadState::kFollowing},  // it has found the tail
    {UploadState::kSearching, UploadState::kUploading},  // or begun a generation, in its turn
    {UploadState::kFollowing, UploadState::kSearching},  // the tail is in doubt
    {UploadState::kFollowing, UploadState::kUploading},  // it leads, stands in, or shuts down
    {UploadState::kUploading, UploadState::kFollowing},  // a new term, or another member uploads
    {UploadState::kUploading, UploadState::kVerifying},  // the tail is in doubt
    {UploadState::kVerifying, UploadState::kUploading},  // it has a tail again
    {UploadState::kVerifying, UploadState::kFollowing},  // and another member uploads
    {UploadState::kVerifying, UploadState::kSearching},  // a new term
};
inline bool Uploads(UploadState state) {
  return state == UploadState::kUploading || state == UploadState::kVerifying;
}
inline bool TrustsTail(UploadState state) {
  return state == UploadState::kFollowing || state == UploadState::kUploading;
}

// Whether the backup repository has accepted a trial file.
enum class StoreState : uint8_t {
  kUnchecked,
  kRefused,  // a listing precedes the next check: old files may have to go, to make room
  kWritable,
};
inline constexpr Transition<StoreState> kStoreTransitions[] = {
    {StoreState::kUnchecked, StoreState::kWritable},
    {StoreState::kUnchecked, StoreState::kRefused},
    {StoreState::kRefused, StoreState::kUnchecked},
};

// In an archive that was emptied, a heartbeat would make a timeline that holds nothing. So a
// listing must find the tail before each attempt.
enum class HeartbeatState : uint8_t { kNotDue, kAwaitsListing, kReady };
inline constexpr Transition<HeartbeatState> kHeartbeatTransitions[] = {
    {HeartbeatState::kNotDue, HeartbeatState::kAwaitsListing},
    {HeartbeatState::kAwaitsListing, HeartbeatState::kReady},
    {HeartbeatState::kAwaitsListing, HeartbeatState::kNotDue},  // it, or a log file, is uploaded
    {HeartbeatState::kReady, HeartbeatState::kAwaitsListing},
    {HeartbeatState::kReady, HeartbeatState::kNotDue},
};

enum class SearchScope : uint8_t { kAfterTail, kWholeArchive };

enum class UploadStep : uint8_t {
  kNone,
  kCheckStore,
  kListAfterTail,
  kListWholeArchive,
  kUploadOrigin,
  kUploadClockStep,
  kUploadHeartbeat,
  kUploadLog,
};

struct UploadFacts {
  UploadState state = UploadState::kSearching;
  HeartbeatState heartbeat = HeartbeatState::kNotDue;
  bool is_store_writable = true;
  bool leads = false;
  bool is_its_turn = false;  // it leads, or the archive has not grown for long enough
  bool is_finishing = false;
  bool has_tail = true;
  bool generation_has_file = true;    // the tail's generation
  bool has_backlog = false;           // applied entries after the tail
  bool has_origins = false;           // that the tail's timeline lacks
  bool is_listing_requested = false;  // of the whole archive
  bool is_listing_due = false;        // by its interval
  bool is_log_due = false;
  bool has_clock_steps = false;  // that the archive lacks
};

// Requires: no step is running.
UploadStep NextUploadStep(const UploadFacts& facts);
// The state after a listing has found the tail.
UploadState StateAfterListing(const UploadFacts& facts, SearchScope scope, bool other_uploads);

}  // namespace etcdd::archive
