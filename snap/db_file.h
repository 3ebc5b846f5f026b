#pragma once

// Images of a backend that other members sent, DATADIR/member/snap/INDEX.snap.db (16-digit hex),
// INDEX being the raft index of the snapshot the image belongs to. What the bytes mean is not known
// here: whoever receives one checks it.
//
// An image is written under a temporary name (it begins with "tmp", so Snapshotter::RemoveLeftovers
// takes what a crash leaves), synced while it arrives, renamed, and the directory is
// synced: under its name it is whole.

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"

namespace etcdd::snap {

// Metrics; each may be empty. Called on the writer's thread.
struct DbHooks {
  const base::Clock* clock = nullptr;  // required when one of the others is set
  std::function<void(absl::Duration)> on_sync;
  std::function<void(absl::Duration)> on_save;  // from Receive to the end of a successful Commit
};

// An image on its way in, or a raft snapshot. Destroyed before Commit returned OK, it removes what
// it wrote. Confined to one thread at a time; blocks on the disk.
class DbFileWriter {
 public:
  // `file` is open under the name `draft`, in the directory of `path`.
  DbFileWriter(base::FileSystem& fs, const DbHooks& hooks, std::string draft, std::string path,
               std::unique_ptr<base::File> file);
  ~DbFileWriter();
  DbFileWriter(const DbFileWriter&) = delete;
  DbFileWriter& operator=(const DbFileWriter&) = delete;

  // An error is final; ResourceExhausted when the disk is full.
  absl::Status Append(std::string_view piece);
  // Makes the image durable under its name; one that is there already is replaced at once. After an
  // error nothing under the name has changed, or it is the new image whose durability is unknown.
  // Requires: called once, after no Append failed.
  absl::Status Commit();

 private:
  absl::Status Sync();
  absl::Status Publish();
  absl::Duration Now() const;

  base::FileSystem& fs_;
  const DbHooks hooks_;
  const absl::Duration begin_;
  const std::string draft_;
  const std::string path_;
  std::unique_ptr<base::File> file_;
  absl::Status status_;
  uint64_t bytes_ = 0;
  uint64_t synced_bytes_ = 0;
  bool draft_exists_ = true;
};

// Reads an image from the start. Confined to one thread at a time; blocks on the disk. The file may
// be purged meanwhile.
class DbFileReader {
 public:
  DbFileReader(std::unique_ptr<base::File> file, uint64_t bytes);
  // The next piece, of at most 1 MiB; empty at the end.
  absl::StatusOr<std::string> Next();
  // Of the whole file.
  uint64_t bytes() const { return bytes_; }

 private:
  std::unique_ptr<base::File> file_;
  uint64_t bytes_;
  uint64_t offset_ = 0;
};

std::string FormatDbName(uint64_t index);
std::optional<uint64_t> ParseDbName(std::string_view file_name);

// The images of one member. Thread-safe.
class DbFiles {
 public:
  // `fs` and the clock must outlive the object and what it returns. `dir` must exist before the
  // first Receive.
  DbFiles(base::FileSystem& fs, std::string dir, DbHooks hooks = {});

  // Begins to write the image of `index`. Several may be under way at once, of one index too.
  absl::StatusOr<std::unique_ptr<DbFileWriter>> Receive(uint64_t index);
  // NotFound when there is none of this index.
  absl::StatusOr<DbFileReader> Open(uint64_t index) const;
  std::string PathOf(uint64_t index) const;

  // Deletes images of this index and below: the backend contains them.
  absl::Status RemoveUpTo(uint64_t last);

 private:
  base::FileSystem& fs_;
  const std::string dir_;
  const DbHooks hooks_;
  std::atomic<uint64_t> received_ = 0;  // tells the temporary names apart
};

}  // namespace etcdd::snap
