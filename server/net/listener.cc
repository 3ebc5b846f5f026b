#include "server/net/listener.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_cat.h"
#include "server/base/disk/descriptor.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/net/limits.h"
#include "server/net/socket_address.h"
#include "server/net/time_slice.h"

namespace etcdd::net {
namespace {

absl::Status ListenError(std::string_view network, std::string_view address, std::string_view call,
                         int error) {
  std::string text = "listen ";
  text.append(network).append(" ").append(address).append(": ").append(call).append(": ");
  return absl::FailedPreconditionError(text + ErrnoText(error));
}

absl::StatusOr<SocketAddress> ResolveTcp(const ListenUrl& url) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE | AI_NUMERICSERV;
  addrinfo* found = nullptr;
  const std::string port = absl::StrCat(url.port);
  const int outcome =
      ::getaddrinfo(url.host.empty() ? nullptr : url.host.c_str(), port.c_str(), &hints, &found);
  if (outcome != 0) {
    return absl::FailedPreconditionError(
        absl::StrCat("listen tcp: lookup ", url.host, ": ", ::gai_strerror(outcome)));
  }
  const absl::Cleanup free_found = [found] { ::freeaddrinfo(found); };
  // An empty host means all addresses: IPv6's wildcard takes IPv4 as well. Names prefer IPv4.
  const int preferred = url.host.empty() ? AF_INET6 : AF_INET;
  const addrinfo* chosen = found;
  for (const addrinfo* entry = found; entry != nullptr; entry = entry->ai_next) {
    if (entry->ai_family == preferred) {
      chosen = entry;
      break;
    }
  }
  SocketAddress address;
  std::memcpy(&address.storage, chosen->ai_addr, chosen->ai_addrlen);
  address.size = chosen->ai_addrlen;
  address.Unmap();
  return address;
}

absl::StatusOr<SocketAddress> ResolveUnix(const std::string& path) {
  if (const auto address = UnixAddress(path)) return *address;
  return ListenError("unix", path, "bind", ENAMETOOLONG);
}

// Removes what a dead server left; a live one keeps its socket, and bind then fails.
void RemoveStaleSocket(const SocketAddress& address, const std::string& path) {
  struct stat info {};
  if (::lstat(path.c_str(), &info) != 0 || !S_ISSOCK(info.st_mode)) return;
  const int probe = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  if (probe < 0) return;
  const int outcome = ::connect(probe, address.get(), address.size);
  const int error = errno;
  ::close(probe);
  if (outcome != 0 && error == ECONNREFUSED) ::unlink(path.c_str());
}

// Accepted sockets inherit it: clients whose machine has gone do not stay for ever, whatever they
// speak.
void KeepAlive(int fd) {
  const int on = 1;
  const auto seconds = static_cast<int>(absl::ToInt64Seconds(kTcpKeepAliveInterval));
  ::setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  ::setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &seconds, sizeof seconds);
  ::setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &seconds, sizeof seconds);
}

bool IsLoopback(const SocketAddress& address) {
  if (address.storage.ss_family == AF_INET6) {
    return IN6_IS_ADDR_LOOPBACK(&reinterpret_cast<const sockaddr_in6*>(address.get())->sin6_addr);
  }
  const in_addr& host = reinterpret_cast<const sockaddr_in*>(address.get())->sin_addr;
  return ntohl(host.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

// Accepted sockets inherit it. The loopback has no queue to spare, yet BBR would pace it with
// timers, which are a third of a long reply's cost. Every kernel has Reno, and allows it to all.
void SendUnpaced(int fd) {
  constexpr std::string_view kReno = "reno";
  ::setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, kReno.data(), kReno.size());
}

// A listening socket, or the call that failed.
struct Bound {
  int fd = -1;
  const char* call = "";
  int error = 0;
};

// Socket options are optional, unless `needs_ipv4` and an IPv6 socket cannot be opened to IPv4.
Bound BindAndListen(const SocketAddress& address, bool reuse_port, bool needs_ipv4 = false) {
  const int family = address.storage.ss_family;
  base::Descriptor owned(::socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  const int fd = owned.get();
  if (fd < 0) return {-1, "socket", errno};
  const int on = 1;
  const int off = 0;
  if (family != AF_UNIX) {
    ::setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (reuse_port) ::setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on);
    KeepAlive(fd);
    if (IsLoopback(address)) SendUnpaced(fd);
  }
  if (family == AF_INET6 && ::setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) != 0 &&
      needs_ipv4) {
    return {-1, "setsockopt", errno};
  }
  if (::bind(fd, address.get(), address.size) != 0) return {-1, "bind", errno};
  if (::listen(fd, kListenBacklog) != 0) return {-1, "listen", errno};
  return {owned.Release()};
}

Bound ListenOnAllAddresses(const SocketAddress& wildcard, bool reuse_port) {
  const bool is_ipv4 = wildcard.storage.ss_family == AF_INET;
  const Bound both = BindAndListen(wildcard.Wildcard(AF_INET6), reuse_port, is_ipv4);
  const bool taken = both.error == EADDRINUSE;
  if (both.fd >= 0 || (taken && !is_ipv4)) return both;
  const Bound ipv4 = BindAndListen(wildcard.Wildcard(AF_INET), reuse_port);
  if (ipv4.fd >= 0) {
    ETCDD_LOG(kInfo, "cannot listen on all IPv6 addresses; listening on IPv4 only",
              {{"address", wildcard.Text()},
               {"error", absl::StrCat(both.call, ": ", ErrnoText(both.error))}});
  }
  return ipv4;
}

}  // namespace

absl::StatusOr<std::unique_ptr<Listener>> Listener::Open(EventLoop* loop, Owner* owner,
                                                         const ListenUrl& url, bool reuse_port) {
  const char* network = url.unix_socket ? "unix" : "tcp";
  ETCDD_ASSIGN_OR_RETURN(SocketAddress address,
                         url.unix_socket ? ResolveUnix(url.path) : ResolveTcp(url));
  std::string text = url.unix_socket ? url.path : address.Text();
  if (url.unix_socket) RemoveStaleSocket(address, url.path);
  const auto [fd, call, error] = address.IsWildcard() ? ListenOnAllAddresses(address, reuse_port)
                                                      : BindAndListen(address, reuse_port);
  if (fd < 0) return ListenError(network, text, call, error);
  if (!url.unix_socket) {
    SocketAddress bound;
    bound.size = sizeof bound.storage;
    if (::getsockname(fd, bound.get(), &bound.size) == 0) {
      text = (address.IsWildcard() ? bound.Wildcard(address.storage.ss_family) : bound).Text();
    }
  }
  return std::unique_ptr<Listener>(new Listener(loop, owner, url, fd, std::move(text)));
}

Listener::Listener(EventLoop* loop, Owner* owner, ListenUrl url, int fd, std::string address)
    : loop_(loop),
      owner_(owner),
      url_(std::move(url)),
      fd_(fd),
      address_(std::move(address)),
      retry_timer_([this] { Accept(); }) {
  loop_->Watch(fd_, this);
}

Listener::~Listener() {
  loop_->Forget(this);
  loop_->Unwatch(fd_, this);
  ::close(fd_);
  if (url_.unix_socket) ::unlink(url_.path.c_str());
}

void Listener::OnReady(uint32_t) { Accept(); }

void Listener::OnTurn() { Accept(); }

void Listener::Resume() {
  if (paused_) loop_->NextTurn(this);
}

// New connections try again all the time; one line per interval says enough.
void Listener::WarnOfPause(const std::string& error) {
  if (loop_->now() - warned_at_ < kAcceptWarningInterval) return;
  warned_at_ = loop_->now();
  ETCDD_LOG(kWarn, "cannot accept a connection, pausing",
            {{"address", address_}, {"error", error}});
}

void Listener::Accept() {
  const TimeSlice slice(loop_->clock(), kAcceptTimeMax);
  do {
    paused_ = !owner_->MayAccept();
    if (paused_) return;
    SocketAddress peer;
    peer.size = sizeof peer.storage;
    const int fd = ::accept4(fd_, peer.get(), &peer.size, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd < 0) {
      if (errno == EAGAIN || errno == EWOULDBLOCK) return;
      if (errno == ECONNABORTED || errno == ECONNRESET || errno == EINTR) continue;
      // Any other error may last, and an immediate retry would spin.
      WarnOfPause(ErrnoText(errno));
      retry_timer_.Schedule(&loop_->timers(), loop_->now() + kAcceptPause);
      return;
    }
    if (!url_.unix_socket) {
      const int on = 1;
      ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    }
    peer.Unmap();
    owner_->OnAccepted(this, fd, peer.Text());
  } while (!slice.IsOver());
  loop_->NextTurn(this);
}

}  // namespace etcdd::net
