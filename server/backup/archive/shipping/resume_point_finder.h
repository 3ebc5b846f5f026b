#pragma once

// Finds the point in the archive at which this member can resume WAL archiving.
//
// Ids are not enough: a restored cluster, a cluster started with --force-new-cluster and a copied
// data directory all share the cluster id, indexes and terms of their origin. So the member
// compares its own entries, from the UniqueEntry on (log_file.h), with the digest of each
// timeline's last file. timeline_decision.h decides from the result.
//
// Confined to the loop. Only one search may run at a time.

#include <cstddef>
#include <cstdint>
#include <optional>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/timeline_decision.h"
#include "server/base/lifetime.h"

namespace etcdd::archive {

class ResumePointFinder {
 public:
  // Aborted means that the member cannot decide yet, because it has no quorum. FailedPrecondition:
  // its encryption is not the archive's. Other errors come from the object store.
  using Done = absl::AnyInvocable<void(absl::StatusOr<ResumePoint>)>;

  // `tag` is part of the names of the log files that this member uploads.
  ResumePointFinder(const Context* context, uint32_t tag) : context_(*context), tag_(tag) {}

  // Lists the whole archive. `known` is the tail that this member has last found or written.
  void LookAtAll(const std::optional<Tail>& known, const Ancestry& ancestry, Done done);
  // Lists only the files from `known` on. Only `tail` and `by_other` of the result count.
  void LookBehind(const Tail& known, Done done);

 private:
  void Begin(absl::StatusOr<Evidence> evidence, bool may_wait);
  void Examine(size_t number);
  // Continues the comparison at entry `next`; `digest` covers the entries before it.
  void Compare(size_t number, uint64_t next, uint64_t digest);
  void Finish(absl::StatusOr<ResumePoint> result);

  const Context& context_;
  const uint32_t tag_;

  // The state of the running search.
  std::optional<Tail> known_;
  Evidence evidence_;
  Done done_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
