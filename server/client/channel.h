#pragma once

// A channel of the gRPC library over a connection that we have made. So names are looked up and
// certificates are judged as for all our other connections, and errors have the same words.
//
// The library speaks plain HTTP/2 into a socket pair. A thread carries the bytes between that and
// the connection. A channel does not connect again: its owner makes a new one.
//
// Thread-safe.

#include <memory>
#include <string>
#include <thread>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "server/base/clock.h"
#include "server/client/byte_stream.h"

namespace grpc {
class ChannelInterface;
}

namespace etcdd::client {

inline constexpr int kReplyBytesMax = 8 << 20;

struct ChannelOptions {
  int reply_bytes_max = kReplyBytesMax;
  int request_bytes_max = -1;  // negative: no limit
  // While a call waits, a server that was silent for `keepalive_time` gets a ping, and must answer
  // it within `keepalive_timeout`. Zero: no pings.
  absl::Duration keepalive_time;
  absl::Duration keepalive_timeout = absl::Seconds(20);
};

class Channel {
 public:
  // `authority` is "host:port". `secure`: the stream is TLS. `clock` must outlive the channel.
  static absl::StatusOr<std::unique_ptr<Channel>> Open(std::unique_ptr<ByteStream> stream,
                                                       bool secure, const std::string& authority,
                                                       const base::Clock& clock,
                                                       const ChannelOptions& options = {});
  // Closes the connection, and does not wait for the server.
  ~Channel();

  // For the constructor of a generated stub.
  const std::shared_ptr<grpc::ChannelInterface>& grpc() const { return grpc_; }

  // Why the connection has ended; OK while it stands. The library only sees a closed socket.
  absl::Status failure() const;

 private:
  Channel(std::unique_ptr<ByteStream> stream, std::unique_ptr<ByteStream> library);

  absl::Status Carry();

  const std::unique_ptr<ByteStream> stream_;
  const std::unique_ptr<ByteStream> library_;  // our end of the socket pair
  std::shared_ptr<grpc::ChannelInterface> grpc_;
  mutable absl::Mutex mu_;
  absl::Status failure_ ABSL_GUARDED_BY(mu_);
  std::thread carrier_;
};

}  // namespace etcdd::client
