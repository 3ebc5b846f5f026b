#include "server/client/byte_stream.h"

#include <netdb.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstring>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/cord.h"
#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/status_macros.h"
#include "server/os/detached.h"
#include "server/os/host_lookup.h"

namespace etcdd::client {
namespace {

// One wait in poll: the deadline is looked at again after it.
constexpr absl::Duration kPollMax = absl::Minutes(1);
// As in Go, the next address is tried beside one that has been silent for so long.
constexpr absl::Duration kNextAddressAfter = absl::Milliseconds(300);

absl::Status SystemError(const char* what, int error) {
  return absl::UnavailableError(absl::StrCat(what, ": ", strerror(error)));
}

int IntSize(size_t size) { return static_cast<int>(std::min<size_t>(size, INT_MAX)); }

// `address` is numeric. ConnectResult tells the outcome.
absl::StatusOr<std::unique_ptr<ByteStream>> StartConnect(const std::string& address, uint16_t port,
                                                         const base::Clock& clock) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV;
  addrinfo* found = nullptr;
  if (getaddrinfo(address.c_str(), absl::StrCat(port).c_str(), &hints, &found) != 0) {
    return absl::UnavailableError("not an address: " + address);
  }
  const absl::Cleanup release = [found] { freeaddrinfo(found); };
  const int fd = socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return SystemError("socket", errno);
  auto stream = std::make_unique<ByteStream>(fd, clock);
  const int on = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);  // optional
  if (connect(fd, found->ai_addr, found->ai_addrlen) == 0 || errno == EINPROGRESS) return stream;
  return SystemError("connect", errno);
}

// Takes a stream whose connect has ended; null if there is none within `wait`.
std::unique_ptr<ByteStream> TakeEnded(std::vector<std::unique_ptr<ByteStream>>* connecting,
                                      absl::Duration wait) {
  std::vector<pollfd> sockets;
  for (const auto& stream : *connecting) sockets.push_back({stream->socket(), POLLOUT, 0});
  const auto milliseconds = static_cast<int>(absl::ToInt64Milliseconds(wait)) + 1;
  if (poll(sockets.data(), sockets.size(), milliseconds) <= 0) return nullptr;
  const auto ready = std::ranges::find_if(sockets, [](pollfd one) { return one.revents != 0; });
  const auto ended = connecting->begin() + (ready - sockets.begin());
  std::unique_ptr<ByteStream> stream = std::move(*ended);
  connecting->erase(ended);
  return stream;
}

constexpr char kServerExpiredPayload[] = "etcdd/server-certificate-expired";
constexpr char kClientExpiredPayload[] = "etcdd/client-certificate-expired";

// Empties OpenSSL's error queue.
absl::Status TlsError(const SSL& ssl, const net::TlsHandshakeFacts& facts) {
  const int reason = ERR_GET_REASON(ERR_peek_error());
  absl::Status error = absl::UnavailableError(net::HandshakeErrorText(facts.refusal));
  if (SSL_get_verify_result(&ssl) == X509_V_ERR_CERT_HAS_EXPIRED && !facts.refusal.empty()) {
    error.SetPayload(kServerExpiredPayload, absl::Cord());
  } else if (reason == SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED) {
    error.SetPayload(kClientExpiredPayload, absl::Cord());
  }
  return error;
}

}  // namespace

Expired ExpiredIn(const absl::Status& error) {
  if (error.GetPayload(kServerExpiredPayload).has_value()) return Expired::kServerCertificate;
  return error.GetPayload(kClientExpiredPayload).has_value() ? Expired::kClientCertificate
                                                             : Expired::kNone;
}

absl::Status ByteStream::ConnectResult() const {
  int error = 0;
  socklen_t size = sizeof error;
  ETCDD_CHECK(getsockopt(socket(), SOL_SOCKET, SO_ERROR, &error, &size) == 0);
  return error == 0 ? absl::OkStatus() : SystemError("connect", error);
}

absl::Status ByteStream::Handshake(net::TlsClientContext& tls, const std::string& host,
                                   absl::Duration deadline) {
  ssl_.reset(SSL_new(tls.Current()->context.get()));
  ETCDD_CHECK(ssl_ != nullptr);
  BIO* const bio = socket_.NewBio();
  SSL_set_bio(ssl_.get(), bio, bio);
  facts_.config = &tls.config();
  net::SetHandshakeFacts(ssl_.get(), &facts_);
  net::ConnectTo(host, ssl_.get(), &facts_);
  return RunTls([this] { return SSL_connect(ssl_.get()); }, deadline).status();
}

absl::StatusOr<size_t> ByteStream::Read(char* buffer, size_t size, absl::Duration deadline) {
  ETCDD_CHECK(size > 0);
  if (ssl_ != nullptr) {
    return RunTls([&] { return SSL_read(ssl_.get(), buffer, IntSize(size)); }, deadline);
  }
  for (size_t count = 0;;) {
    const net::IoResult result = socket_.Receive(buffer, size, &count);
    if (result == net::IoResult::kFailed) return SystemError("read", socket_.broken());
    if (result != net::IoResult::kWouldBlock) return count;
    ETCDD_RETURN_IF_ERROR(Await(POLLIN, deadline));
  }
}

absl::Status ByteStream::WriteAll(std::string_view bytes, absl::Duration deadline) {
  if (ssl_ == nullptr) {
    if (socket_.Send(bytes) != net::IoResult::kFailed) return Flush(deadline);
    return SystemError("write", socket_.broken());
  }
  const auto write = [&] { return SSL_write(ssl_.get(), bytes.data(), IntSize(bytes.size())); };
  while (!bytes.empty()) {
    ETCDD_ASSIGN_OR_RETURN(const size_t written, RunTls(write, deadline));
    if (written == 0) return absl::UnavailableError("TLS: closed by the server");
    bytes.remove_prefix(written);
  }
  return absl::OkStatus();
}

// Calls `operation` until it needs no more of the other side. Returns what it returned, 0 when the
// other side has closed.
absl::StatusOr<size_t> ByteStream::RunTls(absl::FunctionRef<int()> operation,
                                          absl::Duration deadline) {
  for (;;) {
    ERR_clear_error();
    const int result = operation();
    const int error = SSL_get_error(ssl_.get(), result);
    if (socket_.ended()) return absl::UnavailableError("TLS: the connection was closed");
    const bool broken = socket_.broken() != 0;
    if (broken && error == SSL_ERROR_SYSCALL) return SystemError("read", socket_.broken());
    const absl::Status why = error == SSL_ERROR_SSL ? TlsError(*ssl_, facts_) : absl::OkStatus();
    // Also the alert that says why. After a write has failed, that of the server can still be read.
    if (!broken) ETCDD_RETURN_IF_ERROR(Flush(deadline));
    if (result > 0) return static_cast<size_t>(result);
    if (error == SSL_ERROR_ZERO_RETURN) return size_t{0};
    if (error == SSL_ERROR_SSL) return why;
    if (error != SSL_ERROR_WANT_READ) return absl::UnavailableError("TLS: broken connection");
    ETCDD_RETURN_IF_ERROR(Await(POLLIN, deadline));
  }
}

absl::Status ByteStream::Flush(absl::Duration deadline) {
  for (;;) {
    const net::IoResult result = socket_.Flush();
    if (result == net::IoResult::kOk) return absl::OkStatus();
    if (result == net::IoResult::kFailed) return SystemError("write", socket_.broken());
    ETCDD_RETURN_IF_ERROR(Await(POLLOUT, deadline));
  }
}

// OK when the socket is ready, or broken: the next call on it tells which.
absl::Status ByteStream::Await(short events, absl::Duration deadline) {
  for (;;) {
    const absl::Duration left = deadline - clock_.Monotonic();
    if (left <= absl::ZeroDuration()) return absl::DeadlineExceededError("deadline exceeded");
    pollfd waiting{socket(), events, 0};
    const auto milliseconds = absl::ToInt64Milliseconds(std::min(left, kPollMax));
    const int ready = poll(&waiting, 1, static_cast<int>(milliseconds) + 1);
    if (ready > 0) return absl::OkStatus();
    if (ready < 0 && errno != EINTR) return SystemError("poll", errno);
  }
}

absl::StatusOr<std::unique_ptr<ByteStream>> DialTcp(const std::string& host, uint16_t port,
                                                    const base::Clock& clock,
                                                    absl::Duration deadline) {
  const os::DetachedCall<os::HostAnswer> lookup([host] { return os::LookUpAddresses(host); });
  const os::HostAnswer* const addresses = lookup.Await(deadline - clock.Monotonic());
  if (addresses == nullptr) {
    return absl::DeadlineExceededError(absl::StrCat("lookup ", host, ": i/o timeout"));
  }
  if (!addresses->ok()) return absl::UnavailableError(addresses->status().message());
  absl::Status last = absl::UnavailableError(absl::StrCat("lookup ", host, ": no address"));
  std::vector<std::unique_ptr<ByteStream>> connecting;
  for (auto next = (*addresses)->begin(); next != (*addresses)->end() || !connecting.empty();) {
    const absl::Duration left = deadline - clock.Monotonic();
    if (left <= absl::ZeroDuration()) return absl::DeadlineExceededError("deadline exceeded");
    if (next != (*addresses)->end()) {
      auto started = StartConnect(*next++, port, clock);
      if (!started.ok()) {
        last = started.status();
        continue;
      }
      connecting.push_back(*std::move(started));
    }
    auto ended = TakeEnded(&connecting, std::min(left, kNextAddressAfter));
    if (ended == nullptr) continue;
    last = ended->ConnectResult();
    if (last.ok()) return ended;
  }
  return last;
}

}  // namespace etcdd::client
