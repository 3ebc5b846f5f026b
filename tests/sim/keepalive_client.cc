#include "tests/sim/keepalive_client.h"

#include <utility>

#include "proto/rpc.pb.h"

namespace etcdd::sim {

KeepAliveClient::KeepAliveClient(Simulation* sim, SimMember* through,
                                 const std::vector<int64_t>& leases, absl::Duration ttl,
                                 Caller caller)
    : sim_(sim), through_(through), caller_(std::move(caller)) {
  const absl::Duration now = sim_->scheduler().Now();
  for (const int64_t lease : leases) leases_[lease] = {now, now + ttl};
  Tick();
}

KeepAliveClient::~KeepAliveClient() {
  if (stream_ != nullptr) stream_->Cancel();
}

void KeepAliveClient::Tick() {
  const absl::Duration now = sim_->scheduler().Now();
  std::erase_if(leases_, [now](const auto& lease) { return lease.second.deadline < now; });
  for (const auto& [lease, times] : leases_) {
    if (times.due <= now && through_->running()) Send(lease);
  }
  sim_->world().PostAfter(absl::Milliseconds(500), lifetime_.Guard([this] { Tick(); }));
}

void KeepAliveClient::Send(int64_t lease) {
  etcdserverpb::LeaseKeepAliveRequest request;
  request.set_id(lease);
  unanswered_.push_back(lease);
  if (stream_ != nullptr) return stream_->Write(request.SerializeAsString());
  RequestOptions options;
  options.method = "/etcdserverpb.Lease/LeaseKeepAlive";
  options.message = request.SerializeAsString();
  options.has_more = true;
  options.token = caller_.token();
  options.certificate_name = caller_.certificate_name();
  options.on_message = [this](const std::string& message, const Position&) { OnAnswer(message); };
  options.on_end = [this](const absl::Status& status, const Position&) {
    OnEnd(std::string(status.message()));
  };
  options.on_broken = [this] { OnEnd("connection broken"); };
  stream_ = through_->requests().Start(std::move(options));
}

void KeepAliveClient::OnAnswer(const std::string& message) {
  etcdserverpb::LeaseKeepAliveResponse reply;
  if (!reply.ParseFromString(message) || unanswered_.empty() || unanswered_.front() != reply.id()) {
    return sim_->Fail("a keepalive is answered out of order: " + reply.ShortDebugString());
  }
  unanswered_.pop_front();
  if (reply.ttl() > 0) ++renewed_;
  const auto found = leases_.find(reply.id());
  if (found == leases_.end()) return;
  const absl::Duration now = sim_->scheduler().Now();
  const absl::Duration ttl = absl::Seconds(reply.ttl());
  found->second = {now + ttl / 3, now + ttl};
  if (reply.ttl() == 0) leases_.erase(found);
}

void KeepAliveClient::OnEnd(std::string error) {
  errors_.push_back(std::move(error));
  stream_ = nullptr;
  unanswered_.clear();
}

}  // namespace etcdd::sim
