#include "server/net/front_door.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <algorithm>
#include <utility>

#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "server/net/tls/either_stream.h"
#include "server/net/tls/tls_stream.h"

namespace etcdd::net {
namespace {

// A handshake has so long before it must make way: clients that start together share processors.
constexpr absl::Duration kHandshakeTimeMin = absl::Seconds(3);
constexpr absl::Duration kSilentHandshakeTimeMin = absl::Seconds(1);

// Under cgroup v2 a socket's buffer counts against the memory limit, and Linux lets it grow to
// megabytes for a client that is gone. What waits in the process instead is shared and limited.
void LimitUnsentBytes(int fd) {
  constexpr int kUnsentBytesMax = 64 << 10;
  // It fails for a Unix socket, whose buffer does not grow.
  ::setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kUnsentBytesMax, sizeof kUnsentBytesMax);
}

}  // namespace

FrontDoor::FrontDoor(EventLoop* loop, FrontDoorOptions options)
    : loop_(loop),
      options_(std::move(options)),
      shared_(loop, options_.client_memory),
      streams_{options_.io_threads, options_.for_peers, shared_.memory},
      drain_timer_([this] { CloseAll(); }),
      newcomer_timer_([this] { loop_->NextTurn(this); }) {}

FrontDoor::~FrontDoor() {
  drained_ = nullptr;
  CloseAll();
  closed_.clear();
  loop_->Forget(this);
  if (options_.io_threads != nullptr) options_.io_threads->AwaitClosed();
}

absl::Status FrontDoor::Listen(std::string_view url, const ListenOptions& options) {
  ETCDD_ASSIGN_OR_RETURN(const ListenUrl parsed, ParseListenUrl(url));
  if (parsed.tls && options.tls == nullptr) {
    return absl::InvalidArgumentError("cannot listen on TLS for " + std::string(url) +
                                      ": KeyFile and CertFile are not presented");
  }
  if (parsed.tls && handshake_threads_ == nullptr) {
    const bool one = options_.io_threads == nullptr || options_.for_peers;
    handshake_threads_ = std::make_unique<HandshakeThreads>(one ? 1 : options_.io_threads->count());
  }
  for (const auto& port : ports_) {
    const ListenUrl& other = port->listener->url();
    if (parsed.unix_socket || other.unix_socket || parsed.port == 0 || parsed.port != other.port ||
        parsed.host != other.host || parsed.tls == other.tls) {
      continue;
    }
    // What is served may not depend on the order of the URLs: the bind will be refused.
    const bool same = (port->http2.dispatcher != nullptr) == options.grpc &&
                      (port->services.http1 != nullptr) == options.pages;
    if (!same) continue;
    port->tls = options.tls;
    port->plain_too = true;
    return absl::OkStatus();
  }
  auto port = std::make_unique<Port>();
  port->tls = parsed.tls ? options.tls : nullptr;
  port->http1 = options_.http1;
  if (options.http1_handler != nullptr) port->http1.handler = options.http1_handler;
  port->http2 = options_.http2;
  if (!options.grpc) port->http2.dispatcher = nullptr;
  if (options.pages && port->http1.handler != nullptr) port->services.http1 = &port->http1;
  const bool any = port->http2.dispatcher != nullptr || port->services.http1 != nullptr;
  if (options.http2 && any) port->services.http2 = &port->http2;
  // 0.0.0.0 also holds its port on IPv6. If a URL names an IPv6 address with that port, 0.0.0.0 is
  // bound again afterwards, and then takes IPv4 only.
  const auto wildcard = std::ranges::find_if(ports_, [&parsed](const auto& other) {
    const ListenUrl& held = other->listener->url();
    return held.host == "0.0.0.0" && held.port != 0 && held.port == parsed.port &&
           parsed.host.find(':') != std::string::npos;
  });
  ListenUrl again;
  if (wildcard != ports_.end()) again = std::exchange((*wildcard)->listener, nullptr)->url();
  ETCDD_ASSIGN_OR_RETURN(port->listener, Listener::Open(loop_, this, parsed, options_.reuse_port));
  if (wildcard != ports_.end()) {
    ETCDD_ASSIGN_OR_RETURN((*wildcard)->listener,
                           Listener::Open(loop_, this, again, options_.reuse_port));
  }
  ports_.push_back(std::move(port));
  return absl::OkStatus();
}

void FrontDoor::HoldConnections(bool hold) {
  holding_ = hold;
  if (!hold) loop_->NextTurn(this);  // resumes the listeners
}

std::vector<std::string> FrontDoor::addresses() const {
  std::vector<std::string> result;
  for (const auto& port : ports_) {
    if (port->listener != nullptr) result.push_back(port->listener->address());
  }
  return result;
}

bool FrontDoor::IsFull() const {
  return connections_.size() >= options_.connections_max ||
         !ConnectionMemory::TakesNewcomers(*shared_.memory);
}

void FrontDoor::Queue(Accepted* accepted, std::list<Newcomer>* line) {
  const absl::Duration since =
      line != nullptr && line == accepted->line ? accepted->place->since : loop_->now();
  if (accepted->line != nullptr) accepted->line->erase(accepted->place);
  accepted->line = line;
  if (line == nullptr) return;
  accepted->place = line->insert(line->end(), {accepted->connection.get(), since});
}

void FrontDoor::OnNewcomerHeard(Connection* connection) {
  Queue(&connections_.at(connection), connection->Settle() ? nullptr : &newcomers_);
}

Connection* FrontDoor::NextToMakeWay() {
  while (!newcomers_.empty() && newcomers_.front().connection->Settle()) {
    Queue(&connections_.at(newcomers_.front().connection), nullptr);
  }
  if (!IsFull()) return nullptr;
  if (!handshakes_.empty()) {
    const Newcomer& oldest = handshakes_.front();
    const absl::Duration age = loop_->now() - oldest.since;
    if (age >= kHandshakeTimeMin ||
        (age >= kSilentHandshakeTimeMin && !oldest.connection->ClientHasSpoken())) {
      return oldest.connection;
    }
  }
  const bool due =
      !newcomers_.empty() && loop_->now() - newcomers_.front().since >= kNewcomerTimeMin;
  return due ? newcomers_.front().connection : nullptr;
}

bool FrontDoor::MayAccept() {
  if (holding_) return false;
  if (NextToMakeWay() != nullptr || !IsFull()) return true;
  if (handshakes_.empty() && newcomers_.empty()) return false;
  // A handshake that ends makes room as well, and nobody tells.
  newcomer_timer_.Schedule(&loop_->timers(), loop_->now() + kNewcomerTimeMin / 50);
  return false;
}

void FrontDoor::OnAccepted(Listener* listener, int fd, std::string peer) {
  shared_.memory->NoteRoom();
  while (Connection* const next = NextToMakeWay()) {
    next->MakeWay(/*for_memory=*/!ConnectionMemory::TakesNewcomers(*shared_.memory));
  }
  for (const auto& port : ports_) {
    if (port->listener.get() != listener) continue;
    if (!options_.for_peers) LimitUnsentBytes(fd);
    Connection::Owner* const owner = this;
    HandshakeThreads* const threads = handshake_threads_.get();
    std::unique_ptr<ByteStream> stream =
        port->tls == nullptr ? NewSocketStream(fd)
        : port->plain_too    ? NewEitherStream(fd, port->tls, peer, loop_->now(), threads)
                             : NewTlsServerStream(fd, port->tls, peer, loop_->now(), threads);
    stream = NewThreadedStream(streams_, std::move(stream));
    const bool shakes_hands = !stream->ready();
    auto connection = std::make_unique<Connection>(&shared_, &port->services, owner,
                                                   std::move(stream), std::move(peer));
    Connection* key = connection.get();
    Accepted& accepted = connections_[key];
    accepted.connection = std::move(connection);
    if (!key->Settle()) Queue(&accepted, shakes_hands ? &handshakes_ : &newcomers_);
    return;
  }
  ETCDD_CHECK_MSG(false, "a connection from an unknown listener");
}

void FrontDoor::OnConnectionClosed(Connection* connection) {
  const auto entry = connections_.find(connection);
  ETCDD_CHECK(entry != connections_.end());
  Queue(&entry->second, nullptr);
  closed_.push_back(std::move(entry->second.connection));
  connections_.erase(entry);
  loop_->NextTurn(this);
}

void FrontDoor::OnTurn() {
  closed_.clear();
  for (const auto& port : ports_) {
    if (port->listener != nullptr) port->listener->Resume();
  }
  if (drained_ && connections_.empty()) {
    drain_timer_.Cancel();
    std::exchange(drained_, nullptr)();
  }
}

void FrontDoor::Drain(absl::Duration wait_max, absl::AnyInvocable<void()> done) {
  ETCDD_CHECK(!drained_);
  drained_ = std::move(done);
  for (const auto& port : ports_) port->listener.reset();
  drain_timer_.Schedule(&loop_->timers(), loop_->now() + wait_max);
  // Posted: Drain may be called from a handler, and an idle connection closes at once.
  loop_->Post([this] {
    std::vector<Connection*> open;
    for (const auto& [connection, owned] : connections_) open.push_back(connection);
    for (Connection* connection : open) connection->Drain();
    loop_->NextTurn(this);
  });
}

void FrontDoor::CloseAll() {
  while (!connections_.empty()) connections_.begin()->first->Close();
  loop_->NextTurn(this);
}

}  // namespace etcdd::net
