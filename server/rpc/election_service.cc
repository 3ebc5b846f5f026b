#include <memory>
#include <utility>

#include "proto/parse_request.h"
#include "proto/v3election.pb.h"
#include "server/base/api_error.h"
#include "server/concurrency/contender.h"
#include "server/concurrency/key_queue.h"
#include "server/concurrency/observer.h"
#include "server/rpc/contend.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

using concurrency::Contender;
using concurrency::Observer;

// What Proclaim and Resign require of their request. False: it has been answered.
template <typename Message>
bool HasLeader(const Request& request, const Message& message) {
  if (!message.leader().key().empty()) return true;
  request.Finish(message.has_leader()
                     ? concurrency::AsUnknown(base::ApiError(base::ErrorId::kEmptyKey))
                     : absl::UnknownError("\"leader\" field must be provided"));
  return false;
}

void Campaign(const RequestTo<concurrency::Parts>& request,
              v3electionpb::CampaignRequest& campaign) {
  Contender::Options options;
  options.kind = Contender::Kind::kCampaign;
  options.name = campaign.name();
  options.lease = campaign.lease();
  options.value = std::move(*campaign.mutable_value());
  Contend(request, std::move(options), [name = campaign.name()](const Contender::Place& place) {
    v3electionpb::CampaignResponse response;
    *response.mutable_header() = place.header;
    v3electionpb::LeaderKey& leader = *response.mutable_leader();
    leader.set_name(name);
    leader.set_key(place.key);
    leader.set_rev(place.create_revision);
    leader.set_lease(place.lease);
    return response.SerializeAsString();
  });
}

// What a leader says and what others ask (ELEC-003..005). Errors have the code Unknown.
void Proclaim(const RequestTo<concurrency::Parts>& request,
              const v3electionpb::ProclaimRequest& proclaim) {
  if (!HasLeader(request, proclaim)) return;
  const v3electionpb::LeaderKey& leader = proclaim.leader();
  const concurrency::Parts* const parts = request.Admit(EffectWithLease(leader.lease()));
  if (parts == nullptr) return;
  etcdserverpb::TxnRequest txn = concurrency::IfCreatedAt(leader.key(), leader.rev());
  auto* put = txn.add_success()->mutable_request_put();
  put->set_key(leader.key());
  put->set_value(proclaim.value());
  auto run = [request, parts, who = request.who(),
              txn = std::move(txn)](absl::StatusOr<int64_t> lease) mutable {
    if (!lease.ok()) return request.Finish(lease.status());
    txn.mutable_success(0)->mutable_request_put()->set_lease(*lease);
    concurrency::RunTxn(*parts, who, txn, [request](absl::StatusOr<etcdserverpb::TxnResponse> ran) {
      if (ran.ok() && !ran->succeeded()) ran = absl::UnknownError("election: not leader");
      FinishWithHeaderOf<v3electionpb::ProclaimResponse>(request, ran);
    });
  };
  concurrency::EnsureLease(*parts, leader.lease(), request.who(), std::move(run));
}

// OK also when the leadership has ended before.
void Resign(const RequestTo<concurrency::Parts>& request,
            const v3electionpb::ResignRequest& resign) {
  if (!HasLeader(request, resign)) return;
  const concurrency::Parts* const parts = request.Admit(Effect::kWrite);
  if (parts == nullptr) return;
  const v3electionpb::LeaderKey& leader = resign.leader();
  etcdserverpb::TxnRequest txn = concurrency::IfCreatedAt(leader.key(), leader.rev());
  txn.add_success()->mutable_request_delete_range()->set_key(leader.key());
  concurrency::RunTxn(*parts, request.who(), txn, [request](const auto& resigned) {
    FinishWithHeaderOf<v3electionpb::ResignResponse>(request, resigned);
  });
}

void Leader(const RequestTo<concurrency::Parts>& request,
            const v3electionpb::LeaderRequest& question) {
  const concurrency::Parts* const parts = request.Admit(Effect::kRead);
  if (parts == nullptr) return;
  const auto answer = [request](absl::StatusOr<etcdserverpb::RangeResponse> oldest) {
    if (!oldest.ok()) return request.Finish(oldest.status());
    if (oldest->kvs_size() == 0) return request.Finish(absl::UnknownError("election: no leader"));
    v3electionpb::LeaderResponse response;
    *response.mutable_header() = std::move(*oldest->mutable_header());
    *response.mutable_kv() = std::move(*oldest->mutable_kvs(0));
    request.Finish(absl::OkStatus(), response.SerializeAsString());
  };
  concurrency::ReadRange(*parts, concurrency::OldestKey(question.name()), answer);
}

// The events of the stream own its observer.
void Observe(const concurrency::Parts& parts, const std::shared_ptr<AuthorizedStream>& stream) {
  Observer::Client client;
  client.send = [stream](const v3electionpb::LeaderResponse& response) {
    return stream->Send(response.SerializeAsString());
  };
  client.end = [stream](const absl::Status& status) { stream->Finish(status); };
  const auto observer = std::make_shared<Observer>(parts, std::move(client));
  Stream::Events events;
  events.on_message = [stream, observer, started = false](std::string_view message) mutable {
    if (std::exchange(started, true)) {
      return stream->Finish(absl::InternalError("a second request on Observe"));
    }
    v3electionpb::LeaderRequest request;
    if (!proto::ParseRequest(message, &request)) return stream->Finish(MalformedRequest());
    observer->Start(request.name());
  };
  events.on_writable = [observer] { observer->OnWritable(); };
  events.on_done = [observer] { observer->Stop(); };
  stream->SetEvents(std::move(events));
}

}  // namespace

void RegisterElection(const concurrency::Parts& parts, ServiceDispatcher* dispatcher) {
  dispatcher->Serve("/v3electionpb.Election/Campaign", parts, Campaign);
  dispatcher->Serve("/v3electionpb.Election/Proclaim", parts, Proclaim);
  dispatcher->Serve("/v3electionpb.Election/Resign", parts, Resign);
  dispatcher->Serve("/v3electionpb.Election/Leader", parts, Leader);
  dispatcher->ServeStream("/v3electionpb.Election/Observe",
                          [parts](const auto& stream) { Observe(parts, stream); });
}

}  // namespace etcdd::rpc
