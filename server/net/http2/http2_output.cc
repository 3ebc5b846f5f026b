// Frames to the client.

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <utility>

#include "server/base/retry_elsewhere.h"
#include "server/net/http2/grpc_codec.h"
#include "server/net/http2/http2_session.h"

namespace etcdd::net {
namespace {

// The largest frame any client takes (RFC 9113 section 6.5.2).
constexpr size_t kSafeFrameBytes = 16384;

}  // namespace

OutputBuffer& Http2Session::Out() {
  if (producing_ != nullptr) return *producing_;
  if (pending_ == nullptr) pending_ = outputs_->Take();
  WantOutput();
  return *pending_;
}

void Http2Session::WantOutput() {
  if (flush_wanted_) return;
  flush_wanted_ = !pushing_;
  if (pushing_) {
    host_->WantPush();
  } else {
    host_->WantFlush();
  }
}

void Http2Session::Produce(OutputBuffer* out) {
  flush_wanted_ = false;
  if (failed_ || withholds_greeting()) return;
  FinishDrain();
  unsent_answers_ = 0;
  // The refusals of a crowd make many long buffers at once, which the pool would keep for good.
  if (pending_ != nullptr && memory_->has_warned && pending_->size() > kOutputCopiedBytesMax) {
    out->AppendAll(std::exchange(pending_, nullptr).get());
  }
  if (pending_ != nullptr) outputs_->Empty(std::move(pending_), out);
  producing_ = out;
  const bool all = host_->is_turn_of_pushes();
  while (!failed_ && out->size() < kWriteBytesMax) {
    GrpcStream* next = short_replies_.front();
    if (next == nullptr && all) next = sharing_.front();
    if (next == nullptr) break;
    WriteQueued(next);
  }
  if (!all && !sharing_.empty()) host_->WantPush();
  producing_ = nullptr;
  TellShrunk();
}

void Http2Session::TellShrunk() {
  if (shrunk_.empty()) return;
  std::vector<std::shared_ptr<GrpcStream>> streams;
  streams.swap(shrunk_);
  for (const auto& stream : streams) stream->OnQueueShrunk();
}

void Http2Session::WriteFrame(uint8_t type, uint8_t flags, int32_t id, std::string_view payload) {
  char header[kFrameHeaderBytes];
  WriteFrameHeader({static_cast<uint32_t>(payload.size()), type, flags, id}, header);
  OutputBuffer& out = Out();
  out.Append({header, sizeof header});
  out.Append(payload);
}

void Http2Session::WriteWindowUpdate(int32_t id, size_t bytes) {
  char payload[4];
  WriteBigEndian32(static_cast<uint32_t>(bytes), payload);
  WriteFrame(NGHTTP2_WINDOW_UPDATE, NGHTTP2_FLAG_NONE, id, {payload, sizeof payload});
}

void Http2Session::WriteReset(int32_t id, uint32_t error_code) {
  char payload[4];
  WriteBigEndian32(error_code, payload);
  WriteFrame(NGHTTP2_RST_STREAM, NGHTTP2_FLAG_NONE, id, {payload, sizeof payload});
  BoundOutput();
}

void Http2Session::WriteGoaway(int32_t last_stream, uint32_t error_code, std::string_view text) {
  char fixed[8];
  WriteBigEndian32(error_code, WriteBigEndian32(static_cast<uint32_t>(last_stream), fixed));
  std::string payload(fixed, sizeof fixed);
  payload.append(text);
  WriteFrame(NGHTTP2_GOAWAY, NGHTTP2_FLAG_NONE, 0, payload);
}

void Http2Session::WriteSettings() {
  const std::pair<uint16_t, uint32_t> settings[] = {
      {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS,
       std::min(options_->streams_max, kStreamsPerConnectionMax)},
      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, stream_window_bytes_},
      {NGHTTP2_SETTINGS_MAX_FRAME_SIZE, kFrameBytesMax},
      {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, kHeaderListBytesMax},
      // Streams take turns; the dependency tree of RFC 7540 is deprecated and slow.
      {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
  };
  std::string payload;
  for (const auto& [id, value] : settings) {
    char setting[6] = {static_cast<char>(id >> 8), static_cast<char>(id)};
    WriteBigEndian32(value, setting + 2);
    payload.append(setting, sizeof setting);
  }
  WriteFrame(NGHTTP2_SETTINGS, NGHTTP2_FLAG_NONE, 0, payload);
}

void Http2Session::CountAnswer() {
  if (++unsent_answers_ > kUnsentAnswersMax) Fail();
}

void Http2Session::BoundOutput() {
  if (Out().size() > kUnsentOutputBytesMax) Fail();
}

void Http2Session::WriteHeaderBlock(int32_t id, uint8_t flags, std::string_view block) {
  uint8_t type = NGHTTP2_HEADERS;
  for (; block.size() > kSafeFrameBytes; block.remove_prefix(kSafeFrameBytes)) {
    WriteFrame(type, flags, id, block.substr(0, kSafeFrameBytes));
    type = NGHTTP2_CONTINUATION;
    flags = NGHTTP2_FLAG_NONE;
  }
  WriteFrame(type, flags | NGHTTP2_FLAG_END_HEADERS, id, block);
  sent_since_ping_ = true;
}

void Http2Session::WriteResponseHeaders(GrpcStream* stream) {
  if (std::exchange(stream->wire().headers_sent, true)) return;
  header_block_.clear();
  encoder_.AppendResponse(&header_block_);
  WriteHeaderBlock(stream->id(), NGHTTP2_FLAG_NONE, header_block_);
}

char* Http2Session::BeginData(GrpcStream* stream, size_t bytes, char* header) {
  send_window_ -= static_cast<int64_t>(bytes);
  last_reply_bytes_ = loop().now();
  stream->wire().granted_bytes -= static_cast<int64_t>(bytes);
  sent_since_ping_ = true;
  return WriteFrameHeader(
      {static_cast<uint32_t>(bytes), NGHTTP2_DATA, NGHTTP2_FLAG_NONE, stream->id()}, header);
}

void Http2Session::WriteTrailersOnly(int32_t id, bool input_ended, std::string_view http_status,
                                     const absl::Status& status, bool name_encodings) {
  header_block_.clear();
  encoder_.AppendTrailersOnly(http_status, status, name_encodings, &header_block_);
  WriteHeaderBlock(id, NGHTTP2_FLAG_END_STREAM, header_block_);
  // The answer is complete although the client may still be sending: it may stop (RFC 9113 8.1).
  if (!input_ended) WriteReset(id, NGHTTP2_NO_ERROR);
  BoundOutput();
}

void Http2Session::WritePageHead(GrpcStream* stream, std::string_view status,
                                 const HeaderFields& fields) {
  stream->wire().headers_sent = true;
  header_block_.clear();
  encoder_.AppendPage(status, fields, &header_block_);
  WriteHeaderBlock(stream->id(), NGHTTP2_FLAG_NONE, header_block_);
}

void Http2Session::MakeEndless(GrpcStream* stream) {
  --unary_open_;
  stream->set_endless();
  host_->WantFlush();
}

// A page that was given up has no good end, which the client must see.
void Http2Session::WritePageEnd(GrpcStream* stream) {
  if (!stream->status().ok()) {
    WriteReset(stream->id(), NGHTTP2_CANCEL);
  } else {
    WriteFrame(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, stream->id(), {});
    if (!stream->input_ended()) WriteReset(stream->id(), NGHTTP2_NO_ERROR);
  }
  CloseStream(stream);
}

void Http2Session::RefuseWithGoaway() {
  const std::vector<std::shared_ptr<GrpcStream>> open = OpenStreams();
  // The client may repeat every request above this one (RFC 9113 section 6.8).
  int32_t last_taken = last_closed_taken_;
  for (const auto& stream : open) {
    if (!stream->refused()) last_taken = std::max(last_taken, stream->id());
  }
  drain_ = DrainState::kFinal;
  WriteGoaway(last_taken, NGHTTP2_NO_ERROR, {});
  for (const auto& stream : open) {
    if (!streams_.contains(stream->id()) || !stream->refused()) continue;
    WriteReset(stream->id(), NGHTTP2_REFUSED_STREAM);
    CloseStream(stream.get());
  }
}

void Http2Session::WriteTrailers(GrpcStream* stream) {
  if (stream->page()) return WritePageEnd(stream);
  const bool is_go = !stream->status().ok() && stream->head().Find(base::kClientVersionKey);
  // GOAWAY comes first, so that the client's retry cannot take this connection.
  if (base::IsRetryElsewhere(stream->status()) &&
      connections() != rpc::Dispatcher::Connections::kServe) {
    if (!is_go && stream->refused()) return RefuseWithGoaway();
    SendGoawayNotice();
  }
  // Older Go clients may take a second REFUSED_STREAM for the end of their watch.
  if (stream->refused() && !(is_go && base::IsRepeatedByGoClient(stream->head().path()))) {
    WriteReset(stream->id(), NGHTTP2_REFUSED_STREAM);
  } else if (!stream->wire().headers_sent) {
    WriteTrailersOnly(stream->id(), stream->input_ended(), "200", stream->status(),
                      stream->unknown_encoding());
  } else {
    header_block_.clear();
    encoder_.AppendTrailers(stream->status(), &header_block_);
    WriteHeaderBlock(stream->id(), NGHTTP2_FLAG_END_STREAM, header_block_);
    if (!stream->input_ended()) WriteReset(stream->id(), NGHTTP2_NO_ERROR);
  }
  CloseStream(stream);
}

bool Http2Session::MayWriteNow(GrpcStream* stream, size_t message_bytes) const {
  const size_t bytes = kMessagePrefixBytes + message_bytes;
  if (bytes > kSafeFrameBytes || output_blocked_ || failed_) return false;
  if (stream->wire().list != nullptr || stream->queued() > 0) return false;
  const OutputBuffer* const out = producing_ != nullptr ? producing_ : pending_.get();
  return static_cast<int64_t>(bytes) <= std::min(send_window_, StreamWindow(stream)) &&
         (out == nullptr || out->size() < kWriteBytesMax);
}

OutputBuffer& Http2Session::WriteMessageHead(GrpcStream* stream, size_t bytes) {
  WriteResponseHeaders(stream);
  char head[kFrameHeaderBytes + kMessagePrefixBytes];
  WriteMessagePrefix(bytes, BeginData(stream, kMessagePrefixBytes + bytes, head));
  OutputBuffer& out = Out();
  out.Append({head, sizeof head});
  return out;
}

void Http2Session::WriteMessage(GrpcStream* stream, std::string_view head,
                                const base::Bytes& tail) {
  OutputBuffer& out = WriteMessageHead(stream, head.size() + tail.size());
  out.Append(head);
  if (tail.size() < kSharedPieceBytesMin) {
    out.Append(tail.view());
  } else {
    out.AppendShared(tail.view(), {tail, nullptr});
  }
}

void Http2Session::WriteMessage(GrpcStream* stream, const base::Reply& message) {
  OutputBuffer& out = WriteMessageHead(stream, message.size());
  if (message.records().empty()) {
    out.Append(message.text());
  } else {
    message.ForEachPiece([&out](std::string_view piece, const base::Bytes& owner) {
      if (owner.empty()) return out.Append(piece);
      out.AppendShared(piece, {owner, nullptr});
    });
  }
}

void Http2Session::WriteReply(GrpcStream* stream, const base::Reply& message) {
  WriteMessage(stream, message);
  WriteTrailers(stream);
}

void Http2Session::WantSend(GrpcStream* stream) {
  WantOutput();
  if (stream->wire().list != nullptr) return;
  // A long answer must not hold up a short one.
  const bool is_short = stream->unary() && stream->queued() <= kFrameBytesMax;
  (is_short ? short_replies_ : sharing_).PushBack(stream);
}

void Http2Session::Awaken(StreamList* stalled) {
  while (GrpcStream* const stream = stalled->front()) {
    stalled->Remove(stream);
    WantSend(stream);
  }
}

void Http2Session::WriteQueued(GrpcStream* stream) {
  StreamList* const list = stream->wire().list;
  list->Remove(stream);
  if (stream->queued() > 0) WriteResponseHeaders(stream);
  while (stream->queued() > 0) {
    const int64_t window = std::min(send_window_, StreamWindow(stream));
    if (window <= 0) {
      (send_window_ <= 0 ? connection_stalled_ : stream_stalled_).PushBack(stream);
      return;
    }
    const size_t bytes =
        std::min({stream->queued(), static_cast<size_t>(window), frame_bytes_max_});
    char header[kFrameHeaderBytes];
    Out().Append({header, BeginData(stream, bytes, header)});
    stream->Take(bytes, producing_);
    if (stream->queued() > 0 &&
        (list == &sharing_ || producing_->size() >= kWriteBytesMax)) {
      list->PushBack(stream);
      return;
    }
  }
  if (stream->finish_set()) WriteTrailers(stream);
}

}  // namespace etcdd::net
