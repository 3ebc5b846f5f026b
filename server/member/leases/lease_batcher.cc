#include "server/member/leases/lease_batcher.h"

#include <utility>

#include "server/base/api_error.h"

namespace etcdd::server {

void LeaseBatcher::Send(KeepAlive keepalive, LeaseInfoDone done) {
  Queued queued{std::move(keepalive), std::move(done), parts_.clock->Monotonic()};
  if (!leader_takes_batches_) {
    QueueSingle(std::move(queued));
    return Flush();
  }
  gathered_.push_back(std::move(queued));
  if (gathered_.size() > 1) return;
  auto flush = lifetime_.Guard([this] { Flush(); });
  if (batches_in_flight_ < kPromptBatchesMax) return parts_.strand->Post(std::move(flush));
  parts_.strand->PostAfter(kKeepAliveGatherMax, std::move(flush));
}

void LeaseBatcher::QueueSingle(Queued queued) {
  const auto [place, is_new] =
      singles_.try_emplace({queued.keepalive.id, queued.keepalive.caller.get()});
  place->second.push_back(std::move(queued));
  if (is_new) singles_order_.push_back(place);
}

void LeaseBatcher::Flush() {
  std::vector<Queued> batch;
  size_t bytes = 0;
  for (Queued& queued : std::exchange(gathered_, {})) {
    bytes += BytesInBatch(queued.keepalive, batch.empty() ? nullptr : &batch.back().keepalive);
    if (bytes > kKeepAliveBatchBytesMax && !batch.empty()) {
      SendBatch(std::exchange(batch, {}), &batches_in_flight_);
      bytes = BytesInBatch(queued.keepalive, nullptr);
    }
    batch.push_back(std::move(queued));
  }
  if (!batch.empty()) SendBatch(std::move(batch), &batches_in_flight_);
  while (!singles_.empty() && singles_in_flight_ < kSingleKeepAlivesMax) {
    std::vector<Queued> alike = std::move(singles_.extract(singles_order_.front()).mapped());
    singles_order_.pop_front();
    Queued all{alike.back().keepalive, nullptr, alike.back().since};
    all.done = [alike = std::move(alike)](const absl::StatusOr<LeaseInfo>& info) mutable {
      for (Queued& each : alike) each.done(info);
    };
    SendSingle(std::move(all));
  }
}

void LeaseBatcher::SendBatch(std::vector<Queued> batch, size_t* in_flight) {
  std::vector<KeepAlive> keepalives;
  for (const Queued& queued : batch) keepalives.push_back(queued.keepalive);
  ++*in_flight;
  auto answer = [this, in_flight,
                 batch = std::move(batch)](const absl::StatusOr<PeerReply>& reply) mutable {
    --*in_flight;
    OnBatchReply(std::move(batch), reply);
    parts_.strand->Post(lifetime_.Guard([this] { Flush(); }));
  };
  parts_.member->AskLeader(KeepAlivesRequest(keepalives), lifetime_.Guard(std::move(answer)));
}

void LeaseBatcher::OnBatchReply(std::vector<Queued> batch, const absl::StatusOr<PeerReply>& reply) {
  std::vector<int64_t> results;
  if (reply.ok() && reply->status == 404) {
    leader_takes_batches_ = false;
    results.assign(batch.size(), kKeepAliveUndecided);
  } else if (reply.ok()) {
    results = ParseKeepAlivesReply(*reply);
  }
  if (results.size() != batch.size()) results.assign(batch.size(), kKeepAliveFailed);
  for (size_t i = 0; i < batch.size(); ++i) {
    if (results[i] >= 0) {
      batch[i].done(LeaseInfo{results[i], 0, {}});
    } else if (results[i] == kKeepAliveUndecided) {
      QueueSingle(std::move(batch[i]));
    } else {
      batch[i].done(base::ApiError(results[i] == kKeepAliveRefused ? base::ErrorId::kAuthOldRevision
                                                                   : base::ErrorId::kTimeout));
    }
  }
}

void LeaseBatcher::SendSingle(Queued queued) {
  if (parts_.clock->Monotonic() - queued.since >= options_.request_timeout) {
    return queued.done(base::ApiError(base::ErrorId::kTimeout));
  }
  if (leader_takes_batches_) {
    std::vector<Queued> one;
    one.push_back(std::move(queued));
    return SendBatch(std::move(one), &singles_in_flight_);
  }
  const LeaseCaller& caller = *queued.keepalive.caller;
  // etcd renews whatever a member sends it.
  if (caller.refused_by_member) return queued.done(base::ApiError(base::ErrorId::kAuthOldRevision));
  PeerRequest request = RenewalRequest(queued.keepalive.id);
  request.headers.emplace_back(kCallerHeader, EncodeCaller(caller.authorized));
  ++singles_in_flight_;
  auto answer = [this,
                 done = std::move(queued.done)](const absl::StatusOr<PeerReply>& reply) mutable {
    --singles_in_flight_;
    parts_.strand->Post(lifetime_.Guard([this] { Flush(); }));
    if (absl::Status status = LeaseReplyStatus(reply); !status.ok()) return done(std::move(status));
    done(LeaseInfo{ParseRenewalReply(*reply), 0, {}});
  };
  parts_.member->AskLeader(std::move(request), lifetime_.Guard(std::move(answer)));
}

}  // namespace etcdd::server
