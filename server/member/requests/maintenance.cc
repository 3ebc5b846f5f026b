#include "server/member/requests/maintenance.h"

#include <utility>

#include "mvcc/backend/backend.h"

namespace etcdd::server {

ProposalId Maintenance::Compact(std::string_view body, Done done, const auth::AuthInfo& who) {
  return parts_.member->Propose(apply::RequestKind::kCompaction, body, std::move(done),
                                Proposer::kAnyone, who);
}

ProposalId Maintenance::Alarm(std::string_view body, Done done, const auth::AuthInfo& who) {
  return parts_.member->Propose(apply::RequestKind::kAlarm, body, std::move(done),
                                Proposer::kAnyone, who);
}

template <typename Work, typename Answer>
void Maintenance::RunOnHasher(base::Histogram* seconds, Work work, Answer done) {
  parts_.hasher->Post([this, seconds, work = std::move(work), done = std::move(done)]() mutable {
    const absl::Duration begin = parts_.clock->Monotonic();
    auto hash = work();
    seconds->Observe(absl::ToDoubleSeconds(parts_.clock->Monotonic() - begin));
    parts_.strand->Post(
        [done = std::move(done), hash = std::move(hash)]() mutable { done(std::move(hash)); });
  });
}

void Maintenance::Hash(HashDone done) {
  parts_.when_stored([this, done = std::move(done)](const absl::Status& stored) mutable {
    if (!stored.ok()) return done(stored);
    RunOnHasher(
        &parts_.metrics->hash_seconds,
        [backend = *parts_.backend] { return mvcc::HashBackend(*backend->NewView()); },
        std::move(done));
  });
}

void Maintenance::HashKv(int64_t revision, HashKvDone done) {
  parts_.when_stored([this, revision, done = std::move(done)](const absl::Status& stored) mutable {
    if (!stored.ok()) return done(stored);
    RunOnHasher(
        &parts_.metrics->hash_kv_seconds,
        [store = parts_.store, revision] { return store->HashKv(revision); }, std::move(done));
  });
}

}  // namespace etcdd::server
