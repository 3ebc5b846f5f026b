#pragma once

// Log files: committed entries with their times, and what apply must know besides.
//
// Thread-safe. What takes a store blocks.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "absl/types/span.h"
#include "raft/types.h"
#include "server/backup/archive/names.h"
#include "server/backup/objects/object_store.h"
#include "server/membership/etcd_release.h"

namespace etcdd::archive {

// A file holds about this much, unpacked, or one longer entry.
inline constexpr uint64_t kLogFileBytes = 8 << 20;

// What the shipping member knew when it applied an entry (server/apply/README.md).
struct Rules {
  std::optional<membership::Release> joined_release;  // for apply::ApplierParts
  uint64_t learners_max = 1;

  friend bool operator==(const Rules&, const Rules&) = default;
};

struct ArchivedEntry {
  raft::Entry entry;
  absl::Time time = absl::UnixEpoch();
  // The member did not see the entry commit, and `time` is only a moment by which it had. It may
  // have committed as early as the entry before it.
  bool time_is_late = false;
  Rules rules;
  // Of the position behind it. Set by the functions below.
  uint64_t digest = 0;

  friend bool operator==(const ArchivedEntry&, const ArchivedEntry&) = default;
};

// The digest of a history with one more entry. Times are not part of it: members differ in them.
uint64_t NextDigest(uint64_t digest, const raft::Entry& entry);

// The newest entry with a request id. No other history contains that id. So if a member's own
// entries from there on produce a file's digest, the member and the file have the same history.
struct UniqueEntry {
  uint64_t index = 0;  // 0: the generation has none yet
  uint64_t digest_before = 0;

  friend bool operator==(const UniqueEntry&, const UniqueEntry&) = default;
};

// The end of a log file: all that the next one needs.
struct Tail {
  GenerationId generation;
  Position position;
  UniqueEntry unique_entry;
  // How many keys the cluster had when it uploaded the file. Earlier releases do not record it.
  std::optional<uint64_t> keys = std::nullopt;

  friend bool operator==(const Tail&, const Tail&) = default;
};
// What the first file of a generation follows.
Tail StartOf(const GenerationId& generation);

struct WrittenLog {
  File file;
  Tail tail;
};
struct LogLabel {
  int64_t revision = 0;  // behind the last entry
  uint32_t level = 0;
  uint32_t tag = 0;
};
// Sets the entries' digests, and raises times that are before their predecessor's.
// Requires: there are entries, and they follow `previous` one by one.
absl::StatusOr<WrittenLog> WriteLog(objects::ObjectStore& store, const Tail& previous,
                                    absl::Span<ArchivedEntry> entries, const LogLabel& label);

// All entries of a file, or none. DataLoss: it is damaged, cut, or not the file that its name says.
// FailedPrecondition: a newer etcdd wrote it.
absl::StatusOr<std::vector<ArchivedEntry>> UnpackLog(const File& file, std::string_view bytes);
// Fails as the store does, too.
absl::StatusOr<std::vector<ArchivedEntry>> ReadLog(objects::ObjectStore& store, const File& file);
// Reads the header only.
absl::StatusOr<Tail> ReadTail(objects::ObjectStore& store, const File& file);

}  // namespace etcdd::archive
