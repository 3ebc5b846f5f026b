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

using concurrency::Claims;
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

void Campaign(const std::shared_ptr<Claims>& claims, const RequestTo<concurrency::Parts>& request) {
  v3electionpb::CampaignRequest campaign;
  if (!request.Parse(&campaign)) return;
  Contender::Options options;
  options.kind = Contender::Kind::kCampaign;
  options.name = campaign.name();
  options.lease = campaign.lease();
  options.value = std::move(*campaign.mutable_value());
  Contend(request, claims, std::move(options),
          [name = campaign.name()](const Contender::Place& place) {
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
                        FinishWith<v3electionpb::ProclaimResponse>(request), request.Proposals());
}

void Resign(const RequestTo<concurrency::Parts>& request) {
  v3electionpb::ResignRequest resign;
  if (!ParseWithLeader(request, &resign)) return;
  const concurrency::Parts* const parts = request.Admit(Effect::kWrite);
  if (parts == nullptr) return;
  concurrency::Resign(*parts, request.who(), resign,
                      FinishWith<v3electionpb::ResignResponse>(request), request.Proposals());
}

void Leader(const RequestTo<concurrency::Parts>& request) {
  v3electionpb::LeaderRequest question;
  if (!request.Parse(&question)) return;
  const concurrency::Parts* const parts = request.Admit(Effect::kRead);
  if (parts == nullptr) return;
  concurrency::Leader(*parts, question.name(), FinishWith<v3electionpb::LeaderResponse>(request));
}

// One Observe stream. Owned by the events set on the stream.
class ObserveSession : public std::enable_shared_from_this<ObserveSession> {
 public:
  ObserveSession(const concurrency::Parts& parts, std::shared_ptr<AuthorizedStream> stream)
      : parts_(parts), stream_(std::move(stream)) {}

  void Start() {
    auto self = shared_from_this();
    Stream::Events events;
    events.on_message = [self](std::string_view message) { self->OnMessage(message); };
    events.on_half_close = [] {};
    events.on_writable = [self] {
      if (self->observer_ != nullptr) self->observer_->OnWritable();
    };
    events.on_done = [self] {
      if (self->observer_ != nullptr) self->observer_->Stop();
    };
    stream_->SetEvents(std::move(events));
  }

 private:
  void OnMessage(std::string_view message) {
    v3electionpb::LeaderRequest request;
    if (observer_ != nullptr) {
      return stream_->Finish(absl::InternalError("a second request on Observe"));
    }
    if (!proto::Parse(message, &request)) return stream_->Finish(MalformedRequest());
    Observer::Client client;
    client.send = [stream = stream_](const v3electionpb::LeaderResponse& response) {
      return stream->Send(response.SerializeAsString());
    };
    client.end = [stream = stream_](const absl::Status& status) { stream->Finish(status); };
    observer_ = std::make_shared<Observer>(parts_, request.name(), std::move(client));
    observer_->Start();
  }

  const concurrency::Parts parts_;
  const std::shared_ptr<AuthorizedStream> stream_;
  std::shared_ptr<Observer> observer_;
};

}  // namespace

void RegisterElection(const concurrency::Parts& parts, const std::shared_ptr<Claims>& claims,
                      ServiceDispatcher* dispatcher) {
  dispatcher->Serve(
      "/v3electionpb.Election/Campaign", parts,
      [claims](const RequestTo<concurrency::Parts>& request) { Campaign(claims, request); });
  dispatcher->Serve("/v3electionpb.Election/Proclaim", parts, Proclaim);
  dispatcher->Serve("/v3electionpb.Election/Resign", parts, Resign);
  dispatcher->Serve("/v3electionpb.Election/Leader", parts, Leader);
  dispatcher->ServeStream("/v3electionpb.Election/Observe", [parts](auto stream) {
    std::make_shared<ObserveSession>(parts, std::move(stream))->Start();
  });
}

}  // namespace etcdd::rpc
