#include "server/daemon/host.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <climits>
#include <cstdlib>
#include <utility>

#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/resolve.h"
#include "server/daemon/memory.h"
#include "server/daemon/tls.h"
#include "server/http/response.h"
#include "server/member/etcd_server.h"
#include "server/membership/waiting_answers.h"
#include "server/net/tls/tls_stream.h"
#include "server/process/signals.h"

namespace etcdd::server {
namespace {

// A stop signal is noticed within this time.
constexpr absl::Duration kWaitingTurnMax = absl::Milliseconds(50);
// How long one turn of the loop waits while an answer is awaited.
constexpr absl::Duration kTurnMax = absl::Milliseconds(100);
// A peer that is refused dials again within this time, so an older call shows nothing more.
constexpr absl::Duration kEarlyCallCountsFor = absl::Seconds(1);

}  // namespace

DaemonHost::DaemonHost(const Parts& parts)
    : parts_(parts),
      caller_names_(parts_.loop),
      // A name may go while its member runs. Its address is kept until a stranger answers there.
      dialer_({parts_.loop,
               [this](int fd, const net::DialTarget& target) {
                 return net::NewTlsClientStream(fd, dial_tls_.get(), target.host);
               },
               {os::LookUpAddresses, net::Resolver::GoneNames::kKeep},
               {.threads = parts_.io_threads, .peers = true}}),
      client_(&dialer_),
      handler_([this](std::shared_ptr<net::Http1Exchange> exchange) {
        if (raft_pages_.has_value()) return (*raft_pages_->handler())(std::move(exchange));
        const std::string_view cluster = exchange->request().header(membership::kClusterIdHeader);
        if (!cluster.empty()) calling_cluster_ = membership::MemberIdFromText(cluster);
        if (const auto caller = membership::ParsePeerIdentity(
                exchange->request().header(membership::kPeerIdentityHeader))) {
          early_caller_ = caller;
          early_call_at_ = clock().Monotonic();
        }
        membership::PeerIdentity self = client_.IdentityFor(0);
        self.activity = activity_;
        net::Http1Response response = http::ErrorText(503, starting_text_);
        response.headers.emplace_back(membership::kPeerIdentityHeader,
                                      membership::EncodePeerIdentity(self));
        exchange->Respond(std::move(response));
      }),
      body_policy_([this](const net::Http1Request& request) {
        if (raft_pages_.has_value()) return (*raft_pages_->body_policy())(request);
        return net::Http1BodyRule();
      }) {}

Host::Location DaemonHost::Locate(const std::string& path) {
  std::array<char, PATH_MAX> real = {};
  struct stat facts = {};
  if (::realpath(path.c_str(), real.data()) == nullptr || ::stat(real.data(), &facts) != 0) {
    return {path, 0};
  }
  return {real.data(), facts.st_dev};
}

bool DaemonHost::Wait(absl::Duration duration) {
  const absl::Duration end = clock().Monotonic() + duration;
  while (true) {
    if (*parts_.stop_signal == 0) *parts_.stop_signal = WaitForStop(absl::ZeroDuration());
    if (*parts_.stop_signal != 0) return false;
    const absl::Duration left = end - clock().Monotonic();
    if (left <= absl::ZeroDuration()) return true;
    parts_.loop->RunTurn(std::min(left, kWaitingTurnMax));
  }
}

absl::Status DaemonHost::Listen(const Config& config) {
  if (door_.has_value()) return absl::OkStatus();
  base::FileSystem* const fs = parts_.fs;
  const absl::Time now = clock().Wall();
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

void DaemonHost::RefuseWith(membership::Activity activity, std::string_view text) {
  activity_ = activity;
  starting_text_ = text;
  parts_.probes->Show(membership::AnswerForClients(text));
}

void DaemonHost::Send(std::vector<std::string> urls, PeerRequest request, absl::Duration timeout,
                      PeerClient::Done done) {
  // The timeout counts from the loop's last turn, and a start blocks for long between turns.
  parts_.loop->RunTurn(absl::ZeroDuration());
  client_.Ask(std::move(urls), std::move(request), timeout, std::move(done));
}

bool DaemonHost::AwaitAnswer(absl::FunctionRef<bool()> has_arrived) {
  while (!has_arrived()) parts_.loop->RunTurn(kTurnMax);
  return true;
}

Host::Port DaemonHost::ProbePort(const std::vector<std::string>& urls, absl::Duration timeout) {
  Port port = Port::kClosed;
  for (const std::string& url : urls) {
    absl::StatusOr<net::DialTarget> target = net::ParseDialUrl(url);
    if (!target.ok()) continue;
    target->tls = false;
    std::optional<absl::Status> dialled;
    parts_.loop->RunTurn(absl::ZeroDuration());  // as in Send
    const auto attempt =
        dialer_.Dial(*std::move(target), timeout,
                     [&dialled](net::Dialer::Result result) { dialled = result.status(); });
    AwaitAnswer([&dialled] { return dialled.has_value(); });
    if (dialled->ok()) return Port::kOpen;
    if (!net::IsRefusal(*dialled)) port = Port::kSilent;
  }
  return port;
}

bool DaemonHost::SameUrls(const std::vector<std::string>& a, const std::vector<std::string>& b) {
  return Await<bool>([a, b] { return LeadToTheSame(a, b); }).value_or(false);
}

void DaemonHost::Connect(Identity self) {
  transport_.emplace(transport::TransportParts{&dialer_, images_.get(), parts_.metrics, timeouts_},
                     transport::Identity{self.member_id, self.cluster_id, std::move(self.peer_urls),
                                         std::move(self.release), &client_});
  raft_pages_.emplace(&*transport_, &pages_handler_);
}

void DaemonHost::Receive(consensus::TransportEvents* events) {
  // The transport answers from here on, and no server runs, so it must tell the activity.
  membership::PeerIdentity self = client_.IdentityFor(0);
  self.activity = activity_;
  client_.Identify(self);
  transport_->Start(events);
}

void DaemonHost::Serve(EtcdServer* server) {
  pages_.emplace(http::PeerPages::Parts{server, &server->members(), &server->versions(),
                                        &server->leases(), &server->maintenance(),
                                        &server->images(), &server->overview(), &server->top()});
  transport_->Start(&server->events());
  // That peer may dial again only after this member has begun to serve.
  if (!early_caller_ || clock().Monotonic() - early_call_at_ > kEarlyCallCountsFor) return;
  server->strand().Post([this, caller = *std::exchange(early_caller_, std::nullopt)] {
    client_.NoteRefused(client_.IdentityFor(caller.member_id), caller);
  });
}

std::unique_ptr<PeerClient> DaemonHost::NewPeerClient(uint64_t member_id) {
  auto client = std::make_unique<transport::HttpPeerClient>(&dialer_);
  client->Identify(client_.IdentityFor(member_id));
  return client;
}

void DaemonHost::Report(base::Conditions* out) {
  if (listen_tls_ != nullptr) listen_tls_->Report(clock().Wall(), out);
  dial_tls_->Report(clock().Wall(), out);
}

void DaemonHost::JoinThreads() {
  // First, because the transport destroys unfinished snapshots on that thread.
  if (transport_.has_value()) transport_->Stop();
  images_.reset();
}

void DaemonHost::Disconnect() {
  JoinThreads();
  door_.reset();
  pages_.reset();
  raft_pages_.reset();
  transport_.reset();
}

void DaemonHost::ServePages(std::shared_ptr<net::Http1Exchange> exchange) {
  if (pages_.has_value()) return pages_->Serve(std::move(exchange));
  exchange->Respond(http::ErrorText(503, "this member is starting"));
}

}  // namespace etcdd::server
