#pragma once

// Outbound TCP connections of an event loop: names are looked up by a resolver.h, their addresses
// tried one after the other without blocking, and TLS is put on top where the URL says https.
//
// Confined to the loop.

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/net/byte_stream.h"
#include "server/net/event_loop.h"
#include "server/net/receive_buffer.h"
#include "server/net/resolver.h"
#include "server/net/socket_address.h"
#include "server/net/threaded_stream.h"

namespace etcdd::net {

// Where a URL leads: http, https, unix or unixs; nothing behind the address counts.
struct DialTarget {
  bool tls = false;
  std::string path;  // of a unix socket; then the certificate must be one for localhost
  std::string host;  // name or address, without brackets
  uint16_t port = 0;
  std::string authority;  // "host:port" as written: the Host header
};

// InvalidArgument with the URL in the text.
absl::StatusOr<DialTarget> ParseDialUrl(std::string_view url);

// Whether a dial failed because nothing listens at the address.
bool IsRefusal(const absl::Status& status);

// Puts TLS on a connected non-blocking socket, which it owns from then on. The handshake happens
// inside the stream's Read and Write.
using ClientTlsFactory =
    std::function<std::unique_ptr<ByteStream>(int fd, const DialTarget& target)>;

class Dialer {
 public:
  struct Options {
    EventLoop* loop = nullptr;
    ClientTlsFactory tls = nullptr;  // null: https is refused
    Resolver::Options names = {};
    StreamGroup streams = {};  // its threads are started; they outlive the dialer and the streams
  };

  using Result = absl::StatusOr<std::unique_ptr<ByteStream>>;
  using Done = absl::AnyInvocable<void(Result)>;

  // One attempt; destroying it gives up. It must not outlive the dialer.
  class Attempt {
   public:
    virtual ~Attempt() = default;
  };

  explicit Dialer(Options options);
  ~Dialer();

  // Connects within `wait_max`, which the addresses of a name share. `done` is called once, not
  // from within Dial; it may destroy the attempt. Errors (Unavailable) read like
  // `dial tcp 127.0.0.1:2380: connect: connection refused`.
  std::unique_ptr<Attempt> Dial(DialTarget target, absl::Duration wait_max, Done done);

  // Connections come from this address of the machine from now on, where it is of the same family
  // as the one dialled. `address`: numeric; empty: the system chooses.
  void SetLocalAddress(const std::string& address);

  // Another server has answered at the address of `host`.
  void NoteStranger(const std::string& host) { resolver_.ForgetIfGone(host); }

  EventLoop& loop() const { return *options_.loop; }
  // Scratch of the loop's clients, used within one call only.
  const ReceiveBuffer& receive_buffer() const { return receive_buffer_; }

 private:
  class Connecting;

  const Options options_;
  Resolver resolver_;
  std::optional<SocketAddress> source_;  // none: the system chooses
  const ReceiveBuffer receive_buffer_;
};

}  // namespace etcdd::net
