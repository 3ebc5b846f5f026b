#pragma once

// A stream whose socket, and TLS on it, is dealt with on another loop's thread: system calls,
// handshakes and ciphers cost the loop of the connection nothing. Bytes cross as they are, bounded
// in both directions; output is handed over, not copied.

#include <memory>

#include "server/base/client_memory.h"
#include "server/net/byte_stream.h"
#include "server/net/event_loop.h"

namespace etcdd::net {

// To be used on `home`; `stream` moves to `away`. Both loops outlive it, and `away` runs what was
// posted to it before it ends. `stream` must need nothing of `home` but what it holds: no lookup of
// callers' names (TlsConfig::check_client_address). While replies are over their share in
// `memory`, which outlives it, it takes output in short pieces.
std::unique_ptr<ByteStream> NewThreadedStream(EventLoop* home, EventLoop* away,
                                              std::unique_ptr<ByteStream> stream,
                                              const base::ClientMemory* memory);

}  // namespace etcdd::net
