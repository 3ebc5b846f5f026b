#pragma once

// The file member/snap/etcdd.timeline: which timeline of an archive a data directory belongs to.
//
// A copied, restored or forced directory has the ids, and often the log, of its ancestor. The file
// gives its timeline a parent, and shows that a directory is a copy. Older releases ignore it.
//
// Blocks. Thread-safe for different directories.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "server/backup/archive/move_record.h"
#include "server/backup/archive/names.h"
#include "server/base/file_system.h"

namespace etcdd::archive {

struct LocalRecord {
  TimelineId timeline;
  // The directory's history is that of the timeline at least up to here.
  uint64_t index = 0;
  int64_t revision = 0;
  // DirectoryFingerprint, when a member wrote the record.
  uint64_t fingerprint = 0;
  // Not 0: a restore wrote the record, and the new cluster's own revisions begin with this one.
  int64_t restored_before = 0;
  // A hash of the archive's URL, and whether the archive is encrypted. They are kept here because
  // an archive on an unmounted volume looks like a new one. The hash is 0 before the first upload,
  // and after --confirm-no-backup.
  uint32_t url_hash = 0;
  bool is_encrypted = false;
  // After a restore at peer URLs that the backup did not have.
  MovedPeers moved_peers = {};
};

// Returns the record for a directory restored to `end`, with its revision bumped by `raise_by`.
LocalRecord RestoredFrom(const TimelineId& timeline, const Position& end, uint64_t raise_by);

// nullopt: there is no such file, or it cannot be read, which is logged.
std::optional<LocalRecord> ReadLocalRecord(base::FileSystem& fs, const std::string& snap_dir);
absl::Status WriteLocalRecord(base::FileSystem& fs, const std::string& snap_dir,
                              const LocalRecord& record);

// A hash of the directory's inode and creation time, /etc/machine-id and the member's name. A
// restart keeps all of these, and a copy of the files does not. Neither does a copy of the whole
// disk, if it runs on another machine or under another name.
uint64_t DirectoryFingerprint(base::FileSystem& fs, const std::string& snap_dir,
                              std::string_view member_name);

}  // namespace etcdd::archive
