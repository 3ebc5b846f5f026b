#pragma once

// The files of an archive and their names (docs/spec/archive-format.md):
//
//   TIMELINE/GENERATION/{base,log,hash,proof,heartbeat,clock}/FILE
//
// A timeline is one history of one cluster. A generation is a part of it that was shipped without a
// gap. A name says all that a catalog needs, so one listing shows what can be restored. Each file
// repeats its name in its header. origin.h has the records that relate timelines to each other.
//
// Values; free functions are thread-safe.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/time/time.h"

namespace etcdd::archive {

// A point in a cluster's history: the state just after one raft entry.
struct Position {
  uint64_t index = 0;
  // A hash of the generation's entries up to here (NextDigest), which tells histories apart.
  uint64_t digest = 0;
  // The MVCC revision. Exact for base backups, hashes and restore tests. For a log file it can be
  // too low, if the file ends inside a batch of entries that were applied together.
  int64_t revision = 0;
  // When the entry was applied, in whole microseconds.
  absl::Time time = absl::UnixEpoch();

  friend bool operator==(const Position&, const Position&) = default;
};

// Why a generation began.
enum class Cause : uint8_t {
  kFirst,   // the archive had nothing of this cluster
  kGap,     // the entries before it never reached the archive
  kFork,    // the archive ended in another history: of a restore, or of a copied directory
  kForced,  // --force-new-cluster
  kClock,   // the archive ended far in the future
};
// "first", "gap", "fork", "forced", "clock".
std::string_view CauseName(Cause cause);

struct TimelineId {
  absl::Time began = absl::UnixEpoch();  // in whole microseconds
  uint64_t cluster_id = 0;
  uint32_t tag = 0;  // random

  // The name of its folder, by which users choose it.
  std::string Name() const;
  friend bool operator==(const TimelineId&, const TimelineId&) = default;
};

struct GenerationId {
  TimelineId timeline;
  uint64_t first_index = 0;
  Cause cause = Cause::kFirst;

  // "TIMELINE/GENERATION/"
  std::string Prefix() const;
  friend bool operator==(const GenerationId&, const GenerationId&) = default;
};

enum class FileKind : uint8_t {
  kBase,   // a backup of the state at `end`
  kLog,    // the entries after `previous_index`, up to `end`
  kHash,   // hashes of the live cluster at `end`
  kProof,  // a base and the log up to `end` were restored, and had those hashes
  // At `end.time` the cluster had committed nothing after `end.index`.
  kHeartbeat,
  // The entry `end.index` has `end.time`. By the clock that followed, it would have `stepped_to`:
  // a clock has stepped in either direction, or the next member's clock is behind.
  kClockStep,
};

struct File {
  FileKind kind = FileKind::kLog;
  GenerationId generation;
  Position end;
  // For kLog, the position before its first entry. For kProof, that of the tested base backup.
  uint64_t previous_index = 0;
  uint64_t previous_digest = 0;
  uint64_t bytes = 0;  // log, base: unpacked
  // For kLog, how often its entries were merged. Of base backups with the same `end`, the one with
  // the highest level is preferred.
  uint32_t level = 0;
  uint32_t base_tag = 0;                  // proof: the tag of the base
  absl::Time proved = absl::UnixEpoch();  // proof: when, in whole microseconds
  absl::Time stepped_to = absl::UnixEpoch();
  uint32_t tag = 0;  // random, so that no writer replaces another's file
  // The size of the stored object. It comes from the listing, and is not part of the name.
  uint64_t stored_bytes = 0;

  bool StepsForward() const { return stepped_to > end.time; }  // for kClockStep
  // For kProof: whether the restore test only read the files, without replaying them.
  bool IsOnlyRead() const { return tag == 0; }
  // Whether this is the special heartbeat which records that all backups before its position have
  // expired or were pruned.
  bool IsRetentionMark() const { return kind == FileKind::kHeartbeat && tag == 0; }
  // Names of one kind and generation sort by `end.index`.
  std::string Name() const;
  friend bool operator==(const File&, const File&) = default;
};

// nullopt: no file of an archive has this name.
std::optional<File> ParseName(std::string_view name);

// What the names of a generation's log files begin with.
std::string LogPrefix(const GenerationId& generation);
// A text that sorts between the log files that end before `index` and the others.
std::string LogNamesFrom(const GenerationId& generation, uint64_t index);

// Rounds `time` down to microseconds, the precision of the archive's names and files.
absl::Time WholeMicroseconds(absl::Time time);

}  // namespace etcdd::archive
