#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "proto/rpc.pb.h"
#include "server/base/api_error.h"
#include "server/base/coding.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

using server::EtcdServer;

// After a renewal that took so long, those of a stream overlap.
constexpr absl::Duration kSlowRenewal = absl::Milliseconds(20);
constexpr size_t kOverlappingRenewalsMax = 32;

void Grant(Request request) {
  etcdserverpb::LeaseGrantRequest grant;
  if (!request.Parse(&grant)) return;
  EtcdServer* const server = request.Admit(Effect::kChange);
  if (server == nullptr) return;
  std::move(request).AnswerWrite([&](server::Done done) {
    return server->leases().Grant(grant.id(), grant.ttl(), std::move(done));
  });
}

// Apply checks the lease's keys, but lets anybody revoke a lease that has none.
void Revoke(Request request) {
  etcdserverpb::LeaseRevokeRequest revoke;
  if (!request.Parse(&revoke)) return;
  EtcdServer* const server = request.Admit(Effect::kChange);
  if (server == nullptr) return;
  const auth::AuthInfo& who = request.who();
  std::move(request).AnswerWrite([&](server::Done done) {
    return server->leases().Revoke(revoke.id(), std::move(done), who);
  });
}

// The caller at the auth revision at which it was judged just now. That is not always its own: a
// token of etcd keeps an older one.
auth::AuthInfo Judged(const EtcdServer& server, const auth::AuthInfo& who) {
  return server.auth().enabled() ? server.auth().AsOfNow(who) : auth::kNobody;
}

// AUTH-063. The keys are those the leader told; that they may be seen is for this member to say.
absl::Status MayRead(const EtcdServer& server, const auth::AuthInfo& who,
                     const server::LeaseInfo& lease) {
  if (!server.auth().enabled()) return absl::OkStatus();
  return lease.ForEachKey([&](std::string_view key) {
    return server.auth().CheckPermission(who, auth::Access::kRead, {key, {}});
  });
}

void TimeToLive(Request request) {
  etcdserverpb::LeaseTimeToLiveRequest question;
  if (!request.Parse(&question)) return;
  EtcdServer* const server = request.Admit(Effect::kRead);
  if (server == nullptr) return;
  const auth::AuthInfo judged = Judged(*server, request.who());
  auto answer = [server, id = question.id(),
                 request = std::move(request)](absl::StatusOr<server::LeaseInfo> lease) {
    if (!lease.ok()) return request.Finish(lease.status());
    absl::Status may = MayRead(*server, request.who(), *lease);
    if (!may.ok()) return request.Finish(std::move(may));
    std::string header;
    server->AppendHeader(&header);
    request.Finish(absl::OkStatus(),
                   server::LeaseInfoResponse(std::move(header), id, *std::move(lease)));
  };
  server->leases().TimeToLive(question.id(), question.keys(), std::move(answer), judged);
}

void List(Request request) {
  EtcdServer* const server = request.Admit(Effect::kLocalRead);
  if (server == nullptr) return;
  server->leases().ListForReply(
      [server, request = std::move(request)](absl::Status status, base::Reply leases) {
        if (!status.ok()) return request.Finish(std::move(status));
        base::Reply reply;
        server->AppendHeader(&reply.text());
        reply.Append(std::move(leases));
        request.Finish(absl::OkStatus(), std::move(reply));
      });
}

// A keep-alive stream: one answer per request, in order (LEASE-007).
//
// Clients renew all their leases on one stream. One by one that takes too long if the leader is far
// away, so renewals overlap then. With authentication they do not: the stream must judge a message
// again until it is answered, and keeps only the last one.
class Renewals : public std::enable_shared_from_this<Renewals> {
 public:
  Renewals(EtcdServer* server, std::shared_ptr<JudgedStream> stream)
      : server_(server), stream_(std::move(stream)) {}

  void OnMessage(std::string_view message) {
    etcdserverpb::LeaseKeepAliveRequest request;
    if (!proto::Parse(message, &request)) return EndWith(MalformedRequest());
    Renewal* const renewal = &open_.emplace_back();
    server_->AppendHeader(&renewal->reply);  // taken before the renewal
    base::AppendVarintField(2, static_cast<uint64_t>(request.id()), &renewal->reply);
    stream_->Pause();
    paused_ = true;
    const bool is_free = server_->options().allow_etcd34_clients;
    server_->leases().Renew(
        request.id(),
        [self = shared_from_this(), renewal](absl::Status status, int64_t ttl) {
          self->OnAnswer(renewal, std::move(status), ttl);
        },
        is_free ? server::kUnjudged : Judged(*server_, stream_->who()));
    if (open_.empty()) return;
    open_.back().began = server_->clock().Monotonic();
    GoOn();
  }

  // The stream ends once all before is answered.
  void EndWith(absl::Status status) {
    stream_->Pause();
    end_ = std::move(status);
    GoOn();
  }

 private:
  struct Renewal {
    std::string reply;
    std::optional<absl::Duration> began;  // unless it was answered at once
    std::optional<absl::Status> status;
  };

  void OnAnswer(Renewal* renewal, absl::Status status, int64_t ttl) {
    is_slow_ = renewal->began && server_->clock().Monotonic() - *renewal->began >= kSlowRenewal;
    base::AppendVarintField(3, static_cast<uint64_t>(ttl), &renewal->reply);
    renewal->status = std::move(status);
    while (!open_.empty() && open_.front().status) {
      Renewal first = std::move(open_.front());
      open_.pop_front();
      if (first.status->ok()) {
        stream_->Send(std::move(first.reply));
      } else if (open_.empty() && paused_ && !end_ &&
                 base::IsApiError(*first.status, base::ErrorId::kAuthOldRevision)) {
        paused_ = false;
        return stream_->Repeat();
      } else {
        stream_->Finish(*std::move(first.status));
      }
    }
    GoOn();
  }

  void GoOn() {
    if (end_) {
      if (open_.empty()) stream_->Finish(*end_);
      return;
    }
    const bool overlaps = is_slow_ && !server_->auth().enabled();
    if (paused_ && open_.size() < (overlaps ? kOverlappingRenewalsMax : 1)) {
      paused_ = false;
      stream_->Resume();
    }
  }

  EtcdServer* const server_;
  const std::shared_ptr<JudgedStream> stream_;
  std::deque<Renewal> open_;  // oldest first; they stay at their addresses
  bool paused_ = false;       // by this, for the last of them
  bool is_slow_ = false;
  std::optional<absl::Status> end_;
};

void KeepAlive(EtcdServer* server, const std::shared_ptr<JudgedStream>& stream) {
  const auto renewals = std::make_shared<Renewals>(server, stream);
  Stream::Events events;
  events.on_message = [renewals](std::string_view message) { renewals->OnMessage(message); };
  events.on_half_close = [renewals] { renewals->EndWith(absl::OkStatus()); };
  stream->SetEvents(std::move(events));
}

}  // namespace

void RegisterLease(EtcdServer* server, ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/etcdserverpb.Lease/LeaseGrant", Grant);
  dispatcher->Serve("/etcdserverpb.Lease/LeaseRevoke", Revoke);
  dispatcher->Serve("/etcdserverpb.Lease/LeaseTimeToLive", TimeToLive);
  dispatcher->Serve("/etcdserverpb.Lease/LeaseLeases", List);
  dispatcher->ServeStream("/etcdserverpb.Lease/LeaseKeepAlive",
                          [server](const auto& stream) { KeepAlive(server, stream); });
}

}  // namespace etcdd::rpc
