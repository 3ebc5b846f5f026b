#include "server/upkeep/defragmenter.h"

#include <utility>

#include "mvcc/backend/backend.h"

namespace etcdd::server {

void Defragmenter::Run(std::function<bool()> has_gone, Done done) {
  if (!stopped_.ok()) return done(stopped_);
  next_.push_back({std::move(has_gone), std::move(done)});
  BeginRound();
}

void Defragmenter::OnTick() {
  for (std::vector<Call>* calls : {&round_, &next_}) {
    for (Call& call : std::exchange(*calls, {})) {
      if (call.has_gone()) {
        call.done(absl::CancelledError("context canceled"));
      } else {
        calls->push_back(std::move(call));
      }
    }
  }
  if (step_ == Step::kReadFailed || (step_ == Step::kCatchingUp && !parts_.has_leader())) CatchUp();
}

void Defragmenter::OnSwitched() {
  if (step_ == Step::kFreeing) Free();
}

void Defragmenter::Stop(const absl::Status& status) {
  stopped_ = status;
  Enter(Step::kIdle);
  for (std::vector<Call>* calls : {&round_, &next_}) {
    for (Call& call : std::exchange(*calls, {})) call.done(status);
  }
}

std::weak_ptr<void> Defragmenter::Enter(Step step) {
  step_ = step;
  step_token_ = std::make_shared<bool>();
  return step_token_;
}

void Defragmenter::BeginRound() {
  if (step_ != Step::kIdle || next_.empty()) return;
  round_ = std::exchange(next_, {});
  CatchUp();
}

// Another member may have answered a compaction that this one has not applied yet.
void Defragmenter::CatchUp() {
  if (!parts_.has_leader()) return Free();
  parts_.linearizable_read([this, step = Enter(Step::kCatchingUp)](const absl::Status& status) {
    if (step.expired()) return;
    if (status.ok()) return Free();
    Enter(Step::kReadFailed);
  });
}

void Defragmenter::Free() {
  const int64_t revision = parts_.store->compact_revision();
  parts_.when_removed(revision, [this, step = Enter(Step::kFreeing)] {
    if (step.expired()) return;
    mvcc::Backend& backend = *parts_.store->backend();
    backend.WhenCompacted([this, step, strand = parts_.strand](absl::Status status) {
      strand->Post([this, step, status = std::move(status)] {
        if (!step.expired()) EndRound(status);
      });
    });
  });
}

void Defragmenter::EndRound(const absl::Status& status) {
  Enter(Step::kIdle);
  for (Call& call : std::exchange(round_, {})) call.done(status);
  BeginRound();
}

}  // namespace etcdd::server
