#pragma once

// One base on its way into the archive. Reading a piece and storing it are separate tasks, so the
// view of the storage, which holds disk space, can be given up while the store hangs.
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
  // Of the state that the member has now. `done` may destroy this object.
  using Done = absl::AnyInvocable<void(absl::StatusOr<File>)>;
  BaseUpload(const Context* context, WalArchiver* wal_archiver, uint32_t level, Done done);
  ~BaseUpload();

 private:
  struct Reading;  // the view, and what packs it
  struct Piece {
    std::string bytes;
    bool is_last = false;
  };

  void Measure();
  void ReadPiece();
  void StorePiece(Piece piece);
  // Gives up the view if the step that begins now takes too long.
  void Watch();
  void DropView();
  // False: the upload has ended, and this object may be gone.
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
