#include "server/daemon/peers.h"

#include <algorithm>
#include <utility>

#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/daemon/memory.h"
#include "server/daemon/tls.h"
#include "server/http/response.h"
#include "server/member/etcd_server.h"
#include "server/net/tls/tls_stream.h"

namespace etcdd::server {
namespace {

// How long one turn of the loop waits while an answer is awaited.
constexpr absl::Duration kTurnMax = absl::Milliseconds(100);

}  // namespace

DaemonPeers::DaemonPeers(Parts parts)
    : parts_(std::move(parts)),
      caller_names_(parts_.loop),
      // A name may go while its member runs. An address that has gone to a stranger does no harm:
      // members verify who answers.
      dialer_({parts_.loop,
               [this](int fd, const net::DialTarget& target) {
                 return net::NewTlsClientStream(fd, dial_tls_.get(), target.host);
               },
               {os::LookUpAddresses, net::Resolver::GoneNames::kKeep},
               {.threads = parts_.io_threads, .peers = true}}),
      client_(&dialer_),
      handler_([this](std::shared_ptr<net::Http1Exchange> exchange) {
        if (raft_pages_.has_value()) return (*raft_pages_->handler())(std::move(exchange));
        net::Http1Response response = http::ErrorText(503, starting_text_);
        response.headers.emplace_back(membership::kPeerIdentityHeader,
                                      membership::EncodePeerIdentity(client_.IdentityFor(0)));
        exchange->Respond(std::move(response));
      }),
      body_policy_([this](const net::Http1Request& request) {
        if (raft_pages_.has_value()) return (*raft_pages_->body_policy())(request);
        return net::Http1BodyRule();
      }) {}

absl::Status DaemonPeers::Listen(base::FileSystem* fs, const Config& config, absl::Time now) {
  if (door_.has_value()) return absl::OkStatus();
  ETCDD_LOG(kInfo, "configuring peer listeners",
            {{"listen-peer-urls", UrlTexts(config.listen_peer_urls)}});
  const Timeouts timeouts = config.timeouts();
  timeouts_ = {.read = std::max(config.raft_read_timeout, timeouts.Silence()),
               .write = std::max(config.raft_write_timeout, timeouts.Silence()),
               .dial = timeouts.Dial()};
  dialer_.SetLocalAddress(config.PeerLocalAddress());
  ETCDD_ASSIGN_OR_RETURN(listen_tls_, NewPeerListenerTls(fs, config, now));
  ETCDD_ASSIGN_OR_RETURN(dial_tls_, NewPeerDialerTls(fs, config, now));
  if (dial_tls_ == nullptr) {
    // Others may have https URLs all the same: they are held to the system's authorities.
    net::TlsConfig plain;
    plain.for_peers = true;
    plain.alpn_protocols = {"http/1.1"};
    ETCDD_ASSIGN_OR_RETURN(dial_tls_, net::TlsClientContext::Create(fs, std::move(plain)));
  }
  if (listen_tls_ != nullptr) listen_tls_->SetCallerNames(&caller_names_);
  net::FrontDoorOptions door;
  door.reuse_port = config.socket_reuse_port;
  DaemonMemory(*fs, config).LimitPeers(&door_memory_);
  door.client_memory = &door_memory_;
  door.io_threads = parts_.io_threads;
  door.for_peers = true;
  door.http1.handler = &handler_;
  door.http1.body_policy = &body_policy_;
  door_.emplace(parts_.loop, door);
  net::ListenOptions options;
  options.grpc = false;
  options.http2 = false;  // as in etcd
  options.tls = listen_tls_.get();
  for (const Url& url : config.listen_peer_urls) {
    ETCDD_RETURN_IF_ERROR(door_->Listen(url.ToString(), options));
  }
  return absl::OkStatus();
}

absl::StatusOr<PeerReply> DaemonPeers::AskNow(std::vector<std::string> urls, PeerRequest request,
                                              absl::Duration timeout) {
  std::optional<absl::StatusOr<PeerReply>> answer;
  client_.Ask(std::move(urls), std::move(request), timeout,
              [&answer](absl::StatusOr<PeerReply> reply) { answer = std::move(reply); });
  while (!answer.has_value()) parts_.loop->RunTurn(kTurnMax);
  return *std::move(answer);
}

void DaemonPeers::Open(transport::Identity self) {
  self.source = &client_;
  transport_.emplace(
      transport::TransportParts{&dialer_, parts_.blocking, parts_.metrics, timeouts_},
      std::move(self));
  raft_pages_.emplace(&*transport_, &pages_handler_);
}

void DaemonPeers::Start(EtcdServer* server) {
  pages_.emplace(http::PeerPages::Parts{server, &server->members(), &server->versions(),
                                        &server->leases(), &server->maintenance(),
                                        &server->images(), &server->overview(), &server->top()});
  transport_->Start(&server->events());
}

void DaemonPeers::Close() {
  door_.reset();
  pages_.reset();
  raft_pages_.reset();
  transport_.reset();
}

void DaemonPeers::ServePages(std::shared_ptr<net::Http1Exchange> exchange) {
  if (pages_.has_value()) return pages_->Serve(std::move(exchange));
  exchange->Respond(http::ErrorText(503, "this member is starting"));
}

}  // namespace etcdd::server
