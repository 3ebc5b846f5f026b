#pragma once

// Runs one restore test. The member records the hashes of its current state in the archive,
// restores the newest chain up to that state, and records the success. Records that the archive
// already has are not written again, so the test of an idle cluster only reads.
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
  // `done` may destroy this object. DataLoss means that the chain does not restore. Aborted and
  // Cancelled mean that the test has no result. Other errors come from the object store, or report
  // too little memory or disk space.
  using Done = absl::AnyInvocable<void(absl::StatusOr<Tested>)>;
  RestoreTestRun(const Context* context, WalArchiver* wal_archiver, Done done);
  ~RestoreTestRun();

  // Stops the test. `done` runs soon afterwards.
  void Cancel() { *cancelled_ = true; }

 private:
  void Prove(const Tail& tail);
  void DropView();

  const Context& context_;
  Done done_;
  Source::Hasher hasher_;  // held until the entries are uploaded
  // Shared with the background task.
  const std::shared_ptr<std::atomic<bool>> cancelled_ = std::make_shared<std::atomic<bool>>(false);
  base::TimerId watch_ = 0;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
