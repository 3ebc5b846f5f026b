// Apply while the store sweeps large deletions, and holds its writes (ADR 0023).

#include <utility>

#include "mvcc/backend/backend.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/member/state/apply_loop.h"
#include "server/start/applied_revision.h"

namespace etcdd::server {
namespace {

// The loop writes so much itself, in about a millisecond.
constexpr uint64_t kLastHeldBytesMax = 256 << 10;
// A record takes this much beside its key and value.
constexpr uint64_t kBytesPerHeldRecord = 32;

uint64_t HeldBytes(const mvcc::Batch& batch) {
  return batch.bytes() + batch.count() * kBytesPerHeldRecord;
}

}  // namespace

void ApplyLoop::WhenStored(Stored then) {
  if (stopped()) return then(base::ApiError(base::ErrorId::kStopped));
  if (!held_) return then(absl::OkStatus());
  held_->waiting.push_back(std::move(then));
}

void ApplyLoop::Stop() {
  state_ = State::kStopped;
  if (!held_) return;
  for (Stored& then : std::exchange(held_->waiting, {})) WhenStored(std::move(then));
}

void ApplyLoop::HoldWrites() {
  held_ = Held{};
  batch_->Clear();
  parts_.state->store().HoldWrites();
  parts_.strand->Post(lifetime_.Guard([this] { ContinueHeld(); }));
}

bool ApplyLoop::HoldsTooMuch() const {
  return held_->bytes_written + HeldBytes(*batch_) > parts_.memory->write_buffer_bytes;
}

void ApplyLoop::ContinueHeld() {
  if (stopped()) return;
  mvcc::Store& store = parts_.state->store();
  if (store.SweepStep()) return parts_.strand->Post(lifetime_.Guard([this] { ContinueHeld(); }));
  base::Task put_tombstones = store.TakeTombstones(batch_.get());
  // The progress of each commit has lacked the tombstones.
  if (put_tombstones != nullptr) PutAppliedRevision(index_, store, batch_.get());
  mvcc::Backend& backend = *parts_.state->backend();
  const bool is_empty = batch_->count() == 0;
  const bool is_short = put_tombstones == nullptr && HeldBytes(*batch_) <= kLastHeldBytesMax;
  if (!is_empty && !(is_short && backend.HasRoom())) return WriteHeld(std::move(put_tombstones));
  const absl::Status written = is_empty ? absl::OkStatus() : backend.Write(*batch_);
  if (!written.ok()) return parts_.host->Fail(written);
  ReleaseWrites();
}

// Later entries go into another batch meanwhile.
void ApplyLoop::WriteHeld(base::Task put_tombstones) {
  held_->bytes_written += HeldBytes(*batch_);
  mvcc::Backend* const backend = parts_.state->backend().get();
  auto write = [backend, batch = std::exchange(batch_, backend->NewBatch()),
                put_tombstones = std::move(put_tombstones)]() mutable {
    // Both are freed on the worker.
    if (put_tombstones != nullptr) std::exchange(put_tombstones, nullptr)();
    return backend->Write(*std::exchange(batch, nullptr));
  };
  base::Offload(parts_.worker, std::move(write), parts_.strand,
                lifetime_.Guard([this](const absl::Status& written) {
                  if (stopped()) return;
                  if (!written.ok()) return parts_.host->Fail(written);
                  ContinueHeld();
                }));
}

void ApplyLoop::ReleaseWrites() {
  ETCDD_CHECK(state_ == State::kReady);
  Held held = *std::exchange(held_, std::nullopt);
  parts_.state->store().ReleaseWrites(parts_.worker);
  // The sweeps may have changed any key.
  Effects effects{.results = {}, .bytes = parts_.state->store().stats().key_bytes};
  parts_.host->OnCommitted(effects, parts_.clock->Monotonic());
  for (Stored& then : held.waiting) WhenStored(std::move(then));
  if (held.blocks && !stopped()) parts_.raft->ContinueApply();
}

}  // namespace etcdd::server
