#pragma once

// Every bound of the front door by name and unit (architecture.md D12). Bounds an operator can set
// are fields of FrontDoorOptions (front_door.h); these are ours.

#include <cstddef>
#include <cstdint>

#include "absl/time/time.h"

namespace etcdd::net {

// Time for pushes in one turn (push_queue.h).
inline constexpr absl::Duration kPushesPerTurnMax = absl::Microseconds(500);

// --- sockets ---
// One receive buffer per event loop, shared by its connections.
inline constexpr size_t kReceiveBufferBytes = 128 << 10;
// What one connection hands to the kernel in one write.
inline constexpr size_t kWriteBytesMax = 512 << 10;
// Writes of one connection per turn before others get their turn.
inline constexpr int kWritesPerTurnMax = 4;
// Pieces at least this long are sent from where they lie; shorter ones are copied together.
inline constexpr size_t kSharedPieceBytesMin = 4 << 10;
// A turn of the loop with more reads and writes than this lends their streams to I/O threads
// (threaded_stream.h). Each call counts for its bytes and so many more.
inline constexpr size_t kBusyTurnBytes = 64 << 10;
inline constexpr size_t kIoCallBytes = 4 << 10;
// A stream comes back when it has had no part in such a turn for this long, at most twice as long.
inline constexpr absl::Duration kLoanQuietTime = absl::Milliseconds(50);
// Between the thread of a socket and the loop of its connection (threaded_stream.h): received and
// not taken, written and not sent.
inline constexpr size_t kThreadedUnreadBytesMax = 512 << 10;
inline constexpr size_t kThreadedUnwrittenBytesMax = 1 << 20;
// Above so much of a front door's connections, each holds one short piece that is not taken.
inline constexpr size_t kThreadedUnreadTotalBytesMax = 4 << 20;
inline constexpr size_t kThreadedShortPieceBytes = 4 << 10;
// The kernel lowers it to net.core.somaxconn.
inline constexpr int kListenBacklog = 65535;
// Time for the accepts of one listener before others get their turn.
inline constexpr absl::Duration kAcceptTimeMax = absl::Milliseconds(1);
// Pause of a listener after accept has failed, as it does without a free file descriptor.
inline constexpr absl::Duration kAcceptPause = absl::Milliseconds(100);
// TCP's own probes of a silent client; the kernel gives up after nine of them.
inline constexpr absl::Duration kTcpKeepAliveInterval = absl::Seconds(15);
inline constexpr absl::Duration kAcceptWarningInterval = absl::Seconds(10);
inline constexpr size_t kConnectionsMaxDefault = 100'000;

// --- connections ---
// Time between the first byte of a new connection and those that show which protocol it speaks.
// Before its first byte it may be silent as long as it likes.
inline constexpr absl::Duration kPrefaceWaitMax = absl::Seconds(20);
// Time a TLS handshake may take, from accept to finish.
inline constexpr absl::Duration kTlsHandshakeMax = absl::Seconds(10);
// Certificates tried as signers for one handshake (as in Go): each costs a signature's check.
inline constexpr int kSignersTriedMax = 100;
// Plaintext that becomes records before they are handed to the kernel together. One Read takes no
// more than this from the socket.
inline constexpr size_t kTlsBatchBytes = 256 << 10;
// Key updates, tickets and requests to renegotiate in one Read, or while the other side does not
// take our output. Each may add an answer to that output, so more break the connection.
inline constexpr int kTlsControlMessagesMax = 64;
// Longest file of certificates, keys or revoked serials.
inline constexpr size_t kTlsFileBytesMax = 32 << 20;
// Time a closing connection waits for the client to read the last bytes and close.
inline constexpr absl::Duration kLingerMax = absl::Milliseconds(500);

// --- what is open (connection_memory.h) ---
// What each takes before it holds headers or messages: with its handler, and with what the kernel
// keeps for a socket. They are measured, and rather low: the member's budget counts what is missing
// as unaccounted, but would refuse clients for bytes that nobody holds.
inline constexpr int64_t kSocketBytes = 4 << 10;
inline constexpr size_t kPlainConnectionBytes = 7 << 10;
inline constexpr size_t kTlsConnectionBytes = 36 << 10;
inline constexpr size_t kTlsRecordBufferBytes = 17 << 10;  // more, while a record is incomplete
inline constexpr size_t kTlsHandshakeBytes = 80 << 10;
inline constexpr size_t kWebSocketBytes = 6 << 10;
inline constexpr size_t kCallBytes = 1 << 10;
inline constexpr size_t kStreamBytes = 2 << 10;
inline constexpr size_t kPageBytes = 2 << 10;
// The header of a page exists as it was read, for its handler, and as metadata of the gateway.
inline constexpr size_t kPageHeadCopies = 3;
// Memory of a header that needs no room: enough for a signed token.
inline constexpr size_t kShortHeadBytesMax = 12 << 10;
// A connection whose pending requests take less is read before the others (input_throttle.h).
inline constexpr int64_t kFewRequestsBytes = 32 << 10;
// Of one connection, in the reserve: unary calls, and renewals and pages. The first of each is
// always taken.
inline constexpr size_t kReserveCallsMax = 128;
inline constexpr size_t kReserveStreamsMax = 8;
// A newcomer has so long before it must make way.
inline constexpr absl::Duration kNewcomerTimeMin = absl::Milliseconds(250);

// --- HTTP/2 ---
// What a request may send before it is granted more. Where requests may take less than 128 MiB it
// is a 1024th of that, so that those that are half there still fit when there are many.
inline constexpr uint32_t kStreamWindowBytes = 128 << 10;
inline constexpr uint32_t kStreamWindowBytesMin = 8 << 10;
inline constexpr int32_t kConnectionWindowBytes = 16 << 20;
inline constexpr uint32_t kFrameBytesMax = 64 << 10;
inline constexpr uint32_t kHeaderListBytesMax = 1 << 20;
// A header block as it arrives, compressed, and the frames it may come in.
inline constexpr size_t kHeaderBlockBytesMax = 2 * kHeaderListBytesMax;
inline constexpr int kHeaderBlockPiecesMax = 128;
// Answers to pings and settings, and bytes beside replies, that may wait for a client that takes
// nothing; above it the connection is closed.
inline constexpr int kUnsentAnswersMax = 1000;
inline constexpr size_t kUnsentOutputBytesMax = 4 << 20;
// Upper bound of SETTINGS_MAX_CONCURRENT_STREAMS whatever the operator sets.
inline constexpr uint32_t kStreamsPerConnectionMax = 100'000;
// Cancelled requests of one connection that handlers still hold. At this number new streams are
// refused (rapid reset attack). The rate of cancellations is not limited.
inline constexpr int64_t kCancelledRequestsMax = 20'000;
// Stream errors that a client may cause: a burst, then a rate per second.
inline constexpr uint64_t kStreamResetBurst = 20'000;
inline constexpr uint64_t kStreamResetPerSecond = 2'000;
// Longer unary replies take turns with others, and do not count as follows.
inline constexpr size_t kShortReplyBytesMax = kFrameBytesMax;
// Unanswered requests plus unsent short replies of one connection. Above the high mark the client
// gets no more window and, when it does not read at all, its socket is not read.
inline constexpr size_t kHeldBytesHigh = 16 << 20;
inline constexpr size_t kHeldBytesLow = 8 << 20;
// The same where the client grants no window but reads, so that its frames must be read on:
// requests above it are refused.
inline constexpr size_t kHeldBytesMax = 512 << 20;
// A client that has left so much of its replies and events unread, and has taken nothing for so
// long, is let go when others need the memory. Where replies may take less than 512 MiB it is a
// 512th of that.
inline constexpr int64_t kAbandonedReplyBytesMin = 1 << 20;
inline constexpr absl::Duration kAbandonedReplyTime = absl::Seconds(10);
// Time the requests of one connection may take in a turn before others get theirs, and frames
// between two looks at the clock.
inline constexpr absl::Duration kReceiveTimeMax = absl::Milliseconds(2);
inline constexpr int kFramesPerLook = 4;
// Longer replies are refused, as gRPC servers do (KV-084).
inline constexpr size_t kSentMessageBytesMax = 0x7fffffff;
// Headers of all open requests of one connection; requests above it are refused.
inline constexpr int64_t kOpenHeadsBytesMax = 32 << 20;
// Request messages of one connection that are still arriving; the stream that exceeds it fails.
inline constexpr int64_t kAssemblingBytesMax = 256 << 20;
// Queued bytes of one stream above which Send says false; on_writable comes at a quarter of it.
inline constexpr size_t kStreamQueueBytesHigh = 1 << 20;
// The same once the streams of the connection together have queued kConnectionQueueBytesHigh, or
// all connections half of what replies may take.
inline constexpr size_t kStreamQueueBytesHighCrowded = 64 << 10;
inline constexpr size_t kConnectionQueueBytesHigh = 16 << 20;
// Pings of a client that come too early before the connection is ended (as gRPC servers do).
inline constexpr int kPingStrikesMax = 2;
// Pings of a client without open streams may come this often.
inline constexpr absl::Duration kPingWithoutStreamsMin = absl::Hours(2);
// While draining: how long new streams are still taken after the first GOAWAY.
inline constexpr absl::Duration kDrainNoticeWait = absl::Milliseconds(300);

// --- HTTP/1.1 ---
// Of a request, as Go's net/http has it.
inline constexpr uint32_t kHttp1HeaderBytesMax = (1 << 20) + 4096;
// Received behind a header, by a client whose request or its body is not read yet.
inline constexpr size_t kHttp1UnreadBytesMax = 64 << 10;
// The line with the size of a chunk, and all trailers of a body.
inline constexpr size_t kHttp1ChunkLineBytesMax = 4 << 10;
inline constexpr absl::Duration kHttp1RequestWaitMax = absl::Minutes(5);
// A client that has half-closed cannot be told from one that has gone. Its request has this time
// from its start to begin the answer, and is cancelled then.
inline constexpr absl::Duration kHalfClosedRequestTimeMax = absl::Seconds(2);
// Queued bytes of a streamed answer above which Write says false.
inline constexpr size_t kHttp1QueueBytesHigh = 1 << 20;

// --- memory kept for reuse ---
// A buffer that is used again keeps its capacity up to this. Longer requests count as long.
inline constexpr size_t kPooledStringBytesMax = 4 << 10;
// Output buffers kept per loop, and what is copied rather than exchanged into the one that is
// written.
inline constexpr size_t kSpareOutputsMax = 128;
inline constexpr size_t kOutputCopiedBytesMax = 4 << 10;

}  // namespace etcdd::net
