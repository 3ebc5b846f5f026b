// Frames of the client. What RFC 9113 calls an error of the connection ends it, an error of a
// stream resets that stream; frames for streams that were answered are dropped, since the client
// may not know yet. OnIdleStream has the one exception.

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <utility>

#include "server/net/http2/http2_session.h"
#include "server/net/time_slice.h"

namespace etcdd::net {
namespace {

constexpr std::string_view kPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
constexpr size_t kSettingBytes = 6;
constexpr size_t kPingBytes = 8;
constexpr uint32_t kFrameBytesLeast = 16384;
constexpr uint32_t kFrameBytesLargest = (1u << 24) - 1;

}  // namespace

void Http2Session::Receive(std::string_view bytes) {
  if (failed_) return;
  last_input_ = loop().now();
  host_->WantFlush();
  if (!kept_input_.empty()) {
    kept_input_.append(bytes);
  } else if (TakePreface(&bytes)) {
    ReadFrames(bytes);
  }
  CountBuffers();
}

void Http2Session::ReadFrames(std::string_view bytes) {
  const TimeSlice slice(loop().clock(), kReceiveTimeMax);
  FrameHeader frame;
  std::string_view payload;
  for (int frames = 1; !failed_ && !deaf_; ++frames) {
    switch (reader_.Next(&bytes, &frame, &payload)) {
      case FrameReader::Outcome::kNeedMore: return;
      case FrameReader::Outcome::kTooLong: EndConnection(NGHTTP2_FRAME_SIZE_ERROR); return;
      case FrameReader::Outcome::kFrame: OnFrame(frame, payload); break;
    }
    if (bytes.empty() || frames % kFramesPerLook != 0) continue;
    if (!IsHeldBack() && !slice.IsOver()) continue;
    kept_input_.assign(bytes);
    return ResumeInput();
  }
}

void Http2Session::ReadKeptInput() {
  if (failed_ || IsHeldBack()) return;
  const std::string input = std::exchange(kept_input_, std::string());
  host_->WantFlush();
  ReadFrames(input);
  CountBuffers();
  if (kept_input_.empty()) host_->WantInput();
}

// False while it is incomplete, or wrong.
bool Http2Session::TakePreface(std::string_view* bytes) {
  if (preface_seen_ == kPreface.size()) return true;
  const size_t count = std::min(bytes->size(), kPreface.size() - preface_seen_);
  if (bytes->substr(0, count) != kPreface.substr(preface_seen_, count)) {
    Fail();  // whoever that is does not speak HTTP/2
    return false;
  }
  preface_seen_ += count;
  bytes->remove_prefix(count);
  return preface_seen_ == kPreface.size();
}

void Http2Session::OnFrame(const FrameHeader& frame, std::string_view payload) {
  const bool expected = settings_seen_ || (frame.type == NGHTTP2_SETTINGS &&
                                           !frame.Has(NGHTTP2_FLAG_ACK));
  // Nothing may come between the pieces of a header block.
  const bool in_order = block_stream_ == 0 || (frame.type == NGHTTP2_CONTINUATION &&
                                               frame.stream == block_stream_);
  if (!expected || !in_order) return EndConnection(NGHTTP2_PROTOCOL_ERROR);
  switch (frame.type) {
    case NGHTTP2_DATA: return OnData(frame, payload);
    case NGHTTP2_HEADERS: return OnHeaders(frame, payload);
    case NGHTTP2_PRIORITY: return OnPriority(frame, payload);
    case NGHTTP2_RST_STREAM: return OnReset(frame);
    case NGHTTP2_SETTINGS: return OnSettings(frame, payload);
    case NGHTTP2_PUSH_PROMISE: return EndConnection(NGHTTP2_PROTOCOL_ERROR);
    case NGHTTP2_PING: return OnPing(frame, payload);
    case NGHTTP2_GOAWAY: return OnGoaway(frame);
    case NGHTTP2_WINDOW_UPDATE: return OnWindowUpdate(frame, payload);
    case NGHTTP2_CONTINUATION: return OnContinuation(frame, payload);
    default: return;  // unknown ones are to be ignored
  }
}

void Http2Session::OnData(const FrameHeader& frame, std::string_view payload) {
  const auto content = FrameContent(frame, payload);
  if (IsIdle(frame.stream) || !content.has_value()) return EndConnection(NGHTTP2_PROTOCOL_ERROR);
  receive_window_ -= frame.length;
  if (receive_window_ < 0) return EndConnection(NGHTTP2_FLOW_CONTROL_ERROR);
  ConsumeConnection(frame.length);
  GrpcStream* const stream = Find(frame.stream);
  if (stream == nullptr) {
    const ClosedStreams::State state = closed_.Ask(frame.stream);
    const bool on_its_way =
        state == ClosedStreams::State::kEndedHere || state == ClosedStreams::State::kForgotten;
    // The connection stays, as in etcd: the client's other calls did nothing wrong.
    if (!on_its_way && AllowReset()) WriteReset(frame.stream, NGHTTP2_STREAM_CLOSED);
    return;
  }
  if (stream->input_ended()) return ResetStream(stream, NGHTTP2_STREAM_CLOSED);
  const bool ends = frame.Has(NGHTTP2_FLAG_END_STREAM);
  if (int64_t& left = stream->wire().body_left; left >= 0) {
    left -= static_cast<int64_t>(content->size());
    if (left < 0 || (ends && left > 0)) return ResetStream(stream, NGHTTP2_PROTOCOL_ERROR);
  }
  stream->wire().receive_window -= frame.length;
  if (stream->wire().receive_window < 0) return ResetStream(stream, NGHTTP2_FLOW_CONTROL_ERROR);
  if (content->size() < frame.length) ConsumeStream(stream, frame.length - content->size());
  if (!content->empty()) stream->OnData(*content);
  if (!ends) stream->OnInputGoesOn();
  if (assembling_.bytes() > kAssemblingBytesMax) {
    stream->Abort(absl::ResourceExhaustedError("too many unfinished requests on this connection"));
  } else if (memory_->HasTooManyUnfinished(owner()) && stream->has_unfinished_input()) {
    stream->Abort(base::TooManyUnfinishedError());
    stream->DropInput();
  }
  if (ends) stream->OnEndOfInput();
}

void Http2Session::ConsumeStream(GrpcStream* stream, size_t bytes) {
  StreamWire& wire = stream->wire();
  wire.owed_window += static_cast<uint32_t>(bytes);
  if (wire.owed_window < stream_window_bytes_ / 2 || stream->input_ended()) return;
  WriteWindowUpdate(stream->id(), wire.owed_window);
  wire.receive_window += std::exchange(wire.owed_window, 0);
}

void Http2Session::Feed(GrpcStream* stream, size_t missing) {
  if (missing == 0) return StopFeeding(stream);
  std::unique_ptr<InputThrottle::LongRequest>& feed = stream->wire().feed;
  if (feed != nullptr) return feed->SetMissing(missing);
  if (GrantedWindow(stream) >= static_cast<int64_t>(missing)) return;
  ++unfed_requests_;
  feed = std::make_unique<InputThrottle::LongRequest>(
      throttle_, owner(), missing, [this, stream](size_t left) { OnFed(stream, left); });
}

void Http2Session::OnFed(GrpcStream* stream, size_t missing) {
  --unfed_requests_;
  ++fed_requests_;
  if (failed_) return;
  StreamWire& wire = stream->wire();
  if (!std::exchange(wire.was_fed, true)) ++owner()->long_requests;
  // Behind the message as much stays open as before it, for what the client adds by mistake.
  const int64_t bytes = std::min<int64_t>(
      static_cast<int64_t>(missing) + stream_window_bytes_ - GrantedWindow(stream),
      INT32_MAX - wire.receive_window);
  WriteWindowUpdate(stream->id(), static_cast<size_t>(bytes));
  wire.receive_window += bytes;
  host_->WantInput();
}

void Http2Session::StopFeeding(GrpcStream* stream) {
  const auto feed = std::move(stream->wire().feed);
  if (feed != nullptr) --(feed->fed() ? fed_requests_ : unfed_requests_);
}

void Http2Session::ConsumeConnection(size_t bytes) {
  if (held_bytes_ > kHeldBytesHigh || withheld_window_bytes_ > 0) {
    withheld_window_bytes_ += bytes;
    if (has_leases_ && !window_timer_.scheduled()) {
      window_timer_.Schedule(&loop().timers(), loop().now() + kKeepAliveDelayMax);
    }
  } else {
    GiveBackConnection(bytes);
  }
}

void Http2Session::GiveBackConnection(size_t bytes) {
  owed_window_ += bytes;
  if (owed_window_ < kConnectionWindowBytes / 2) return;
  WriteWindowUpdate(0, owed_window_);
  receive_window_ += static_cast<int64_t>(std::exchange(owed_window_, 0));
}

void Http2Session::OnHeaders(const FrameHeader& frame, std::string_view payload) {
  const auto content = FrameContent(frame, payload);
  if (frame.stream % 2 == 0 || !content.has_value()) return EndConnection(NGHTTP2_PROTOCOL_ERROR);
  const bool end_stream = frame.Has(NGHTTP2_FLAG_END_STREAM);
  if (frame.Has(NGHTTP2_FLAG_END_HEADERS)) {
    return OnHeaderBlock(frame.stream, end_stream, *content);
  }
  block_stream_ = frame.stream;
  block_ends_stream_ = end_stream;
  block_pieces_ = 0;
  block_.assign(*content);
}

void Http2Session::OnContinuation(const FrameHeader& frame, std::string_view payload) {
  if (block_stream_ == 0) return EndConnection(NGHTTP2_PROTOCOL_ERROR);
  if (block_.size() + payload.size() > kHeaderBlockBytesMax ||
      ++block_pieces_ > kHeaderBlockPiecesMax) {
    return EndConnection(NGHTTP2_ENHANCE_YOUR_CALM);
  }
  block_.append(payload);
  if (!frame.Has(NGHTTP2_FLAG_END_HEADERS)) return;
  const std::string block = std::exchange(block_, std::string());
  OnHeaderBlock(std::exchange(block_stream_, 0), block_ends_stream_, block);
}

void Http2Session::OnHeaderBlock(int32_t id, bool end_stream, std::string_view block) {
  // Decoded in any case: the table must follow the client's.
  std::shared_ptr<const RequestHead> head = decoder_.Decode(block);
  if (head == nullptr) return EndConnection(NGHTTP2_COMPRESSION_ERROR);
  if (id <= last_stream_) return OnTrailers(id, end_stream, *head);
  last_stream_ = id;
  OnRequest(id, end_stream, std::move(head));
}

// Request trailers carry nothing gRPC knows.
void Http2Session::OnTrailers(int32_t id, bool end_stream, const RequestHead& trailers) {
  GrpcStream* const stream = Find(id);
  if (stream == nullptr) {
    const ClosedStreams::State state = closed_.Ask(id);
    if (state == ClosedStreams::State::kEndedByClient) EndConnection(NGHTTP2_STREAM_CLOSED);
    if (state == ClosedStreams::State::kNeverOpened) EndConnection(NGHTTP2_PROTOCOL_ERROR);
    return;
  }
  if (stream->input_ended()) return ResetStream(stream, NGHTTP2_STREAM_CLOSED);
  if (!end_stream || trailers.IsMalformedTrailer() || stream->wire().body_left > 0) {
    return ResetStream(stream, NGHTTP2_PROTOCOL_ERROR);
  }
  stream->OnEndOfInput();
}

// Deprecated, and never obeyed.
void Http2Session::OnPriority(const FrameHeader& frame, std::string_view payload) {
  if (frame.stream == 0) return EndConnection(NGHTTP2_PROTOCOL_ERROR);
  if (frame.length != 5) return EndConnection(NGHTTP2_FRAME_SIZE_ERROR);
  if (DependsOnItself(frame, payload)) EndConnection(NGHTTP2_PROTOCOL_ERROR);
}

void Http2Session::OnReset(const FrameHeader& frame) {
  if (frame.length != 4) return EndConnection(NGHTTP2_FRAME_SIZE_ERROR);
  if (GrpcStream* const stream = Find(frame.stream)) {
    stream->wire().cancel_token = cancel_token_;
    CloseStream(stream, /*by_client=*/true);
  } else if (IsIdle(frame.stream) && AllowReset()) {
    OnIdleStream(frame.stream);
  }
}

// When a call is cancelled at once, gRPC's C core (Python, C++, Ruby, PHP) resets a stream whose
// headers it has not sent (grpc/grpc#19655). etcd ignores that, and so do we. Lower streams stay
// idle: their headers may follow, even those of the connection's first call.
void Http2Session::OnIdleStream(int32_t id) {
  if (id % 2 == 0) EndConnection(NGHTTP2_PROTOCOL_ERROR);
}

void Http2Session::OnSettings(const FrameHeader& frame, std::string_view payload) {
  if (frame.stream != 0) return EndConnection(NGHTTP2_PROTOCOL_ERROR);
  const bool ack = frame.Has(NGHTTP2_FLAG_ACK);
  if (payload.size() % kSettingBytes != 0 || (ack && !payload.empty())) {
    return EndConnection(NGHTTP2_FRAME_SIZE_ERROR);
  }
  if (ack) return;
  settings_seen_ = true;
  for (; !payload.empty(); payload.remove_prefix(kSettingBytes)) {
    const uint32_t id = static_cast<uint32_t>(static_cast<uint8_t>(payload[0])) << 8 |
                        static_cast<uint8_t>(payload[1]);
    const uint32_t error = ApplySetting(id, ReadBigEndian32(payload.data() + 2));
    if (error != NGHTTP2_NO_ERROR) return EndConnection(error);
  }
  WriteFrame(NGHTTP2_SETTINGS, NGHTTP2_FLAG_ACK, 0, {});
  CountAnswer();
}

uint32_t Http2Session::ApplySetting(uint32_t id, uint32_t value) {
  switch (id) {
    case NGHTTP2_SETTINGS_HEADER_TABLE_SIZE:
      encoder_.SetTableBytesMax(value);
      return NGHTTP2_NO_ERROR;
    case NGHTTP2_SETTINGS_ENABLE_PUSH: return value > 1 ? NGHTTP2_PROTOCOL_ERROR : NGHTTP2_NO_ERROR;
    case NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE:
      if (value > INT32_MAX) return NGHTTP2_FLOW_CONTROL_ERROR;
      if (value > initial_window_) Awaken(&stream_stalled_);
      initial_window_ = value;
      return NGHTTP2_NO_ERROR;
    case NGHTTP2_SETTINGS_MAX_FRAME_SIZE:
      if (value < kFrameBytesLeast || value > kFrameBytesLargest) return NGHTTP2_PROTOCOL_ERROR;
      frame_bytes_max_ = std::min(value, kFrameBytesMax);
      return NGHTTP2_NO_ERROR;
    default: return NGHTTP2_NO_ERROR;
  }
}

void Http2Session::OnPing(const FrameHeader& frame, std::string_view payload) {
  if (frame.stream != 0) return EndConnection(NGHTTP2_PROTOCOL_ERROR);
  if (payload.size() != kPingBytes) return EndConnection(NGHTTP2_FRAME_SIZE_ERROR);
  if (frame.Has(NGHTTP2_FLAG_ACK)) {
    if (payload == kDrainPing) SendFinalGoaway();
    return;
  }
  WriteFrame(NGHTTP2_PING, NGHTTP2_FLAG_ACK, 0, payload);
  CountAnswer();
  // As etcd: where one port with TLS serves pages as well, its server is not gRPC's and minds none.
  if (http_ == nullptr || !peer()->tls) CheckPingInterval();
}

// The rule of gRPC servers: a ping is fine after we sent headers or data; otherwise it must keep
// the interval, which is long while the client has no stream.
void Http2Session::CheckPingInterval() {
  const absl::Duration now = loop().now();
  if (std::exchange(sent_since_ping_, false)) {
    ping_strikes_ = 0;
    last_ping_ = now;
    return;
  }
  const absl::Duration interval =
      streams_.empty() ? kPingWithoutStreamsMin : options_->ping_interval_min;
  if (now - last_ping_ < interval) ++ping_strikes_;
  last_ping_ = now;
  if (ping_strikes_ <= kPingStrikesMax || closing_) return;
  closing_ = true;
  WriteGoaway(last_stream_, NGHTTP2_ENHANCE_YOUR_CALM, "too_many_pings");
}

void Http2Session::OnGoaway(const FrameHeader& frame) {
  if (frame.stream != 0) return EndConnection(NGHTTP2_PROTOCOL_ERROR);
  if (frame.length < 8) return EndConnection(NGHTTP2_FRAME_SIZE_ERROR);
  client_left_ = true;
}

void Http2Session::OnWindowUpdate(const FrameHeader& frame, std::string_view payload) {
  if (payload.size() != 4) return EndConnection(NGHTTP2_FRAME_SIZE_ERROR);
  const int64_t bytes = ReadBigEndian32(payload.data()) & 0x7fffffff;
  if (frame.stream == 0) {
    if (bytes == 0) return EndConnection(NGHTTP2_PROTOCOL_ERROR);
    send_window_ += bytes;
    if (send_window_ > INT32_MAX) return EndConnection(NGHTTP2_FLOW_CONTROL_ERROR);
    return Awaken(&connection_stalled_);
  }
  if (IsIdle(frame.stream)) return OnIdleStream(frame.stream);
  GrpcStream* const stream = Find(frame.stream);
  if (stream == nullptr) return;
  if (bytes == 0) return ResetStream(stream, NGHTTP2_PROTOCOL_ERROR);
  stream->wire().granted_bytes += bytes;
  if (StreamWindow(stream) > INT32_MAX) return ResetStream(stream, NGHTTP2_FLOW_CONTROL_ERROR);
  if (stream->wire().list != &stream_stalled_) return;
  stream_stalled_.Remove(stream);
  WantSend(stream);
}

}  // namespace etcdd::net
