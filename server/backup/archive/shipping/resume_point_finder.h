#pragma once

// Finds the point in the archive at which this member can resume WAL archiving.
//
// Ids are not enough: a restored cluster, a cluster started with --force-new-cluster and a copied
// data directory all share the cluster id, indexes and terms of their origin. So a member continues
// a generation only if its own entries, from the UniqueEntry on (log_file.h), produce the digest of
// the archive's last file. Otherwise it starts a new generation, in a new timeline unless it has
// followed this timeline before.
//
// Confined to the loop. Only one search may run at a time.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/archive/shipping/context.h"
#include "server/base/lifetime.h"

namespace etcdd::archive {

class ResumePointFinder {
 public:
  struct Result {
    // The end of this member's history in the archive; nullopt if it was not found.
    std::optional<Tail> tail;
    bool by_other = false;  // another member has uploaded up to there
    // If LookAtAll finds no tail, these describe the generation to start.
    Cause cause = Cause::kFirst;
    std::optional<Tail> before_gap;  // the end of its timeline; nullopt: a new timeline
    std::string reason;              // for the server log
  };
  // Aborted means that the member cannot decide yet, because it has no quorum. Other errors come
  // from the object store.
  using Done = absl::AnyInvocable<void(absl::StatusOr<Result>)>;

  // `tag` is part of the names of the log files that this member uploads.
  ResumePointFinder(const Context* context, uint32_t tag) : context_(*context), tag_(tag) {}

  // Lists the whole archive. `known` is the tail that this member has last found or written. With
  // `only_known`, other timelines are ignored.
  void LookAtAll(const std::optional<Tail>& known, bool only_known, Done done);
  // Lists only the files from `known` on.
  void LookBehind(const Tail& known, Done done);

 private:
  enum class Finding : uint8_t { kOwn, kOther, kUnknown };
  // The newest log file of a timeline.
  struct Candidate {
    Tail tail;
    bool by_other = false;
    absl::Status unreadable;
    Finding finding = Finding::kUnknown;
  };
  using Candidates = absl::StatusOr<std::vector<Candidate>>;

  // Blocks. Returns the newest timeline first.
  static Candidates ReadCandidates(objects::ObjectStore& store, const Catalog& catalog,
                                   uint64_t cluster_id, uint32_t tag);
  void Begin(Candidates candidates, bool may_wait);
  void Examine(size_t number);
  // Continues the comparison at entry `next`; `digest` covers the entries before it.
  void Compare(size_t number, uint64_t next, uint64_t digest);
  bool IsInTheFuture(const Candidate& candidate) const;
  Result Decide() const;
  void Finish(absl::StatusOr<Result> result);

  const Context& context_;
  const uint32_t tag_;

  // The state of the running search.
  std::optional<Tail> known_;
  bool only_known_ = false;
  std::vector<Candidate> candidates_;
  Done done_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
