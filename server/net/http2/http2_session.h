#pragma once

// The server side of one HTTP/2 connection (RFC 9113). It keeps the protocol: frames, windows,
// settings, flood limits; maps streams to GrpcStream objects; hands requests to the dispatcher, and
// those that are not gRPC to the handler of HTTP/1.1 requests (HttpStream). Of nghttp2 it uses the
// header decoder alone.
//
// Receiving and sending are separate steps of a loop turn. A short reply becomes frames at once, in
// a buffer that waits for the end of the turn; a long one, or one the windows do not let out, waits
// in its stream's queue until Produce takes it piece by piece.
//
// Files: http2_session.cc (life of the connection and its requests), http2_input.cc (frames of the
// client), http2_output.cc (frames to the client), http2_memory.cc (what they may hold).
//
// Confined to the connection's loop.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/time/time.h"
#include "server/base/bytes.h"
#include "server/net/http2/closed_streams.h"
#include "server/net/http2/grpc_stream.h"
#include "server/net/http2/header_codec.h"
#include "server/net/http2/http2_frame.h"
#include "server/net/http2/output_pool.h"
#include "server/net/input_throttle.h"
#include "server/net/limits.h"
#include "server/net/protocol_session.h"
#include "server/net/timer_queue.h"
#include "server/rpc/call.h"

namespace etcdd::net {

struct Http1Options;

// The same for all connections. Pointers must outlive the sessions.
struct Http2Options {
  rpc::Dispatcher* dispatcher = nullptr;  // null: there is no gRPC here
  // Largest request message, bytes (KV-084: max-request-bytes + 512 KiB).
  size_t message_bytes_max = 1536 * 1024 + 512 * 1024;
  MessageReader::TooLargeError too_large_error = MessageTooLargeError;
  // SETTINGS_MAX_CONCURRENT_STREAMS, bounded by kStreamsPerConnectionMax.
  uint32_t streams_max = UINT32_MAX;
  // Shortest interval of client pings (SRV-024).
  absl::Duration ping_interval_min = absl::Seconds(5);
  // Server pings after this long without anything from the client; zero: never.
  absl::Duration keepalive_interval = absl::Hours(2);
  // The connection is closed when a server ping is not answered for this long.
  absl::Duration keepalive_timeout = absl::Seconds(20);
};

class Http2Session final : public ProtocolSession {
 public:
  // All must outlive the session. `http` serves requests that are not gRPC; null: they are refused.
  Http2Session(const Http2Options* options, SessionHost* host, OutputPool* outputs,
               InputThrottle* throttle, const Http1Options* http = nullptr);
  ~Http2Session() override;

  void Receive(std::string_view bytes) override;
  void Produce(OutputBuffer* out) override;
  void SetOutputBlocked(bool blocked) override;
  bool wants_input() const override;
  InputThrottle::Requests requests() const override {
    // What waits for its window comes no further by reading.
    const bool arriving = fed_requests_ > 0 || (assembling_.bytes() > 0 && unfed_requests_ == 0);
    if (arriving) return InputThrottle::Requests::kArriving;
    const bool few = held_requests_.bytes() + assembling_.bytes() < kFewRequestsBytes;
    return few ? InputThrottle::Requests::kFew : InputThrottle::Requests::kComplete;
  }
  bool has_leases() const override { return has_leases_; }
  bool finished() const override;
  bool failed() const override { return failed_; }
  void OnConnectionLost() override;
  void SayWhyClosed(const absl::Status& why) override;
  // GOAWAY; new streams are refused; when the last unary call is answered, open streams end with
  // Unavailable and the connection is finished.
  void Drain() override;

  size_t open_streams() const { return streams_.size(); }
  size_t held_bytes() const { return held_bytes_; }

  // --- for GrpcStream and HttpStream ---
  const Http2Options& options() const { return *options_; }
  EventLoop& loop() { return host_->loop(); }
  // Of what is written until it is false again: no client has just asked for it.
  void set_pushing(bool pushing) { pushing_ = pushing; }
  const std::shared_ptr<const RemotePeer>& peer() const { return host_->peer(); }
  // Whether a message of so many bytes can leave with this turn, whole and ahead of what is queued.
  bool MayWriteNow(GrpcStream* stream, size_t message_bytes) const;
  // One reply message. Requires: MayWriteNow.
  void WriteMessage(GrpcStream* stream, std::string_view head, const base::Bytes& tail);
  void WriteMessage(GrpcStream* stream, const base::Reply& message);
  // The whole of a good unary reply; the stream is closed afterwards. Requires: MayWriteNow.
  void WriteReply(GrpcStream* stream, const base::Reply& message);
  // The header block of a page. Its body is the stream's queue.
  void WritePageHead(GrpcStream* stream, std::string_view status, const HeaderFields& fields);
  // The stream's answer goes on until the client has enough.
  void MakeEndless(GrpcStream* stream);
  // Streams with Http1Response::finite. Their handlers hold more than is queued here.
  void CountFinite(int change) { finite_open_ += change; }
  // The stream's queue has bytes, or its end was set.
  void WantSend(GrpcStream* stream);
  // Gives back window of the stream for request bytes that were dealt with.
  void ConsumeStream(GrpcStream* stream, size_t bytes);
  // A piece of a request message was dealt with, and so many bytes are still to come. The window
  // for them opens when there is memory.
  void Feed(GrpcStream* stream, size_t missing);
  // Where queues count what they hold; the following decide how this connection goes on.
  base::ClientMemory& memory() { return *memory_; }
  base::MemoryOwner* owner() const { return open_memory_->owner(); }
  // Whether a complete request of this size must be refused.
  bool LacksMemoryFor(size_t request_bytes) const;
  // Bytes of unanswered unary requests, and of unsent unary replies up to kShortReplyBytesMax.
  void CountHeld(int64_t requests_change, int64_t replies_change);
  // Of longer ones. They hold up no other request of this client: whoever makes them looks at
  // ClientMemory before.
  void CountLongReplies(int64_t change);
  // What the client lets this stream send.
  int64_t StreamWindow(GrpcStream* stream) const {
    return initial_window_ + stream->wire().granted_bytes;
  }
  // Bytes of request messages that are not complete.
  void CountAssembling(int64_t change) {
    assembling_.Add(change);
    if (change < 0) ++memory_->arrivals;
  }
  // Bytes of the headers of open requests.
  void CountHead(int64_t change) { open_heads_bytes_ += change; }
  // Bytes in the queues of streaming requests.
  void CountStreamQueue(int64_t change);
  // Queue size above which a stream's Send says false.
  size_t StreamQueueBytesHigh() const;
  // Calls OnQueueShrunk of the stream at the end of Produce.
  void TellLater(std::shared_ptr<GrpcStream> stream) { shrunk_.push_back(std::move(stream)); }

 private:
  enum class DrainState { kNo, kNoticeSent, kFinal };
  // Opaque data of our pings, to tell their answers apart.
  static constexpr std::string_view kKeepalivePing{"etcddka", 8};
  static constexpr std::string_view kDrainPing{"etcdddr", 8};
  static constexpr int32_t kWindowBytesDefault = 65535;

  // --- requests
  void OnRequest(int32_t id, bool end_stream, std::shared_ptr<const RequestHead> head);
  // Answers a request that is no gRPC request; false when it is one.
  bool AnswerBadHead(int32_t id, bool end_stream, bool page, const RequestHead& head);
  GrpcStream* Find(int32_t id) const;
  // All open streams by id; held, so that they outlive what is done to them.
  std::vector<std::shared_ptr<GrpcStream>> OpenStreams() const;
  void CloseStream(GrpcStream* stream, bool by_client = false);
  void TellShrunk();

  // --- memory
  enum class RequestKind { kCall, kStream, kPage };
  // What a request counts for while it is open.
  static size_t OpenBytes(RequestKind kind, const RequestHead& head);
  // Whether a request for which there is no room is taken all the same.
  bool FitsReserve(RequestKind kind, const RequestHead& head) const;
  void RefuseRequest(int32_t id, bool end_stream, RequestKind kind);
  // Counts what the frames so far have left behind, and ends the connection if that is too much.
  void CountBuffers();
  // False: it has grown, and may not stay.
  bool CountBlockedOutput();

  // --- the connection
  rpc::Dispatcher::Connections connections() const;
  // gRPC clients use no connection before the server's SETTINGS. Probes and etcddutl send their
  // request at once, and that ends the wait.
  void OnGreetingTimer();
  bool withholds_greeting() const { return greeting_timer_.scheduled() && last_stream_ == 0; }
  void OnKeepaliveTimer();
  // Looks now and then, while replies wait, whether the client takes them.
  void WatchReplies();
  void OnRepliesTimer();
  // Whether so much waits for the client that others may need the memory.
  bool HoldsReplies() const;
  void SendGoawayNotice();
  void SendFinalGoaway();
  void FinishDrain();
  void Fail();
  // The client broke the protocol: GOAWAY, and nothing it says counts any more.
  void EndConnection(uint32_t error_code);
  // Ends one stream for the client's fault.
  void ResetStream(GrpcStream* stream, uint32_t error_code);
  // A client may cause stream errors only so often. False: too often.
  bool AllowReset();

  // --- input
  bool TakePreface(std::string_view* bytes);
  // Handles the frames in `bytes`. What this turn has no time for waits in kept_input_.
  void ReadFrames(std::string_view bytes);
  void ReadKeptInput();
  void ResumeInput() {
    if (!kept_input_.empty()) input_timer_.Schedule(&loop().timers(), loop().now());
  }
  // The client reads nothing while much waits for it.
  bool IsHeldBack() const { return output_blocked_ && held_bytes_ > kHeldBytesHigh; }
  void OnFrame(const FrameHeader& frame, std::string_view payload);
  void OnData(const FrameHeader& frame, std::string_view payload);
  void OnHeaders(const FrameHeader& frame, std::string_view payload);
  void OnContinuation(const FrameHeader& frame, std::string_view payload);
  void OnHeaderBlock(int32_t id, bool end_stream, std::string_view block);
  // More fields for a stream that had its header.
  void OnTrailers(int32_t id, bool end_stream, const RequestHead& trailers);
  void OnPriority(const FrameHeader& frame, std::string_view payload);
  void OnReset(const FrameHeader& frame);
  // A reset or window for a stream that the client has not opened.
  void OnIdleStream(int32_t id);
  void OnSettings(const FrameHeader& frame, std::string_view payload);
  // An error code, NGHTTP2_NO_ERROR when the value is allowed.
  uint32_t ApplySetting(uint32_t id, uint32_t value);
  void OnPing(const FrameHeader& frame, std::string_view payload);
  void CheckPingInterval();
  void OnGoaway(const FrameHeader& frame);
  void OnWindowUpdate(const FrameHeader& frame, std::string_view payload);
  // True for a stream the client has not opened.
  bool IsIdle(int32_t id) const { return id > last_stream_ || id % 2 == 0; }
  void OnFed(GrpcStream* stream, size_t missing);
  void StopFeeding(GrpcStream* stream);
  // What the client knows that it may send on the stream.
  int64_t GrantedWindow(GrpcStream* stream) const {
    return stream->wire().receive_window - (FirstWindow() - stream_window_bytes_);
  }
  // Before it has our settings a client goes by the default.
  int64_t FirstWindow() const {
    return std::max<int64_t>(stream_window_bytes_, kWindowBytesDefault);
  }
  void ConsumeConnection(size_t bytes);
  void GiveBackConnection(size_t bytes);

  // --- output
  // What is written now comes after everything written before.
  OutputBuffer& Out();
  void WantOutput();
  void WriteFrame(uint8_t type, uint8_t flags, int32_t id, std::string_view payload);
  void WriteWindowUpdate(int32_t id, size_t bytes);
  void WriteReset(int32_t id, uint32_t error_code);
  void WriteGoaway(int32_t last_stream, uint32_t error_code, std::string_view text);
  void WriteSettings();
  // For answers the client can ask for at hardly any cost of its own: they must not pile up while
  // it takes nothing.
  void CountAnswer();
  void BoundOutput();
  void WriteHeaderBlock(int32_t id, uint8_t flags, std::string_view block);
  void WriteResponseHeaders(GrpcStream* stream);
  // Takes so many bytes off the send windows. Fills the frame's `header`, and returns its end.
  char* BeginData(GrpcStream* stream, size_t bytes, char* header);
  // All of a message of so many bytes that comes before its content. Returns Out().
  OutputBuffer& WriteMessageHead(GrpcStream* stream, size_t bytes);
  // The whole reply is one header block.
  void WriteTrailersOnly(int32_t id, bool input_ended, std::string_view http_status,
                         const absl::Status& status, bool name_encodings);
  // The client waits for a word before it sends the body.
  void WriteContinue(GrpcStream* stream);
  void WritePageEnd(GrpcStream* stream);
  // Closes all streams that are sent to another member. gRPC's C library repeats only those that
  // lie beyond a GOAWAY.
  void RefuseWithGoaway();
  // The end of the reply; the stream is closed afterwards.
  void WriteTrailers(GrpcStream* stream);
  // Takes from the stream's queue what may leave now.
  void WriteQueued(GrpcStream* stream);
  // Moves all streams of `stalled` to those that can send.
  void Awaken(StreamList* stalled);

  const Http2Options* const options_;
  SessionHost* const host_;
  OutputPool* const outputs_;
  const Http1Options* const http_;
  base::ClientMemory* const memory_;  // what is counted below, of all clients
  ConnectionMemory* const open_memory_;
  const uint32_t stream_window_bytes_;

  // Input.
  FrameReader reader_;
  HeaderDecoder decoder_;
  size_t preface_seen_ = 0;
  bool settings_seen_ = false;
  int32_t last_stream_ = 0;   // highest id the client has used
  ClosedStreams closed_;
  int32_t last_closed_taken_ = 0;  // the highest closed stream that was not refused
  int32_t block_stream_ = 0;  // of the header block being received in pieces; 0: none
  bool block_ends_stream_ = false;
  int block_pieces_ = 0;
  std::string block_;
  base::MemoryAccount arriving_head_{open_memory_};  // block_, and a frame in pieces
  base::MemoryAccount tables_{open_memory_};
  base::MemoryAccount blocked_output_{&memory_->unread_text, owner()};
  base::MemoryAccount in_reserve_{&memory_->in_reserve, owner()};
  int64_t receive_window_ = kConnectionWindowBytes;
  InputThrottle* const throttle_;
  size_t unfed_requests_ = 0;  // wait for their window
  size_t fed_requests_ = 0;    // have got it, and are not whole
  std::string kept_input_;  // received, and left for a later turn
  base::MemoryAccount kept_input_bytes_{&memory_->arriving, owner()};
  Timer input_timer_;       // that turn
  size_t owed_window_ = 0;            // dealt with and not yet given back
  size_t withheld_window_bytes_ = 0;  // not given back while too much is held
  // Keepalives need window too, so a connection with leases gets it back after a while.
  Timer window_timer_{[this] { GiveBackConnection(std::exchange(withheld_window_bytes_, 0)); }};
  bool has_leases_ = false;

  // Output.
  HeaderEncoder encoder_;
  std::string header_block_;                // scratch
  bool flush_wanted_ = false;  // since the last Produce
  bool pushing_ = false;       // what is written now is a push
  std::unique_ptr<OutputBuffer> pending_;   // written between two calls of Produce
  OutputBuffer* producing_ = nullptr;       // set within Produce
  int unsent_answers_ = 0;
  int64_t send_window_ = kWindowBytesDefault;
  int64_t initial_window_ = kWindowBytesDefault;  // of the client's streams
  size_t frame_bytes_max_ = 16384;
  bool output_blocked_ = false;
  size_t refusals_ = 0;  // for lack of room, since the socket last took all

  // Requests. A stream with something to send is in one of the lists.
  absl::flat_hash_map<int32_t, GrpcStream*> streams_;
  GrpcStream* newest_ = nullptr;  // of the last request, while open: its body comes next
  size_t unary_open_ = 0;
  size_t reserve_streams_ = 0;
  int finite_open_ = 0;
  StreamList short_replies_;       // sent to their end, first
  StreamList sharing_;             // streams and long replies take turns frame by frame
  StreamList connection_stalled_;  // the connection's window is used up
  StreamList stream_stalled_;      // their own is
  std::vector<std::shared_ptr<GrpcStream>> shrunk_;
  size_t held_bytes_ = 0;             // requests and short replies
  base::MemoryAccount held_requests_{&memory_->unanswered, owner()};  // the former alone
  base::MemoryAccount replies_{nullptr, owner()};  // of any length; SendQueue counts them for all
  int64_t open_heads_bytes_ = 0;
  base::MemoryAccount assembling_{&memory_->arriving, owner()};
  base::MemoryAccount stream_queues_{&memory_->streamed, owner()};

  // The connection.
  bool failed_ = false;       // close at once
  bool closing_ = false;      // close after what is to be sent
  bool deaf_ = false;         // the client broke the protocol
  bool client_left_ = false;  // GOAWAY: it opens no more streams
  bool server_stops_ = false;
  DrainState drain_ = DrainState::kNo;
  Timer drain_timer_;
  Timer greeting_timer_{[this] { OnGreetingTimer(); }};
  int greeting_checks_ = 0;
  // Its other owners are the cancelled requests that still exist. They may outlive the session.
  const std::shared_ptr<void> cancel_token_ = std::make_shared<char>();
  double resets_left_ = kStreamResetBurst;
  absl::Duration resets_counted_at_;

  // Client pings (SRV-024) and ours.
  int ping_strikes_ = 0;
  bool sent_since_ping_ = true;
  absl::Duration last_ping_;
  absl::Duration last_input_;
  absl::Duration pinged_at_ = -absl::InfiniteDuration();  // for keepalive, not yet answered
  Timer keepalive_timer_;
  absl::Duration last_reply_bytes_;  // when any were sent
  Timer replies_timer_;
};

}  // namespace etcdd::net
