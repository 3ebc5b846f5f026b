#include <memory>
#include <string>
#include <utility>

#include "proto/v3election.pb.h"
#include "server/concurrency/contender.h"
#include "server/concurrency/election.h"
#include "server/concurrency/observer.h"
#include "server/rpc/contend.h"
#include "server/rpc/services.h"

namespace etcdd::rpc {
namespace {

using concurrency::Contender;
using concurrency::Observer;

// Answers the request with whatever the recipe says.
template <typename Response>
auto FinishWith(const Request& request) {
  return [request](const absl::StatusOr<Response>& response) {
    if (!response.ok()) return request.Finish(response.status());
    request.Finish(absl::OkStatus(), response->SerializeAsString());
  };
}

// False: the request has been answered.
template <typename Message>
bool ParseWithLeader(const Request& request, Message* message) {
  if (!request.Parse(message)) return false;
  const absl::Status status =
      concurrency::CheckLeader(message->has_leader() ? &message->leader() : nullptr);
  if (!status.ok()) request.Finish(status);
  return status.ok();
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

void Proclaim(const RequestTo<concurrency::Parts>& request) {
  v3electionpb::ProclaimRequest proclaim;
  if (!ParseWithLeader(request, &proclaim)) return;
  const concurrency::Parts* const parts = request.Admit(EffectWithLease(proclaim.leader().lease()));
  if (parts == nullptr) return;
  concurrency::Proclaim(*parts, request.who(), proclaim,
                        FinishWith<v3electionpb::ProclaimResponse>(request));
}

void Resign(const RequestTo<concurrency::Parts>& request) {
  v3electionpb::ResignRequest resign;
  if (!ParseWithLeader(request, &resign)) return;
  const concurrency::Parts* const parts = request.Admit(Effect::kWrite);
  if (parts == nullptr) return;
  concurrency::Resign(*parts, request.who(), resign,
                      FinishWith<v3electionpb::ResignResponse>(request));
}

void Leader(const RequestTo<concurrency::Parts>& request,
            const v3electionpb::LeaderRequest& question) {
  const concurrency::Parts* const parts = request.Admit(Effect::kRead);
  if (parts == nullptr) return;
  concurrency::Leader(*parts, question.name(), FinishWith<v3electionpb::LeaderResponse>(request));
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
    if (!proto::Parse(message, &request)) return stream->Finish(MalformedRequest());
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
