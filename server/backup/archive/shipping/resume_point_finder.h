#pragma once

// Where in the archive this member's history goes on.
//
// Ids prove nothing: a restored cluster, a forced one and a copied directory have the cluster id,
// the indexes and the terms of their ancestor. So a member continues a generation only if its own
// entries, from the witness on (log_file.h), lead to the digest of the archive's last file.
// Otherwise it begins a new generation, in a new timeline unless it has followed this one before.
//
// Confined to the loop. One look at a time.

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
    // The end of this member's history in the archive. Nothing: it was not found.
    std::optional<Tail> tail;
    bool by_other = false;  // another member has shipped up to there
    // Without a tail, after a look at all: what the next generation is to be.
    Cause cause = Cause::kFirst;
    std::optional<Tail> before_gap;  // where its timeline has ended; nothing: a new timeline
    std::string reason;              // for the log
  };
  // Aborted: the member cannot tell yet, since it has no majority. Other errors are the store's.
  using Done = absl::AnyInvocable<void(absl::StatusOr<Result>)>;

  // `tag` is in the names of the log files that this member ships.
  ResumePointFinder(const Context* context, uint32_t tag) : context_(*context), tag_(tag) {}

  // `known` is what this member has last found or written.
  // Lists the whole archive. With `only_known` it considers no other timeline.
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

  // Blocks. The newest timeline is the first.
  static Candidates ReadCandidates(objects::ObjectStore& store, const Catalog& catalog,
                                   uint64_t cluster_id, uint32_t tag);
  void Begin(Candidates candidates, bool may_wait);
  void Examine(size_t number);
  // Goes on at `next` with the `digest` so far.
  void Compare(size_t number, uint64_t next, uint64_t digest);
  bool IsInTheFuture(const Candidate& candidate) const;
  Result Decide() const;
  void Finish(absl::StatusOr<Result> result);

  const Context& context_;
  const uint32_t tag_;

  // Of the look under way.
  std::optional<Tail> known_;
  bool only_known_ = false;
  std::vector<Candidate> candidates_;
  Done done_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::archive
