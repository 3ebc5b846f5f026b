#include "server/net/http2/grpc_link.h"

#include <nghttp2/nghttp2.h>
#include <sys/epoll.h>

#include <algorithm>
#include <optional>

#include "absl/cleanup/cleanup.h"
#include "absl/container/inlined_vector.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/net/http2/grpc_codec.h"
#include "server/net/http2/message_reader.h"
#include "server/net/limits.h"

namespace etcdd::net {
namespace {

// Reads in a turn before other connections get theirs.
constexpr int kReadsPerTurnMax = 4;
constexpr int64_t kTimeoutDigitsMax = 99'999'999;

std::string_view Text(const uint8_t* data, size_t size) {
  return {reinterpret_cast<const char*>(data), size};
}

nghttp2_nv Field(std::string_view name, std::string_view value, uint8_t flags = 0) {
  const auto bytes = [](std::string_view text) {
    return const_cast<uint8_t*>(reinterpret_cast<const uint8_t*>(text.data()));
  };
  return {bytes(name), bytes(value), name.size(), value.size(), flags};
}

// One whose name and value outlive the session.
nghttp2_nv LastingField(std::string_view name, std::string_view value) {
  return Field(name, value, NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE);
}

// "grpc-timeout" in the finest unit that holds it, rounded up.
std::string TimeoutText(absl::Duration left) {
  left = std::max(left, absl::Milliseconds(1));
  const int64_t ms = absl::ToInt64Milliseconds(absl::Ceil(left, absl::Milliseconds(1)));
  if (ms <= kTimeoutDigitsMax) return absl::StrCat(ms, "m");
  return absl::StrCat(std::min(ms / 1000, kTimeoutDigitsMax), "S");
}

// What an answer without a status of gRPC means (gRPC's HTTP to gRPC mapping).
absl::Status StatusOfHttp(const std::string& http_status) {
  const std::string text =
      absl::StrCat("unexpected HTTP status code received from server: ", http_status);
  if (http_status == "400") return absl::InternalError(text);
  if (http_status == "401") return absl::UnauthenticatedError(text);
  if (http_status == "403") return absl::PermissionDeniedError(text);
  if (http_status == "404") return absl::UnimplementedError(text);
  for (const char* busy : {"429", "502", "503", "504"}) {
    if (http_status == busy) return absl::UnavailableError(text);
  }
  return absl::UnknownError(text);
}

absl::Status StatusOfReset(uint32_t error_code) {
  const std::string text = absl::StrCat("stream terminated by RST_STREAM with error code: ",
                                        nghttp2_http2_strerror(error_code));
  switch (error_code) {
    case NGHTTP2_REFUSED_STREAM:
    case NGHTTP2_CANCEL:  // gRPC says Canceled, after which the Go client repeats a write
      return absl::UnavailableError(text);
    case NGHTTP2_ENHANCE_YOUR_CALM:
      return absl::ResourceExhaustedError(text);
    default:
      return absl::InternalError(text);
  }
}

}  // namespace

struct GrpcLink::Request {
  explicit Request(AnswerHandler* h) : handler(h) {}

  bool has_unsent() const { return !output.empty() || !tail.empty(); }

  int32_t id = 0;
  AnswerHandler* handler;  // null once it was told the end

  // Towards the member.
  std::string output;  // messages with their prefixes; empty once all of it is sent
  size_t output_sent = 0;
  std::string_view tail;  // follows the output
  bool send_closed = false;
  bool has_left = false;  // nghttp2 has asked for a part of its body

  // From it.
  MessageReader reader;
  std::string http_status;
  std::optional<int> code;
  std::string message;
  std::optional<std::string> details;
  bool held = false;
  size_t owed_window = 0;
};

struct GrpcLink::Callbacks {
  static GrpcLink* Link(void* user_data) { return static_cast<GrpcLink*>(user_data); }

  static int OnHeader(nghttp2_session*, const nghttp2_frame* frame, const uint8_t* name,
                      size_t name_size, const uint8_t* value, size_t value_size, uint8_t,
                      void* user_data) {
    Request* const request = Link(user_data)->Find(frame->hd.stream_id);
    if (request == nullptr) return 0;
    const std::string_view field = Text(name, name_size);
    const std::string_view text = Text(value, value_size);
    if (field == ":status") request->http_status = text;
    if (field == "grpc-status") {
      int code = 0;
      const bool number = absl::SimpleAtoi(absl::string_view(text.data(), text.size()), &code);
      request->code = number ? code : static_cast<int>(absl::StatusCode::kUnknown);
    }
    if (field == "grpc-message") request->message = PercentDecode(text);
    if (field == "grpc-status-details-bin") request->details = DecodeBinaryHeader(text);
    return 0;
  }

  static int OnData(nghttp2_session* session, uint8_t, int32_t id, const uint8_t* data, size_t size,
                    void* user_data) {
    nghttp2_session_consume_connection(session, size);
    Request* const request = Link(user_data)->Find(id);
    if (request != nullptr) Link(user_data)->TakeData(request, Text(data, size));
    return 0;
  }

  static int OnFrame(nghttp2_session*, const nghttp2_frame* frame, void* user_data) {
    if (frame->hd.type == NGHTTP2_SETTINGS && (frame->hd.flags & NGHTTP2_FLAG_ACK) == 0) {
      Link(user_data)->NoteReady();
    }
    if (frame->hd.type == NGHTTP2_GOAWAY) {
      Link(user_data)->pinged_too_often_ |= frame->goaway.error_code == NGHTTP2_ENHANCE_YOUR_CALM;
      Link(user_data)->BeginClosing(absl::UnavailableError("the member closes the connection"));
    }
    if (frame->hd.stream_id != 0 && (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0) {
      Link(user_data)->OnAnswerEnded(frame->hd.stream_id);
    }
    return 0;
  }

  static int OnClose(nghttp2_session*, int32_t id, uint32_t error_code, void* user_data) {
    Link(user_data)->OnStreamClosed(id, error_code);
    return 0;
  }

  // Content of a request.
  static ssize_t Read(nghttp2_session*, int32_t, uint8_t* out, size_t capacity, uint32_t* flags,
                      nghttp2_data_source* source, void*) {
    auto* const request = static_cast<Request*>(source->ptr);
    request->has_left = true;
    char* const into = reinterpret_cast<char*>(out);
    const size_t of_output = request->output.copy(into, capacity, request->output_sent);
    request->output_sent += of_output;
    if (request->output_sent == request->output.size()) {
      std::string().swap(request->output);
      request->output_sent = 0;
    }
    const size_t of_tail = request->tail.copy(into + of_output, capacity - of_output);
    request->tail.remove_prefix(of_tail);
    const size_t written = of_output + of_tail;
    if (!request->has_unsent() && request->send_closed) *flags |= NGHTTP2_DATA_FLAG_EOF;
    if (written == 0 && (*flags & NGHTTP2_DATA_FLAG_EOF) == 0) return NGHTTP2_ERR_DEFERRED;
    return static_cast<ssize_t>(written);
  }
};

GrpcLink::GrpcLink(EventLoop* loop, const ReceiveBuffer* buffer, Owner* owner,
                   std::unique_ptr<ByteStream> stream, Options options)
    : loop_(loop),
      buffer_(buffer),
      owner_(owner),
      options_(std::move(options)),
      stream_(std::move(stream)),
      read_hook_(this, &GrpcLink::ReadInput),
      flush_hook_(this, &GrpcLink::Flush),
      silence_timer_([this] { OnSilence(); }) {
  nghttp2_session_callbacks* made = nullptr;
  ETCDD_CHECK(nghttp2_session_callbacks_new(&made) == 0);
  const absl::Cleanup free_callbacks = [made] { nghttp2_session_callbacks_del(made); };
  nghttp2_session_callbacks_set_on_header_callback(made, &Callbacks::OnHeader);
  nghttp2_session_callbacks_set_on_data_chunk_recv_callback(made, &Callbacks::OnData);
  nghttp2_session_callbacks_set_on_frame_recv_callback(made, &Callbacks::OnFrame);
  nghttp2_session_callbacks_set_on_stream_close_callback(made, &Callbacks::OnClose);
  nghttp2_option* option = nullptr;
  ETCDD_CHECK(nghttp2_option_new(&option) == 0);
  const absl::Cleanup free_option = [option] { nghttp2_option_del(option); };
  nghttp2_option_set_no_auto_window_update(option, 1);
  nghttp2_option_set_peer_max_concurrent_streams(option, UINT32_MAX);
  // What a member takes and says passes through: a long token, an error that ends in a blank.
  nghttp2_option_set_max_send_header_block_length(option, kHeaderBlockBytesMax);
  nghttp2_option_set_no_rfc9113_leading_and_trailing_ws_validation(option, 1);
  // nghttp2 counts each read of a CONTINUATION's head, so its limit of 8 fails good answers.
  nghttp2_option_set_max_continuations(option, kHeaderBlockBytesMax);
  ETCDD_CHECK(nghttp2_session_client_new2(&session_, made, this, option) == 0);
  const nghttp2_settings_entry settings[] = {
      {NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, static_cast<uint32_t>(options_.reply_window_bytes)}};
  ETCDD_CHECK(nghttp2_submit_settings(session_, NGHTTP2_FLAG_NONE, settings, std::size(settings)) ==
              0);
  ETCDD_CHECK(nghttp2_session_set_local_window_size(session_, NGHTTP2_FLAG_NONE, 0,
                                                    options_.replies_window_bytes) == 0);
  stream_->Watch(loop_, this);
  WatchSilence(options_.greeting_wait_max);
  WantFlush();
}

void GrpcLink::WatchSilence(absl::Duration wait) {
  if (wait == absl::InfiniteDuration()) return silence_timer_.Cancel();
  silence_timer_.Schedule(&loop_->timers(), loop_->now() + wait);
}

GrpcLink::~GrpcLink() {
  loop_->Forget(&read_hook_);
  loop_->Forget(&flush_hook_);
  if (!over_) stream_->Unwatch(loop_, this);
  nghttp2_session_del(session_);
}

int32_t GrpcLink::Open(const RequestStart& start, AnswerHandler* handler) {
  ETCDD_CHECK(ready());
  auto request = std::make_unique<Request>(handler);
  request->reader.Reset(options_.message_bytes_max, MessageEncoding::kIdentity, "identity");
  absl::InlinedVector<nghttp2_nv, 12> fields = {
      LastingField(":method", "POST"),
      LastingField(":scheme", options_.tls ? "https" : "http"),
      Field(":path", start.method),
      LastingField(":authority", options_.authority),
      LastingField("content-type", "application/grpc"),
      LastingField("te", "trailers")};
  if (!options_.user_agent.empty()) {
    fields.push_back(LastingField("user-agent", options_.user_agent));
  }
  std::string timeout;
  if (start.deadline != absl::InfiniteDuration()) {
    timeout = TimeoutText(start.deadline - loop_->now());
    fields.push_back(Field("grpc-timeout", timeout));
  }
  for (const auto& [name, value] : start.metadata) fields.push_back(Field(name, value));
  nghttp2_data_provider body{};
  body.source.ptr = request.get();
  body.read_callback = &Callbacks::Read;
  const int32_t id =
      nghttp2_submit_request(session_, nullptr, fields.data(), fields.size(), &body, nullptr);
  ETCDD_CHECK_MSG(id > 0, nghttp2_strerror(id));
  request->id = id;
  last_found_ = request.get();
  requests_.emplace(id, std::move(request));
  WantFlush();
  // RFC 9113 section 5.1.1: ids are not used again.
  if (nghttp2_session_get_next_stream_id(session_) > INT32_MAX) BeginClosing(absl::OkStatus());
  return id;
}

void GrpcLink::CloseWhenIdle() {
  closing_ = true;
  WantFlush();
}

GrpcLink::Request* GrpcLink::Find(int32_t id) {
  if (last_found_ == nullptr || last_found_->id != id) {
    const auto found = requests_.find(id);
    last_found_ = found == requests_.end() ? nullptr : found->second.get();
  }
  return last_found_;
}

void GrpcLink::Send(int32_t id, std::string_view message, std::string_view tail) {
  Request* const request = Find(id);
  if (request == nullptr || over_) return;
  ETCDD_CHECK(request->tail.empty());
  std::string& output = request->output;
  // The output of a stream that is always behind must not grow for ever.
  if (request->output_sent > output.size() / 2) {
    output.erase(0, std::exchange(request->output_sent, 0));
  }
  char prefix[kMessagePrefixBytes];
  WriteMessagePrefix(message.size() + tail.size(), prefix);
  output.append(prefix, sizeof prefix).append(message);
  request->tail = tail;
  nghttp2_session_resume_data(session_, id);
  WantFlush();
}

void GrpcLink::CloseSend(int32_t id) {
  Request* const request = Find(id);
  if (request == nullptr || over_) return;
  request->send_closed = true;
  nghttp2_session_resume_data(session_, id);
  WantFlush();
}

void GrpcLink::Cancel(int32_t id) {
  Request* const request = Find(id);
  if (request == nullptr) return;
  request->handler = nullptr;
  request->tail = {};
  request->send_closed = false;  // what is cut short must not look whole
  if (over_) return;
  nghttp2_submit_rst_stream(session_, NGHTTP2_FLAG_NONE, id, NGHTTP2_CANCEL);
  WantFlush();
}

void GrpcLink::Hold(int32_t id, bool hold) {
  Request* const request = Find(id);
  if (request == nullptr || over_) return;
  request->held = hold;
  if (!hold) GiveBack(request);
}

void GrpcLink::GiveBack(Request* request) {
  if (request->owed_window == 0) return;
  nghttp2_session_consume_stream(session_, request->id, std::exchange(request->owed_window, 0));
  WantFlush();
}

void GrpcLink::TakeData(Request* request, std::string_view bytes) {
  request->owed_window += bytes.size();
  while (request->handler != nullptr) {
    std::string_view message;
    absl::Status error;
    const auto outcome = request->reader.Next(&bytes, &message, &error);
    if (outcome == MessageReader::Outcome::kNeedMore) break;
    if (outcome == MessageReader::Outcome::kError) {
      const int32_t id = request->id;
      EndRequest(request, {std::move(error), false, false});
      return Cancel(id);
    }
    request->handler->OnMessage(message);
  }
  if (!request->held) GiveBack(request);
}

void GrpcLink::EndRequest(Request* request, RequestEnd end) {
  AnswerHandler* const handler = std::exchange(request->handler, nullptr);
  if (handler != nullptr) handler->OnEnd(std::move(end));
}

// The member has answered before it had the whole request, and may never ask for the rest.
void GrpcLink::OnAnswerEnded(int32_t id) {
  const Request* const request = Find(id);
  if (request == nullptr || !request->has_unsent()) return;
  nghttp2_submit_rst_stream(session_, NGHTTP2_FLAG_NONE, id, NGHTTP2_NO_ERROR);
}

void GrpcLink::OnStreamClosed(int32_t id, uint32_t error_code) {
  const auto found = requests_.find(id);
  if (found == requests_.end()) return;
  const std::unique_ptr<Request> request = std::move(found->second);
  requests_.erase(found);
  last_found_ = nullptr;
  RequestEnd end;
  if (request->code.has_value()) {
    end.status = absl::Status(static_cast<absl::StatusCode>(*request->code), request->message);
    if (request->details.has_value()) {
      end.status.SetPayload("grpc-status-details-bin", absl::Cord(*request->details));
    }
  } else if (error_code != NGHTTP2_NO_ERROR) {
    end.status = StatusOfReset(error_code);
    end.untouched = error_code == NGHTTP2_REFUSED_STREAM;
  } else if (!request->http_status.empty() && request->http_status != "200") {
    end.status = StatusOfHttp(request->http_status);
  } else {
    end.status = absl::InternalError("server closed the stream without sending trailers");
  }
  EndRequest(request.get(), std::move(end));
}

void GrpcLink::NoteReady() {
  if (std::exchange(ready_, true) || closing_) return;
  WatchSilence(options_.ping_after);
  owner_->OnLinkReady(this);
}

void GrpcLink::BeginClosing(const absl::Status& why) {
  if (std::exchange(closing_, true)) return;
  owner_->OnLinkClosing(this, why, false);
}

void GrpcLink::Fail(const absl::Status& why) {
  if (std::exchange(over_, true)) return;
  closing_ = true;
  silence_timer_.Cancel();
  stream_->Unwatch(loop_, this);
  // Handlers may begin other requests, elsewhere.
  auto requests = std::exchange(requests_, {});
  last_found_ = nullptr;
  for (const auto& [id, request] : requests) {
    EndRequest(request.get(), {why, /*untouched=*/!request->has_left, /*lost=*/true});
  }
  owner_->OnLinkClosing(this, why, true);
}

void GrpcLink::OnReady(uint32_t events) {
  hung_up_ |= (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0;
  ReadInput();
  if (options_.write_after_read) return Flush();
  WantFlush();
}

void GrpcLink::ReadInput() {
  for (int i = 0; i < kReadsPerTurnMax && !over_; ++i) {
    size_t count = 0;
    switch (stream_->Read(buffer_->data(), kReceiveBufferBytes, &count)) {
      case IoResult::kWouldBlock:
        return;
      case IoResult::kClosed:
        return Fail(absl::UnavailableError("error reading from server: EOF"));
      case IoResult::kFailed: {
        const std::string text = stream_->error_text();
        return Fail(absl::UnavailableError(absl::StrCat(
            "error reading from server: ", text.empty() ? "connection reset by peer" : text)));
      }
      case IoResult::kOk:
        break;
    }
    pinged_ = false;
    if (ready_) WatchSilence(options_.ping_after);
    const ssize_t taken = nghttp2_session_mem_recv(
        session_, reinterpret_cast<const uint8_t*>(buffer_->data()), count);
    WantFlush();
    if (taken < 0) {
      return Fail(absl::UnavailableError(
          absl::StrCat("error reading from server: ", nghttp2_strerror(static_cast<int>(taken)))));
    }
    if (count < kReceiveBufferBytes && !hung_up_ && !stream_->has_pending()) return;
  }
  if (!over_) loop_->NextTurn(&read_hook_);
}

void GrpcLink::Flush() {
  while (!over_) {
    while (output_.size() < kUnsentBytesMax) {
      const uint8_t* bytes = nullptr;
      const ssize_t size = nghttp2_session_mem_send(session_, &bytes);
      if (size < 0) return Fail(absl::UnavailableError(nghttp2_strerror(static_cast<int>(size))));
      if (size == 0) break;
      output_.Append(Text(bytes, static_cast<size_t>(size)));
    }
    if (output_.empty() && !stream_->holds_output()) break;
    const IoResult written = stream_->Write(&output_);
    if (written == IoResult::kWouldBlock) return;
    if (written != IoResult::kOk) {
      return Fail(absl::UnavailableError("error writing to server: connection lost"));
    }
    output_.Clear();
  }
  if (over_) return;
  const bool ended =
      nghttp2_session_want_read(session_) == 0 && nghttp2_session_want_write(session_) == 0;
  if (ended || (closing_ && requests_.empty())) {
    Fail(absl::UnavailableError("the member closed the connection"));
  }
}

void GrpcLink::OnSilence() {
  if (pinged_ || !ready_) {
    return Fail(absl::UnavailableError("keepalive ping failed to receive ACK within timeout"));
  }
  pinged_ = !requests_.empty() || options_.ping_without_requests;
  if (!pinged_) return WatchSilence(options_.ping_after);
  nghttp2_submit_ping(session_, NGHTTP2_FLAG_NONE, nullptr);
  WantFlush();
  WatchSilence(options_.ping_wait_max);
}

}  // namespace etcdd::net
