#pragma once

// Database snapshots as files: DATADIR/member/snap/INDEX.snap.db, with the raft index in 16 hex
// digits. etcd, and etcdd up to 1.1.0, store a received snapshot there until they have installed
// it. Under that name a file is complete. This release only reads and removes them.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"

namespace etcdd::snap {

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
  // `fs` must outlive the object and what it returns.
  DbFiles(base::FileSystem& fs, std::string dir);

  // NotFound when there is none of this index.
  absl::StatusOr<DbFileReader> Open(uint64_t index) const;
  std::string PathOf(uint64_t index) const;

  absl::Status RemoveAll();

 private:
  base::FileSystem& fs_;
  const std::string dir_;
};

}  // namespace etcdd::snap
