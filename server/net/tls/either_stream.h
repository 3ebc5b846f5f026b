#pragma once

// A connection to a port that serves with and without TLS: its first byte tells.

#include <memory>
#include <string>

#include "absl/time/time.h"
#include "server/net/byte_stream.h"
#include "server/net/tls/handshake_threads.h"
#include "server/net/tls/tls_context.h"

namespace etcdd::net {

// As NewTlsServerStream (tls_stream.h), or as NewSocketStream when the client speaks first and not
// TLS. Not ready before it has spoken.
std::unique_ptr<ByteStream> NewEitherStream(int fd, TlsServerContext* context, std::string remote,
                                            absl::Duration now, HandshakeThreads* threads);

}  // namespace etcdd::net
