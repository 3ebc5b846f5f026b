#pragma once

// TLS over a socket as a ByteStream. OpenSSL handles the handshake and the records (ADR 0021).
//
// Confined to one loop until it is ready(); then any thread may read and write, one at a time.

#include <memory>
#include <string>

#include "absl/time/time.h"
#include "server/net/byte_stream.h"
#include "server/net/tls/handshake_threads.h"
#include "server/net/tls/tls_context.h"

namespace etcdd::net {

// Both take ownership of a non-blocking socket; `context` must outlive the stream.

// The accepting side. `remote` is the client's address, for the log: a handshake that fails is
// logged as `rejected connection on client endpoint` (or `on peer endpoint`), the same failure of
// one client once in a while; `now` is the loop's time. With `threads`, which outlive the stream,
// the handshake runs there. The stream must then be watched, and `context` must outlive `threads`.
std::unique_ptr<ByteStream> NewTlsServerStream(int fd, TlsServerContext* context,
                                               std::string remote,
                                               absl::Duration now = absl::ZeroDuration(),
                                               HandshakeThreads* threads = nullptr);

// The dialing side. The socket may still be connecting. The server's certificate must name
// `hostname` (a DNS name, or an IP address with or without brackets) in its SAN; a DNS name is also
// sent as SNI.
std::unique_ptr<ByteStream> NewTlsClientStream(int fd, TlsClientContext* context,
                                               const std::string& hostname);

}  // namespace etcdd::net
