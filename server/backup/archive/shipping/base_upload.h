#pragma once

// Uploads one base backup. Reading a piece and uploading it are separate tasks. So if the object
// store hangs, the database view, which keeps disk space in use, can still be released.
//
// Confined to the loop.

#include <cstdint>
#include <memory>
#include <string>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/wal_archiver.h"
#include "server/base/lifetime.h"

namespace etcdd::archive {

class BaseUpload {
 public:
  // The constructor starts a backup of the member's current state. `done` may destroy this object.
  using Done = absl::AnyInvocable<void(absl::StatusOr<File>)>;
  BaseUpload(const Context* context, WalArchiver* wal_archiver, uint32_t level, Done done);
  ~BaseUpload();

 private:
  struct Reading;  // the database view and the compressor
  struct Piece {
    std::string bytes;
    bool is_last = false;
  };

  void Measure();
  void ReadPiece();
  void StorePiece(Piece piece);
  // Restarts the timer that releases the view if the next step takes too long.
  void Watch();
  void DropView();
  // Returns whether the upload continues. If not, `done` has run and may have destroyed this.
  bool GoesOn(const absl::Status& status);

  const Context& context_;
  Done done_;
  File file_;
  // Both are shared with the task that is under way.
  std::shared_ptr<Reading> reading_;
  std::shared_ptr<std::unique_ptr<objects::ObjectWriter>> writer_;
  base::TimerId watch_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
