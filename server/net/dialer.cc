#include "server/net/dialer.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"
#include "server/base/check.h"
#include "server/base/disk/error_number.h"
#include "server/base/lifetime.h"
#include "server/base/text/host_port.h"
#include "server/net/timer_queue.h"

namespace etcdd::net {
namespace {

struct Lookup {
  std::vector<SocketAddress> addresses;
  std::string error;  // where there are none
};

Lookup UnixSocket(const std::string& path) {
  if (const auto address = UnixAddress(path)) return {{*address}, ""};
  return {{}, absl::StrCat("dial unix ", path, ": ", ErrnoText(ENAMETOOLONG))};
}

// Those of `hosts` that are numeric addresses. Asks no resolver.
Lookup NumericAddresses(const std::vector<std::string>& hosts, uint16_t port) {
  addrinfo hints{};
  hints.ai_family = AF_UNSPEC;
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICSERV | AI_NUMERICHOST;
  Lookup result;
  for (const std::string& host : hosts) {
    addrinfo* found = nullptr;
    if (::getaddrinfo(host.c_str(), absl::StrCat(port).c_str(), &hints, &found) != 0) {
      result.error = absl::StrCat("dial tcp: lookup ", host, ": no such host");
      continue;
    }
    SocketAddress& address = result.addresses.emplace_back();
    std::memcpy(&address.storage, found->ai_addr, found->ai_addrlen);
    address.size = found->ai_addrlen;
    ::freeaddrinfo(found);
    address.Unmap();
    // As in Go, :: also reaches this host where it has no IPv6.
    if (address.IsWildcard() && address.storage.ss_family == AF_INET6) {
      result.addresses.push_back(address.Wildcard(AF_INET));
    }
  }
  return result;
}

// "tcp 127.0.0.1:2380"
std::string AddressText(const SocketAddress& address) {
  if (address.storage.ss_family == AF_UNIX) {
    return absl::StrCat("unix ", reinterpret_cast<const sockaddr_un*>(&address.storage)->sun_path);
  }
  return "tcp " + address.Text();
}

}  // namespace

absl::StatusOr<DialTarget> ParseDialUrl(std::string_view url) {
  const auto bad = [url] {
    return absl::InvalidArgumentError(
        absl::StrCat("cannot dial ", absl::string_view(url.data(), url.size())));
  };
  DialTarget target;
  if (url.starts_with("unix://") || url.starts_with("unixs://")) {
    target.tls = url.starts_with("unixs");
    target.path = url.substr(url.find("//") + 2);
    if (target.path.empty()) return bad();
    target.host = target.authority = "localhost";
    return target;
  }
  if (url.starts_with("http://")) {
    target.port = 80;
  } else if (url.starts_with("https://")) {
    target.tls = true;
    target.port = 443;
  } else {
    return bad();
  }
  std::string_view rest = url.substr(url.find("//") + 2);
  rest = rest.substr(0, rest.find('/'));
  target.authority = rest;
  const base::HostPort parts = base::SplitHostPort(rest, base::PortIs::kOptional);
  if (parts.host.starts_with('[')) {
    if (parts.host.find(']') != parts.host.size() - 1) return bad();
    target.host = UnescapeZone(base::WithoutBrackets(parts.host));
  } else {
    target.host = parts.host;
  }
  if (target.host.empty() || parts.HasStrayColon()) return bad();
  if (!parts.port) return target;
  uint32_t number = 0;
  if (!absl::SimpleAtoi(Abseil(*parts.port), &number) || number == 0 || number > UINT16_MAX) {
    return bad();
  }
  target.port = static_cast<uint16_t>(number);
  return target;
}

class Dialer::Connecting final : public Attempt, private IoHandler {
 public:
  Connecting(const Options* options, const std::optional<SocketAddress>& source, DialTarget target,
             absl::Duration wait_max, Done done)
      : options_(options),
        source_(source),
        target_(std::move(target)),
        deadline_(options->loop->now() + wait_max),
        done_(std::move(done)),
        timer_([this] { OnTimeout(); }) {}

  ~Connecting() override {
    lifetime_.End();
    CloseSocket();
  }

  void Start(Resolver* resolver) {
    timer_.Schedule(&loop().timers(), deadline_);
    // Posted: `done` must not be called from within Dial.
    if (target_.tls && !options_->tls) {
      return Post({{}, absl::StrCat("dial tcp ", target_.authority, ": no TLS configured")});
    }
    if (!target_.path.empty()) return Post(UnixSocket(target_.path));
    Lookup numeric = NumericAddresses({target_.host}, target_.port);
    if (!numeric.addresses.empty()) return Post(std::move(numeric));
    looking_up_ = resolver->Resolve(target_.host, [this](const os::HostAnswer& answer) {
      if (answer.ok()) return OnLookup(NumericAddresses(*answer, target_.port));
      OnLookup({{}, absl::StrCat("dial tcp: ", answer.status().message())});
    });
  }

 private:
  EventLoop& loop() const { return *options_->loop; }

  void Post(Lookup found) {
    loop().Post(lifetime_.Guard(
        [found = std::move(found), this]() mutable { OnLookup(std::move(found)); }));
  }

  void OnLookup(Lookup found) {
    found_ = std::move(found);
    error_ = found_.error;
    TryNext();
  }

  void TryNext() {
    for (; next_ < found_.addresses.size(); ++next_) {
      const SocketAddress& address = found_.addresses[next_];
      fd_ = ::socket(address.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
      if (fd_ < 0) {
        if (error_.empty()) Note(address, "socket", errno);
        continue;
      }
      const int one = 1;
      ::setsockopt(fd_, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
      ::setsockopt(fd_, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof one);
      if (!BindToSource(address)) {
        Note(address, "bind", errno);
        CloseSocket();
        continue;
      }
      if (::connect(fd_, address.get(), address.size) == 0) return Finish();
      if (errno == EINPROGRESS) {
        const auto left = static_cast<int64_t>(found_.addresses.size() - next_);
        timer_.Schedule(&loop().timers(), loop().now() + (deadline_ - loop().now()) / left);
        loop().Watch(fd_, this);
        watched_ = true;
        return;
      }
      // An address family that this host cannot use must not hide the error of one that it can.
      if (error_.empty() || errno == ECONNREFUSED) Note(address, "connect", errno);
      CloseSocket();
    }
    Tell(base::WithErrno(errno_, absl::UnavailableError(error_)));
  }

  bool BindToSource(const SocketAddress& target) const {
    if (!source_ || source_->storage.ss_family != target.storage.ss_family) return true;
    // The port is chosen when the connection is made: more of them fit so.
    const int one = 1;
    ::setsockopt(fd_, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &one, sizeof one);
    return ::bind(fd_, source_->get(), source_->size) == 0;
  }

  void OnReady(uint32_t events) override {
    if ((events & (EPOLLOUT | EPOLLERR | EPOLLHUP)) == 0) return;
    int error = 0;
    socklen_t size = sizeof error;
    if (::getsockopt(fd_, SOL_SOCKET, SO_ERROR, &error, &size) != 0) error = errno;
    if (error == 0) return Finish();
    Note(found_.addresses[next_], "connect", error);
    CloseSocket();
    ++next_;
    TryNext();
  }

  void OnTimeout() {
    if (fd_ < 0) {
      return Tell(absl::UnavailableError(
          absl::StrCat("dial tcp: lookup ", target_.host, ": i/o timeout")));
    }
    Note(found_.addresses[next_], "", ETIMEDOUT);
    CloseSocket();
    ++next_;
    TryNext();
  }

  void Note(const SocketAddress& address, std::string_view call, int error) {
    errno_ = error;
    error_ = absl::StrCat("dial ", AddressText(address), ": ", std::string(call),
                          call.empty() ? "i/o timeout" : ": " + ErrnoText(error));
  }

  void CloseSocket() {
    if (fd_ < 0) return;
    if (std::exchange(watched_, false)) loop().Unwatch(fd_, this);
    ::close(std::exchange(fd_, -1));
  }

  void Finish() {
    if (std::exchange(watched_, false)) loop().Unwatch(fd_, this);
    const int fd = std::exchange(fd_, -1);
    Tell(NewThreadedStream(options_->streams,
                           target_.tls ? options_->tls(fd, target_) : NewSocketStream(fd)));
  }

  void Tell(Result result) {
    timer_.Cancel();
    looking_up_ = nullptr;
    lifetime_.End();  // on a stalled loop, the timeout comes before the posted first step
    Done done = std::exchange(done_, nullptr);
    done(std::move(result));  // may destroy this
  }

  const Options* const options_;
  const std::optional<SocketAddress> source_;
  const DialTarget target_;
  const absl::Duration deadline_;
  Done done_;
  std::shared_ptr<void> looking_up_;
  Lookup found_;
  size_t next_ = 0;  // the address being tried
  int fd_ = -1;
  bool watched_ = false;
  std::string error_;  // of the last address
  int errno_ = 0;      // likewise
  Timer timer_;
  base::Lifetime lifetime_;
};

bool IsRefusal(const absl::Status& status) {
  return base::HasErrno(status, ECONNREFUSED);
}

Dialer::Dialer(Options options)
    : options_(std::move(options)), resolver_(options_.loop, options_.names) {}

Dialer::~Dialer() {
  if (options_.streams.threads != nullptr) options_.streams.threads->AwaitClosed();
}

void Dialer::SetLocalAddress(const std::string& address) {
  source_.reset();
  if (address.empty()) return;
  const Lookup found = NumericAddresses({address}, /*port=*/0);
  ETCDD_CHECK_MSG(!found.addresses.empty(), found.error);
  source_ = found.addresses.front();
}

std::unique_ptr<Dialer::Attempt> Dialer::Dial(DialTarget target, absl::Duration wait_max,
                                              Done done) {
  auto attempt = std::make_unique<Connecting>(&options_, source_, std::move(target), wait_max,
                                              std::move(done));
  attempt->Start(&resolver_);
  return attempt;
}

}  // namespace etcdd::net
