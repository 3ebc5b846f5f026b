#include "server/proxy/lease_service.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/base/retry_elsewhere.h"
#include "server/rpc/watch_refusal.h"

namespace etcdd::proxy {

// --- a client's stream

class KeepAliveSession final : public std::enable_shared_from_this<KeepAliveSession> {
 public:
  KeepAliveSession(LeaseService* service, std::shared_ptr<rpc::Stream> stream)
      : service_(service), stream_(std::move(stream)), metadata_(MetadataOf(*stream_)) {}

  void Begin() {
    std::unique_ptr<JoinedRenewals>& joined = service_->joined_[metadata_];
    if (joined == nullptr) {
      RequestStart start;
      start.method = "/etcdserverpb.Lease/LeaseKeepAlive";
      start.metadata = metadata_;
      joined = std::make_unique<JoinedRenewals>(service_->upstream_, std::move(start));
    }
    renewals_ = joined.get();
    renewals_->AddClient(this);
    auto self = shared_from_this();
    rpc::Stream::Events events;
    events.on_message = [self](std::string_view message) { self->OnMessage(message); };
    events.on_half_close = [self] {
      self->half_closed_ = true;
      self->FinishIfDone();
    };
    events.on_writable = [self] {};
    events.on_done = [self] { self->End(); };
    stream_->SetEvents(std::move(events));
  }

  void OnRenewed(std::string_view response) {
    --waiting_;
    stream_->Send(std::string(response));
    FinishIfDone();
  }

  void OnFailed(const absl::Status& status) { stream_->Finish(status); }

  void OnNoMember() {
    if (IsOfGoClient(*stream_)) stream_->Finish(base::RetryElsewhere());
  }

 private:
  void OnMessage(std::string_view message) {
    etcdserverpb::LeaseKeepAliveRequest request;
    if (!request.ParseFromArray(message.data(), static_cast<int>(message.size()))) {
      return stream_->Finish(MalformedRequest());
    }
    if (waiting_ >= kWaitingRenewalsMax) {
      return stream_->Finish(base::ApiError(base::ErrorId::kTooManyRequests));
    }
    ++waiting_;
    renewals_->Renew(this, request.id());
  }

  // LEASE-007: a client that sends no more gets its answers, and then the end.
  void FinishIfDone() {
    if (half_closed_ && waiting_ == 0) stream_->Finish(absl::OkStatus());
  }

  void End() {
    renewals_->RemoveClient(this);
    if (renewals_->unused()) service_->joined_.erase(metadata_);
  }

  LeaseService* const service_;
  const std::shared_ptr<rpc::Stream> stream_;
  const Metadata metadata_;
  JoinedRenewals* renewals_ = nullptr;
  size_t waiting_ = 0;
  bool half_closed_ = false;
};

// --- many clients, one stream

void JoinedRenewals::RemoveClient(KeepAliveSession* client) {
  clients_.erase(client);
  // The lease stays: its answer is on the way.
  size_t abandoned = 0;
  for (PendingRenewal& pending : pending_) {
    if (pending.client == client) pending.client = nullptr;
    if (pending.client == nullptr) ++abandoned;
  }
  if (abandoned <= std::max(kAbandonedRenewalsMax, pending_.size() / 2)) return;
  request_ = nullptr;
  for (const PendingRenewal& pending : std::exchange(pending_, {})) {
    if (pending.client != nullptr) Renew(pending.client, pending.lease);
  }
}

void JoinedRenewals::Renew(KeepAliveSession* client, int64_t lease) {
  if (request_ == nullptr) {
    answered_ = false;
    request_ = upstream_->Start(start_, /*repeatable=*/true, this);
    TellIfNoMember();
  }
  pending_.push_back({client, lease});
  etcdserverpb::LeaseKeepAliveRequest request;
  request.set_id(lease);
  request_->Send(request.SerializeAsString());
}

void JoinedRenewals::TellIfNoMember() {
  request_->IfWaitingAfter(kGoStreamWaitMax, [this] {
    TellIfNoMember();
    std::set<KeepAliveSession*> clients;
    for (const PendingRenewal& pending : pending_) {
      if (pending.client != nullptr) clients.insert(pending.client);
    }
    for (KeepAliveSession* const client : clients) client->OnNoMember();
  });
}

void JoinedRenewals::OnMessage(std::string_view message) {
  etcdserverpb::LeaseKeepAliveResponse response;
  if (!response.ParseFromArray(message.data(), static_cast<int>(message.size()))) return;
  answered_ = true;
  // A member answers the first one. Another proxy may answer in any order.
  const auto pending = std::ranges::find(pending_, response.id(), &PendingRenewal::lease);
  if (pending == pending_.end()) return;
  KeepAliveSession* const client = pending->client;
  pending_.erase(pending);
  // The next renewal opens a stream that leaves a member without a leader at once.
  if (pending_.empty() && request_->may_be_held()) request_ = nullptr;
  if (client != nullptr) client->OnRenewed(message);
}

void JoinedRenewals::OnEnd(RequestEnd end) {
  request_ = nullptr;
  const std::deque<PendingRenewal> pending = std::exchange(pending_, {});
  if (end.status.ok()) end.status = absl::UnavailableError("the member ended the stream");
  const bool lost = answered_ && MayResume(end.status, answered_);
  // A member answers in order: it refused the first one. Where none can serve, all fail.
  const size_t refused = lost ? 0 : absl::IsUnavailable(end.status) ? pending.size() : 1;
  std::set<KeepAliveSession*> failed;
  // A refusal that answers no renewal is about the login, which all clients share.
  if (pending.empty() && rpc::IsAccessError(end.status)) failed = clients_;
  for (size_t i = 0; i < pending.size(); ++i) {
    const auto [client, lease] = pending[i];
    if (client == nullptr) continue;
    if (i < refused) failed.insert(client);
    if (!failed.contains(client)) Renew(client, lease);
  }
  for (KeepAliveSession* const client : failed) client->OnFailed(end.status);
}

void LeaseService::DispatchKeepAlive(std::shared_ptr<rpc::Stream> stream) {
  std::make_shared<KeepAliveSession>(this, std::move(stream))->Begin();
}

}  // namespace etcdd::proxy
