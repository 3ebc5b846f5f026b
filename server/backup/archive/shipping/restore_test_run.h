#pragma once

// One proof: the member records the hashes of its present state in the archive, restores the newest
// chain up to there, and notes the success. What the archive has already is not written again, so
// an idle cluster only reads.
//
// Confined to the loop.

#include <atomic>
#include <memory>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/wal_archiver.h"
#include "server/base/lifetime.h"

namespace etcdd::archive {

class RestoreTestRun {
 public:
  // `done` may destroy this object. DataLoss: the chain does not restore. Aborted or Cancelled:
  // nothing was found out. Others are the store's, or say that memory or disk are too small.
  using Done = absl::AnyInvocable<void(absl::Status)>;
  RestoreTestRun(const Context* context, WalArchiver* wal_archiver, Done done);
  ~RestoreTestRun();

  // `done` follows soon.
  void Cancel() { *cancelled_ = true; }

 private:
  void Prove(const Tail& tail);
  void DropView();

  const Context& context_;
  Done done_;
  Source::Hasher hasher_;  // until the entries are shipped
  // Shared with the task.
  const std::shared_ptr<std::atomic<bool>> cancelled_ = std::make_shared<std::atomic<bool>>(false);
  base::TimerId watch_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
