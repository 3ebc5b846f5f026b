#include "server/backup/archive/shipping/restore_test_run.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/backup/archive/header.h"
#include "server/backup/replay/recovery_plan.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

// The view of the storage waits no longer for the entries before it.
constexpr absl::Duration kHashWaitMax = absl::Minutes(1);

struct RestoreTestTask {
  objects::ObjectStore* store = nullptr;
  const base::Clock* clock = nullptr;
  RestoreTester prove;
  File hash_file;
  std::shared_ptr<const std::atomic<bool>> cancelled;
};

// The generation alone, with the file of `hash` in it and no hash behind it.
absl::StatusOr<Catalog> RecordHash(const RestoreTestTask& task, const StateHash& hash) {
  const File& file = task.hash_file;
  ETCDD_ASSIGN_OR_RETURN(Catalog catalog, ReadCatalog(*task.store, {file.generation.Prefix()}));
  if (catalog.timelines.empty()) {
    return absl::DataLossError(absl::StrCat(file.generation.Prefix(), " is missing"));
  }
  Timeline& timeline = catalog.timelines.front();
  std::vector<File>& hashes = timeline.generations.front().hashes;
  std::erase_if(hashes, [&](const File& one) { return one.end.index > file.end.index; });
  if (!hashes.empty() && hashes.back().end.index == file.end.index) {
    const absl::StatusOr<StateHash> recorded = ReadHashFile(*task.store, hashes.back());
    if (recorded.ok() && *recorded == hash) return catalog;
    if (!recorded.ok() && !absl::IsDataLoss(recorded.status())) return recorded.status();
  }
  ETCDD_RETURN_IF_ERROR(task.store->Put(file.Name(), EncodeHashFile(file, hash)));
  hashes.push_back(file);
  return catalog;
}

absl::StatusOr<Tested> RunRestoreTest(const RestoreTestTask& task, const StateHash& hash) {
  ETCDD_ASSIGN_OR_RETURN(const Catalog catalog, RecordHash(task, hash));
  const Position& end = task.hash_file.end;
  const auto plan = replay::PlanRecovery(
      catalog, {.target = replay::RecoveryTarget::OfIndex(end.index), .now = task.clock->Wall()});
  if (!plan.ok()) {
    return absl::DataLossError(absl::StrCat("files are missing in ",
                                            task.hash_file.generation.Prefix(),
                                            ": no chain leads to entry ", end.index));
  }
  Chain chain = *plan->chain;
  chain.end = end;
  ETCDD_ASSIGN_OR_RETURN(const Tested tested, task.prove(*plan->timeline, chain, *task.cancelled));
  if (chain.proof.has_value() && chain.proof->end.index == end.index &&
      (tested == Tested::kRead || !chain.proof->IsOnlyRead())) {
    return tested;
  }
  File proof = task.hash_file;
  proof.tag = tested == Tested::kRead ? 0 : proof.tag | 1;
  proof.kind = FileKind::kProof;
  proof.previous_index = chain.base.end.index;
  proof.previous_digest = chain.base.end.digest;
  proof.base_tag = chain.base.tag;
  proof.proved = WholeMicroseconds(task.clock->Wall());
  ETCDD_RETURN_IF_ERROR(task.store->Put(proof.Name(), EncodeHeader(proof, {})));
  return tested;
}

}  // namespace

RestoreTestRun::RestoreTestRun(const Context* context, WalArchiver* wal_archiver, Done done)
    : context_(*context), done_(std::move(done)), hasher_(context->source->NewHasher()) {
  watch_ = context_.loop->PostAfter(kHashWaitMax, [this] { DropView(); });
  wal_archiver->WhenShipped(lifetime_.Guard([this](const absl::StatusOr<Tail>& tail) {
    if (tail.ok() && hasher_ != nullptr && !*cancelled_) return Prove(*tail);
    std::exchange(done_, nullptr)(absl::AbortedError("the entries before it are not shipped"));
  }));
}

RestoreTestRun::~RestoreTestRun() {
  Cancel();
  context_.loop->Cancel(watch_);
  DropView();
}

void RestoreTestRun::Prove(const Tail& tail) {
  RestoreTestTask task{context_.store, context_.clock, context_.prove, {}, cancelled_};
  task.hash_file.kind = FileKind::kHash;
  task.hash_file.generation = tail.generation;
  task.hash_file.end = tail.position;
  task.hash_file.tag = context_.NewTag();
  context_.Run(
      context_.bulk, lifetime_,
      [task = std::move(task),
       hasher = std::exchange(hasher_, nullptr)]() mutable -> absl::StatusOr<Tested> {
        const absl::StatusOr<StateHash> hash = std::exchange(hasher, nullptr)();
        // What is wrong with the member's own storage says nothing about the archive.
        if (!hash.ok()) return absl::AbortedError(hash.status().message());
        return RunRestoreTest(task, *hash);
      },
      [this](const absl::StatusOr<Tested>& tested) { std::exchange(done_, nullptr)(tested); });
}

void RestoreTestRun::DropView() {
  if (hasher_ != nullptr) context_.disposer->Post([hasher = std::exchange(hasher_, nullptr)] {});
}

}  // namespace etcdd::archive
