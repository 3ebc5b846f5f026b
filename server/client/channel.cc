#include "server/client/channel.h"

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "grpcpp/create_channel_posix.h"
#include "grpcpp/support/channel_arguments.h"
#include "server/base/status_macros.h"
#include "server/base/threads/thread.h"

namespace etcdd::client {
namespace {

// Servers close the connection of a client that pings more often. Go's library has the same floor.
constexpr absl::Duration kKeepaliveTimeMin = absl::Seconds(10);

int IntMilliseconds(absl::Duration duration) {
  return static_cast<int>(absl::ToInt64Milliseconds(std::min(duration, absl::Hours(24))));
}

// Passes on all that has arrived at `from`.
absl::Status Forward(ByteStream& from, ByteStream& to) {
  char buffer[16 << 10];
  for (;;) {
    const absl::StatusOr<size_t> size = from.Read(buffer, sizeof buffer, -absl::InfiniteDuration());
    if (absl::IsDeadlineExceeded(size.status())) return absl::OkStatus();
    if (!size.ok()) return size.status();
    if (*size == 0) return absl::UnavailableError("the connection was closed");
    ETCDD_RETURN_IF_ERROR(to.WriteAll({buffer, *size}, absl::InfiniteDuration()));
  }
}

}  // namespace

absl::StatusOr<std::unique_ptr<Channel>> Channel::Open(std::unique_ptr<ByteStream> stream,
                                                       bool secure, const std::string& authority,
                                                       const base::Clock& clock,
                                                       const ChannelOptions& options) {
  int pair[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair) != 0) {
    return absl::UnavailableError(absl::StrCat("socketpair: ", strerror(errno)));
  }
  std::unique_ptr<Channel> channel(
      new Channel(std::move(stream), std::make_unique<ByteStream>(pair[0], clock)));
  grpc::ChannelArguments arguments;
  arguments.SetString(GRPC_ARG_DEFAULT_AUTHORITY, authority);
  arguments.SetString(GRPC_ARG_HTTP2_SCHEME, secure ? "https" : "http");
  arguments.SetMaxReceiveMessageSize(options.reply_bytes_max);
  arguments.SetMaxSendMessageSize(options.request_bytes_max);
  if (options.keepalive_time > absl::ZeroDuration()) {
    arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS,
                     IntMilliseconds(std::max(options.keepalive_time, kKeepaliveTimeMin)));
    arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, IntMilliseconds(options.keepalive_timeout));
    arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  }
  channel->grpc_ = grpc::CreateCustomInsecureChannelFromFd(authority, pair[1], arguments);
  return channel;
}

Channel::Channel(std::unique_ptr<ByteStream> stream, std::unique_ptr<ByteStream> library)
    : stream_(std::move(stream)), library_(std::move(library)) {
  carrier_ = base::StartThread("grpc-channel", [this] {
    absl::Status failure = Carry();
    {
      const absl::MutexLock lock(&mu_);
      failure_ = std::move(failure);
    }
    // Only now may a call fail, for its caller asks for the cause.
    shutdown(library_->socket(), SHUT_RDWR);
  });
}

Channel::~Channel() {
  shutdown(stream_->socket(), SHUT_RDWR);
  shutdown(library_->socket(), SHUT_RDWR);
  carrier_.join();
}

absl::Status Channel::failure() const {
  const absl::MutexLock lock(&mu_);
  return failure_;
}

absl::Status Channel::Carry() {
  for (;;) {
    ETCDD_RETURN_IF_ERROR(Forward(*stream_, *library_));
    // A server that has closed the connection may have said why, as in an alert of TLS.
    if (!Forward(*library_, *stream_).ok()) return Forward(*stream_, *library_);
    pollfd sockets[] = {{stream_->socket(), POLLIN, 0}, {library_->socket(), POLLIN, 0}};
    if (poll(sockets, 2, -1) < 0 && errno != EINTR) {
      return absl::UnavailableError(absl::StrCat("poll: ", strerror(errno)));
    }
  }
}

}  // namespace etcdd::client
