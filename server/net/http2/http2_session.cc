#include "server/net/http2/http2_session.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <utility>

#include "server/base/api_error.h"
#include "server/base/log.h"
#include "server/net/http2/grpc_codec.h"
#include "server/net/http2/http_stream.h"
#include "server/net/http2/unary_call.h"

namespace etcdd::net {
namespace {

constexpr int kGreetingChecks = 4;  // within rpc::kConnectionDelay

}  // namespace

Http2Session::Http2Session(const Http2Options* options, SessionHost* host, OutputPool* outputs,
                           InputThrottle* throttle, const Http1Options* http)
    : options_(options),
      host_(host),
      outputs_(outputs),
      http_(http),
      memory_(&host->client_memory()),
      open_memory_(&host->open_memory()),
      stream_window_bytes_(static_cast<uint32_t>(std::clamp<int64_t>(
          memory_->requests_bytes_max / 1024, kStreamWindowBytesMin, kStreamWindowBytes))),
      throttle_(throttle),
      input_timer_([this] { ReadKeptInput(); }),
      drain_timer_([this] { SendFinalGoaway(); }),
      resets_counted_at_(host->loop().now()),
      last_ping_(-absl::InfiniteDuration()),
      last_input_(host->loop().now()),
      keepalive_timer_([this] { OnKeepaliveTimer(); }),
      replies_timer_([this] { OnRepliesTimer(); }) {
  OnGreetingTimer();
  WriteSettings();
  WriteWindowUpdate(0, kConnectionWindowBytes - kWindowBytesDefault);
  if (options_->keepalive_interval > absl::ZeroDuration() &&
      options_->keepalive_timeout > absl::ZeroDuration()) {
    keepalive_timer_.Schedule(&loop().timers(), last_input_ + options_->keepalive_interval);
  }
}

Http2Session::~Http2Session() { OnConnectionLost(); }

void Http2Session::Fail() {
  failed_ = true;
  host_->WantFlush();
}

void Http2Session::EndConnection(uint32_t error_code) {
  // Not a warning: any program that reaches the port could fill the log.
  ETCDD_LOG(kDebug, "closing a connection that broke the rules of HTTP/2",
            {{"remote-addr", peer()->address}, {"error", nghttp2_http2_strerror(error_code)}});
  deaf_ = closing_ = true;
  WriteGoaway(last_stream_, error_code, {});
}

bool Http2Session::wants_input() const {
  // A client that grants no window but reads its socket must be read, or its WINDOW_UPDATE would
  // never arrive; it is held back by the window it is not given.
  return kept_input_.empty() && !IsHeldBack();
}

bool Http2Session::finished() const {
  if (failed_) return true;
  if (pending_ != nullptr || !short_replies_.empty() || !sharing_.empty()) return false;
  return closing_ || (client_left_ && streams_.empty());
}

void Http2Session::OnConnectionLost() {
  failed_ = true;
  input_timer_.Cancel();
  window_timer_.Cancel();
  greeting_timer_.Cancel();
  drain_timer_.Cancel();
  keepalive_timer_.Cancel();
  replies_timer_.Cancel();
  shrunk_.clear();
  for (const auto& stream : OpenStreams()) {
    // The end of one may have ended others.
    if (streams_.contains(stream->id())) CloseStream(stream.get());
  }
}

// --- Requests ------------------------------------------------------------------------------------

void Http2Session::OnRequest(int32_t id, bool end_stream,
                             std::shared_ptr<const RequestHead> head) {
  const bool too_short = end_stream && head->content_length() > 0;
  if (head->IsMalformedRequest() || too_short) {
    if (AllowReset()) WriteReset(id, NGHTTP2_PROTOCOL_ERROR);
    return closed_.Add(id, end_stream);
  }
  if (drain_ == DrainState::kFinal || cancel_token_.use_count() > kCancelledRequestsMax ||
      streams_.size() >= std::min(options_->streams_max, kStreamsPerConnectionMax)) {
    closed_.Add(id, end_stream);
    return WriteReset(id, NGHTTP2_REFUSED_STREAM);
  }
  const bool page = http_ != nullptr && (options_->dispatcher == nullptr ||
                                         !IsGrpcContentType(head->content_type()));
  if (AnswerBadHead(id, end_stream, page, *head)) return closed_.Add(id, end_stream);
  const rpc::Dispatcher::MethodKind kind =
      page ? rpc::Dispatcher::MethodKind::kUnary : options_->dispatcher->Classify(head->path());
  const bool unary = kind == rpc::Dispatcher::MethodKind::kUnary;
  if (!unary && kind != rpc::Dispatcher::MethodKind::kStream) {
    const auto path = ParseMethodPath(head->path());
    closed_.Add(id, end_stream);
    return WriteTrailersOnly(id, end_stream, "200",
                             kind == rpc::Dispatcher::MethodKind::kUnknownMethod
                                 ? UnknownMethodError(*path)
                                 : UnknownServiceError(path->service),
                             false);
  }
  const RequestKind what = page    ? RequestKind::kPage
                           : unary ? RequestKind::kCall
                                   : RequestKind::kStream;
  const size_t bytes = OpenBytes(what, *head);
  const bool has_room = open_memory_->HasRoom(bytes);
  if (!has_room && !FitsReserve(what, *head)) return RefuseRequest(id, end_stream, what);
  has_leases_ |= head->path().ends_with(page ? "/lease/keepalive" : "/LeaseKeepAlive");
  std::shared_ptr<GrpcStream> stream;
  if (page) {
    stream = std::make_shared<HttpStream>(http_);
  } else if (unary) {
    stream = std::make_shared<UnaryCall>();
  } else {
    stream = std::make_shared<StreamCall>();
  }
  stream->wire().uses_reserve = !has_room && !open_memory_->is_newcomer();
  (stream->wire().uses_reserve ? in_reserve_ : *open_memory_).Add(static_cast<int64_t>(bytes));
  stream->wire().open_bytes = static_cast<uint32_t>(bytes);
  stream->wire().in_reserve = !has_room && what != RequestKind::kCall;
  if (stream->wire().in_reserve) ++reserve_streams_;
  streams_.emplace(id, stream.get());
  newest_ = stream.get();
  if (stream->unary()) ++unary_open_;
  stream->wire().receive_window = FirstWindow();
  stream->wire().body_left = head->content_length();
  const bool waits = page && !end_stream && head->Find("expect") == "100-continue";
  stream->Open(this, id, std::move(head), stream);
  stream->OnHeadDone();
  if (waits && !stream->finish_set()) WriteContinue(stream.get());
  if (end_stream) stream->OnEndOfInput();
}

void Http2Session::WriteContinue(GrpcStream* stream) {
  header_block_.clear();
  encoder_.AppendPage("100", {}, &header_block_);
  WriteHeaderBlock(stream->id(), NGHTTP2_FLAG_NONE, header_block_);
}

bool Http2Session::AnswerBadHead(int32_t id, bool end_stream, bool page, const RequestHead& head) {
  const auto answer = [&](std::string_view http_status, const absl::Status& status) {
    WriteTrailersOnly(id, end_stream, http_status, status, false);
    return true;
  };
  if (head.list_bytes() > kHeaderListBytesMax) {
    return answer("431", absl::ResourceExhaustedError("request headers too large"));
  }
  if (open_heads_bytes_ > kOpenHeadsBytesMax) {
    return answer("200",
                  absl::ResourceExhaustedError("too many open requests on this connection"));
  }
  if (page) return false;
  if (head.method() != "POST") {
    return answer("405", absl::InternalError("gRPC requests use the method POST"));
  }
  if (!IsGrpcContentType(head.content_type())) {
    return answer("415", absl::InvalidArgumentError("invalid gRPC request content-type \"" +
                                                    std::string(head.content_type()) + "\""));
  }
  if (!head.timeout().empty() && !ParseGrpcTimeout(head.timeout()).has_value()) {
    return answer("400", absl::InternalError("malformed grpc-timeout: \"" +
                                             std::string(head.timeout()) + "\""));
  }
  if (!ParseMethodPath(head.path()).has_value()) {
    return answer("200", absl::UnimplementedError("malformed method name: \"" +
                                                  std::string(head.path()) + "\""));
  }
  return false;
}

GrpcStream* Http2Session::Find(int32_t id) const {
  if (newest_ != nullptr && newest_->id() == id) return newest_;
  const auto found = streams_.find(id);
  return found == streams_.end() ? nullptr : found->second;
}

std::vector<std::shared_ptr<GrpcStream>> Http2Session::OpenStreams() const {
  std::vector<std::shared_ptr<GrpcStream>> streams;
  streams.reserve(streams_.size());
  for (const auto& [id, stream] : streams_) streams.push_back(stream->Share());
  std::sort(streams.begin(), streams.end(),
            [](const auto& a, const auto& b) { return a->id() < b->id(); });
  return streams;
}

void Http2Session::CloseStream(GrpcStream* stream, bool by_client) {
  if (stream->unary()) --unary_open_;
  if (stream->wire().in_reserve) --reserve_streams_;
  if (stream->wire().was_fed) --owner()->long_requests;
  (stream->wire().uses_reserve ? in_reserve_ : *open_memory_)
      .Add(-int64_t{stream->wire().open_bytes});
  if (newest_ == stream) newest_ = nullptr;
  if (StreamList* const list = stream->wire().list) list->Remove(stream);
  const int32_t id = stream->id();
  closed_.Add(id, by_client || stream->input_ended());
  if (!stream->refused()) last_closed_taken_ = std::max(last_closed_taken_, id);
  streams_.erase(id);
  StopFeeding(stream);
  stream->Close();
  if (drain_ == DrainState::kFinal && !failed_) host_->WantFlush();
}

void Http2Session::ResetStream(GrpcStream* stream, uint32_t error_code) {
  if (!AllowReset()) return;
  WriteReset(stream->id(), error_code);
  CloseStream(stream);
}

bool Http2Session::AllowReset() {
  const absl::Duration now = loop().now();
  resets_left_ = std::min<double>(
      kStreamResetBurst,
      resets_left_ + absl::ToDoubleSeconds(now - resets_counted_at_) * kStreamResetPerSecond);
  resets_counted_at_ = now;
  if (resets_left_ < 1) {
    EndConnection(NGHTTP2_ENHANCE_YOUR_CALM);
    return false;
  }
  resets_left_ -= 1;
  return true;
}

void Http2Session::CountHeld(int64_t requests_change, int64_t replies_change) {
  held_requests_.Add(requests_change);
  if (replies_change != 0) replies_.Add(replies_change);
  const int64_t change = requests_change + replies_change;
  held_bytes_ = static_cast<size_t>(static_cast<int64_t>(held_bytes_) + change);
  WatchReplies();
  if (change >= 0 || held_bytes_ > kHeldBytesLow || failed_) return;
  if (withheld_window_bytes_ > 0) {
    window_timer_.Cancel();
    GiveBackConnection(std::exchange(withheld_window_bytes_, 0));
  }
  ResumeInput();
  host_->WantInput();
}

void Http2Session::CountLongReplies(int64_t change) {
  replies_.Add(change);
  WatchReplies();
}

void Http2Session::CountStreamQueue(int64_t change) {
  stream_queues_.Add(change);
  WatchReplies();
}

void Http2Session::SetOutputBlocked(bool blocked) {
  output_blocked_ = blocked;
  if (!blocked) {
    CountBlockedOutput();
    return ResumeInput();
  }
  last_reply_bytes_ = loop().now();
  WatchReplies();
}

bool Http2Session::HoldsReplies() const {
  if (output_blocked_) return true;  // the connection holds what the socket did not take
  if (finite_open_ > 0 && stream_queues_.bytes() > 0) return true;
  const int64_t held = replies_.bytes() + stream_queues_.bytes();
  return held > std::min(kAbandonedReplyBytesMin, memory_->replies_bytes_max / 512);
}

void Http2Session::WatchReplies() {
  if (replies_timer_.scheduled() || failed_ || !HoldsReplies()) return;
  last_reply_bytes_ = loop().now();
  replies_timer_.Schedule(&loop().timers(), last_reply_bytes_ + kAbandonedReplyTime);
}

size_t Http2Session::StreamQueueBytesHigh() const {
  // Thousands of streams may each have a queue.
  if (memory_->HasTooMuchUnread()) return 0;
  const bool crowded = stream_queues_.bytes() > static_cast<int64_t>(kConnectionQueueBytesHigh) ||
                       memory_->unread() > memory_->replies_bytes_max / 2;
  return crowded ? kStreamQueueBytesHighCrowded : kStreamQueueBytesHigh;
}

// --- Keepalive and the end -----------------------------------------------------------------------

rpc::Dispatcher::Connections Http2Session::connections() const {
  if (options_->dispatcher == nullptr) return rpc::Dispatcher::Connections::kServe;
  return options_->dispatcher->connections();
}

void Http2Session::OnGreetingTimer() {
  using enum rpc::Dispatcher::Connections;
  const auto wanted = last_stream_ == 0 ? connections() : kServe;
  if (wanted == kRefuse && greeting_checks_ > 0) return Fail();
  if (wanted == kServe || greeting_checks_++ == kGreetingChecks) return WantOutput();
  greeting_timer_.Schedule(&loop().timers(),
                           loop().now() + rpc::kConnectionDelay / kGreetingChecks);
}

void Http2Session::OnKeepaliveTimer() {
  const absl::Duration now = loop().now();
  // Whatever came since the ping is an answer.
  if (last_input_ < std::exchange(pinged_at_, -absl::InfiniteDuration())) return Fail();
  const absl::Duration due = last_input_ + options_->keepalive_interval;
  if (now < due) return keepalive_timer_.Schedule(&loop().timers(), due);
  pinged_at_ = now;
  WriteFrame(NGHTTP2_PING, NGHTTP2_FLAG_NONE, 0, kKeepalivePing);
  keepalive_timer_.Schedule(&loop().timers(), now + options_->keepalive_timeout);
}

void Http2Session::OnRepliesTimer() {
  if (!HoldsReplies()) return;
  const absl::Duration now = loop().now();
  const absl::Duration due = last_reply_bytes_ + kAbandonedReplyTime;
  if (now >= due && memory_->NeedsReplies(owner())) return Fail();
  replies_timer_.Schedule(&loop().timers(), std::max(due, now + kAbandonedReplyTime / 10));
}

void Http2Session::Drain() {
  server_stops_ = true;
  if (drain_ == DrainState::kFinal && !failed_) host_->WantFlush();
  SendGoawayNotice();
}

void Http2Session::SendGoawayNotice() {
  if (drain_ != DrainState::kNo || failed_) return;
  drain_ = DrainState::kNoticeSent;
  // Requests already on their way are still taken; the ping's answer says that they have arrived.
  WriteGoaway(INT32_MAX, NGHTTP2_NO_ERROR, {});
  WriteFrame(NGHTTP2_PING, NGHTTP2_FLAG_NONE, 0, kDrainPing);
  drain_timer_.Schedule(&loop().timers(), loop().now() + kDrainNoticeWait);
}

void Http2Session::SendFinalGoaway() {
  if (drain_ != DrainState::kNoticeSent) return;
  drain_ = DrainState::kFinal;
  drain_timer_.Cancel();
  WriteGoaway(last_stream_, NGHTTP2_NO_ERROR, {});
}

void Http2Session::FinishDrain() {
  if (drain_ != DrainState::kFinal || closing_) return;
  // A client that was only sent to another member keeps its open streams, such as keepalives.
  if (server_stops_ ? unary_open_ > 0 || finite_open_ > 0 : !streams_.empty()) return;
  closing_ = true;
  const absl::Status stopped = base::ApiError(base::ErrorId::kStopped);
  for (const auto& stream : OpenStreams()) stream->Abort(stopped);
}

}  // namespace etcdd::net
