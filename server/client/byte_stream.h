#pragma once

// A blocking connection to a server, with deadlines: what a channel (channel.h) reads from and
// writes to. A socket, with TLS on it after a Handshake.
//
// Deadlines are in the clock's steady time. An error other than DeadlineExceeded is Unavailable and
// says what the system said. A Read may be repeated after its deadline; after any other error the
// stream is of no more use.
//
// Confined to one thread at a time.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "server/base/clock.h"
#include "server/net/tls/tls_context.h"
#include "server/net/tls/tls_socket.h"
#include "server/net/tls/tls_verify.h"

namespace etcdd::client {

// Whose certificate has ended a TLS handshake, because it has expired or is not yet valid.
enum class Expired : uint8_t { kNone, kServerCertificate, kClientCertificate };
Expired ExpiredIn(const absl::Status& error);

class ByteStream {
 public:
  // Takes over a non-blocking socket. `clock` must outlive the stream.
  ByteStream(int fd, const base::Clock& clock) : socket_(fd), clock_(clock) {}

  // Requires: the connect has ended, so that poll shows the socket as writable.
  absl::Status ConnectResult() const;
  // As a client of the server `host`, a name or an IP address. Unavailable when the TLS handshake
  // fails. The stream may outlive `tls`.
  absl::Status Handshake(net::TlsClientContext& tls, const std::string& host,
                         absl::Duration deadline);

  // Waits for bytes and returns how many came; 0 when the other side has closed.
  // Requires: size > 0.
  absl::StatusOr<size_t> Read(char* buffer, size_t size, absl::Duration deadline);
  absl::Status WriteAll(std::string_view bytes, absl::Duration deadline);
  // For poll(2) and shutdown(2), from any thread. A stream may hold bytes that poll does not show.
  int socket() const { return socket_.fd(); }

 private:
  absl::StatusOr<size_t> RunTls(absl::FunctionRef<int()> operation, absl::Duration deadline);
  absl::Status Flush(absl::Duration deadline);
  absl::Status Await(short events, absl::Duration deadline);

  net::TlsSocket socket_;
  const base::Clock& clock_;
  net::TlsHandshakeFacts facts_;  // ssl_ refers to them
  net::SslPtr ssl_;               // null: plain text
};

// Connects to the first address of `host` that answers. The deadline holds for the look-up of the
// name, too. `clock` must outlive the stream.
absl::StatusOr<std::unique_ptr<ByteStream>> DialTcp(const std::string& host, uint16_t port,
                                                    const base::Clock& clock,
                                                    absl::Duration deadline);

}  // namespace etcdd::client
