#pragma once

// The bytes of a backup: the backend's state as etcd's database file (mvcc/bolt/file_stream.h), and
// the checksum that follows it. Fails when the backend lacks records that it had.
//
// Confined to one thread at a time; blocks on the disk.

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "mvcc/backend/backend.h"
#include "mvcc/bolt/file_stream.h"
#include "mvcc/index/inventory.h"
#include "server/backup/sha256.h"

namespace etcdd::backup {

class BackupStream {
 public:
  // Holds the backend, and the disk space of the state it has now.
  explicit BackupStream(const std::shared_ptr<const mvcc::Backend>& backend)
      : BackupStream(backend, backend->NewView()) {}
  // Of any view; `owner` is what must outlive it.
  BackupStream(std::shared_ptr<const void> owner, std::unique_ptr<const mvcc::View> view)
      : owner_(std::move(owner)),
        file_(mvcc::CheckedView(std::move(view), mvcc::LogOfReader::kAnother)) {}

  // As of FileStream. The pieces are the database; the checksum is not among them.
  absl::StatusOr<bool> Measure() { return file_.Measure(); }
  uint64_t bytes() const { return file_.bytes(); }
  absl::StatusOr<std::string> Next() {
    absl::StatusOr<std::string> piece = file_.Next();
    if (piece.ok()) hash_.Add(*piece);
    return piece;
  }
  // SHA-256 of all pieces. Requires: Next gave the end; called once.
  std::string Checksum() { return hash_.Finish(); }

 private:
  const std::shared_ptr<const void> owner_;
  bolt::FileStream file_;
  Sha256 hash_;
};

}  // namespace etcdd::backup
