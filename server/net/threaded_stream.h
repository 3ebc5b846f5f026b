#pragma once

// A stream that lends its socket, and TLS on it, to an I/O thread while the loop has much I/O to
// do. System calls and ciphers then cost the loop nothing. A lone short request is read and
// answered on the loop, as without threads.
//
// The stream is lent when it reads or writes in a busy turn (IoThreads::CountCall), and comes back
// when it has not done so for kLoanQuietTime. Meanwhile bytes cross in bounded amounts. Output is
// handed over, not copied, and Write says kOk when the thread has it: holds_output() tells whether
// the kernel has. A stream is not lent during its handshake.

#include <memory>

#include "server/base/client_memory.h"
#include "server/net/byte_stream.h"
#include "server/net/io_threads.h"
#include "server/net/offloaded_stream.h"

namespace etcdd::net {

// What the streams of one front door or dialer share.
struct StreamGroup {
  IoThreads* threads = nullptr;  // outlive the streams; null: there are none
  // Peers carry heartbeats, so they never queue behind clients.
  bool peers = false;
  // While replies are over their share here, streams take output in short pieces. May be null.
  const base::ClientMemory* memory = nullptr;
  std::shared_ptr<ReadAhead> read_ahead = std::make_shared<ReadAhead>(0);
};

// To be used on the home loop of the group's threads. Without threads it is `stream` itself. A
// stream that is lent when it is destroyed closes a little later (IoThreads::AwaitClosed).
std::unique_ptr<ByteStream> NewThreadedStream(const StreamGroup& group,
                                              std::unique_ptr<ByteStream> stream);

}  // namespace etcdd::net
