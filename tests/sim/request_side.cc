#include "tests/sim/request_side.h"

#include <utility>

#include "server/base/check.h"
#include "server/rpc/services.h"

namespace etcdd::sim {

RequestSide::RequestSide(Scheduler* scheduler, SimStrand* world, const SimClock* clock)
    : scheduler_(scheduler), world_(world), clock_(clock) {}

RequestSide::~RequestSide() = default;

void RequestSide::AddParts(const RequestSettings& settings, server::EtcdServerParts* parts) {
  threads_.clear();
  SimStrand* const reader = NewThread(settings.work_max);
  parts->reader = reader;
  parts->txn_reader = reader;
  parts->cold_reader = reader;
  parts->history = reader;
  parts->decider = NewThread(settings.work_max);
  parts->passwords = NewThread(settings.work_max);
}

SimStrand* RequestSide::NewThread(absl::Duration work_max) {
  threads_.push_back(std::make_unique<SimStrand>(scheduler_, clock_));
  threads_.back()->set_work_max(work_max);
  return threads_.back().get();
}

void RequestSide::Open(server::EtcdServer* server, SimStrand* strand) {
  server_ = server;
  strand_ = strand;
  loaded_backend_ = nullptr;
  services_ = rpc::MakeServices({server, threads_.front().get(), clock_});
  position();
}

void RequestSide::SetPaused(bool paused) {
  for (const auto& thread : threads_) thread->SetPaused(paused);
}

void RequestSide::Close() {
  for (const auto& request : std::exchange(requests_, {})) request->Break();
}

void RequestSide::End() {
  threads_.clear();
  services_.reset();
  server_ = nullptr;
  strand_ = nullptr;
}

std::shared_ptr<SimRequest> RequestSide::Start(RequestOptions options) {
  ETCDD_CHECK(services_ != nullptr);
  std::erase_if(requests_, [](const auto& old) { return old->over_at_member(); });
  requests_.push_back(SimRequest::Start(
      {scheduler_, world_, strand_, clock_, services_.get(), [this] { return position(); }},
      std::move(options)));
  return requests_.back();
}

Position RequestSide::position() {
  // An image brings a new backend.
  const mvcc::Backend* const backend = server_->store().backend().get();
  if (std::exchange(loaded_backend_, backend) != backend) loaded_index_ = server_->applied_index();
  return {.index = server_->applied_index(),
          .revision = server_->store().revision(),
          .auth_step = AuthStep(server_->auth().revision(), server_->auth().enabled()),
          .loaded_index = loaded_index_,
          .calendar_jumped = clock_->jumped(),
          .in_long_entry = server_->apply_loop().suspended(),
          .in_sweep = server_->store().holds_writes(),
          .in_long_read = server_->metrics().long_reads.value() > 0};
}

}  // namespace etcdd::sim
