#include "server/net/http1/http1_session.h"

#include <algorithm>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "boost/beast/http/status.hpp"
#include "server/net/http1/http1_session_exchange.h"
#include "server/net/http1/websocket_session.h"
#include "server/net/time_slice.h"

namespace etcdd::net {
namespace {

namespace http = boost::beast::http;

std::string Text(boost::beast::string_view text) { return {text.data(), text.size()}; }

// The form that proxies get, "http://host/path" (RFC 9112 section 3.2.2), is cut down to the path.
// Returns the host, which overrules the header; empty when the target has none.
std::string_view TakeHost(std::string_view* target) {
  const size_t colon = target->find("://");
  if (target->starts_with('/') || colon == target->npos) return {};
  const std::string_view rest = target->substr(colon + 3);
  const size_t end = std::min(rest.find_first_of("/?"), rest.size());
  *target = end < rest.size() ? rest.substr(end) : std::string_view("/");
  return rest.substr(0, end);
}

}  // namespace

Http1Session::Http1Session(const Http1Options* options, SessionHost* host)
    : options_(options),
      host_(host),
      request_timer_([this] { OnTimeout(); }),
      stall_timer_([this] { OnStalled(); }),
      head_bytes_(&host->open_memory()),
      arriving_(&host->client_memory().arriving, host->memory_owner()),
      unanswered_(&host->client_memory().unanswered, host->memory_owner()),
      unread_(&host->client_memory().unread_text, host->memory_owner()) {
  NextRequest();
}

Http1Session::~Http1Session() { OnConnectionLost(); }

void Http1Session::NextRequest() {
  parser_.emplace();
  body_reader_ = Http1BodyReader();
  std::string().swap(body_);
  in_pieces_ = false;
  body_held_ = false;
  expects_continue_ = false;
  wait_max_ = options_->request_wait_max;
  // Between two requests a client may be silent as long as it likes.
  if (!input_.empty()) ScheduleTimeout();
}

void Http1Session::ScheduleTimeout() {
  if (wait_max_ == absl::InfiniteDuration()) return request_timer_.Cancel();
  request_timer_.Schedule(&host_->loop().timers(), host_->loop().now() + wait_max_);
}

void Http1Session::OnTimeout() {
  closing_ = true;
  AbandonExchange();
  host_->WantFlush();
}

void Http1Session::SetOutputBlocked(bool blocked) {
  if (!blocked) return stall_timer_.Cancel();
  stall_timer_.Schedule(&host_->loop().timers(), host_->loop().now() + kAbandonedReplyTime);
}

void Http1Session::OnStalled() {
  failed_ = host_->client_memory().NeedsReplies(host_->memory_owner());
  if (failed_) return host_->WantFlush();
  stall_timer_.Schedule(&host_->loop().timers(), host_->loop().now() + kAbandonedReplyTime / 10);
}

void Http1Session::AppendText(std::string text) {
  if (text.size() < kSharedPieceBytesMin) return output_.Append(text);
  PieceOwner owner;
  owner.text = std::make_shared<const std::string>(std::move(text));
  output_.AppendShared(*owner.text, owner);
}

void Http1Session::Receive(std::string_view bytes) {
  if (successor_ != nullptr) return successor_->Receive(bytes);
  if (closing_ && exchange_ == nullptr) return;
  const bool begins = exchange_ == nullptr && input_.empty() && parser_->bytes() == 0;
  if (begins) ScheduleTimeout();
  input_.append(bytes);
  Advance();
  if (std::cmp_greater(arriving_.bytes(), kPooledStringBytesMax) && !in_pieces_ && !closing_ &&
      host_->client_memory().HasTooManyUnfinished(host_->memory_owner())) {
    OnMalformed(503, std::string(base::TooManyUnfinishedError().message()));
    CountMemory();
  }
}

bool Http1Session::MayParse() const {
  if (input_.empty() || backlog_timer_.scheduled()) return false;
  if (exchange_ != nullptr) {
    // Behind a complete body comes the next request, which waits.
    return in_pieces_ && !body_held_ && !body_reader_.done() && exchange_->reads_body();
  }
  // Answers wait for a client that reads them: Produce goes on with the requests behind.
  return !closing_ && output_.size() <= Http1QueueBytesHigh(host_->client_memory());
}

void Http1Session::Advance() {
  // An answer given inside the handler comes back here; the loop goes on instead of recursing.
  if (std::exchange(advancing_, true)) return;
  EventLoop& loop = host_->loop();
  const TimeSlice slice(loop.clock(), kReceiveTimeMax);
  while (MayParse()) {
    const bool enough = parser_->done() ? ParseBody() : ParseHeader();
    if (!enough) break;
    if (exchange_ == nullptr && MayParse() && slice.IsOver()) {
      backlog_timer_.Schedule(&loop.timers(), loop.now());
    }
  }
  advancing_ = false;
  CountMemory();
  if (input_ended_ && !backlog_timer_.scheduled()) CloseIfDone();
}

bool Http1Session::OnEndOfInput() {
  input_ended_ = true;
  host_->loop().NextTurn(this);
  return successor_ == nullptr;
}

void Http1Session::CloseIfDone() {
  if (successor_ != nullptr) std::exchange(successor_, nullptr)->OnConnectionLost();
  if (exchange_ == nullptr) {
    // Produce goes on with the requests that wait for the client to read.
    if (input_.empty() || output_.empty()) OnTimeout();
    return;
  }
  const bool is_truncated = in_pieces_ && !body_reader_.done();
  const absl::Duration due = dispatched_at_ + exchange_->HalfClosedTimeMax();
  if (is_truncated || due <= host_->loop().now()) return OnTimeout();
  if (due != absl::InfiniteDuration()) half_close_timer_.Schedule(&host_->loop().timers(), due);
}

void Http1Session::CountMemory() {
  if (input_.capacity() > kPooledStringBytesMax + 4 * input_.size()) input_.shrink_to_fit();
  head_bytes_.Set(HeadBytes() + (exchange_ != nullptr ? kPageBytes : 0));
  arriving_.Set((reads_head_ ? 0 : input_.size()) + body_.size());
  unanswered_.Set(exchange_ != nullptr ? exchange_->request().body.size() : 0);
  unread_.Set(output_.size());
}

size_t Http1Session::HeadBytes() const {
  return kPageHeadCopies * parser_->memory_bytes() + (reads_head_ ? input_.size() : 0);
}

bool Http1Session::KeepHead() {
  const size_t bytes = HeadBytes();
  ConnectionMemory& memory = host_->open_memory();
  if (!head_bytes_.Set(bytes) || memory.MayKeepHead(bytes)) return true;
  SendError(431, absl::StrCat("request header too large for the memory that is left: ",
                              memory.all().Refuse().message()));
  return false;
}

bool Http1Session::ParseHeader() {
  const Http1HeadParser::Outcome outcome = parser_->Read(&input_);
  reads_head_ = outcome == Http1HeadParser::Outcome::kNeedMore;
  switch (outcome) {
    case Http1HeadParser::Outcome::kNeedMore: return !KeepHead();
    case Http1HeadParser::Outcome::kTooLong: OnMalformed(431, "request header too large"); break;
    case Http1HeadParser::Outcome::kMalformed: OnMalformed(400, "400 Bad Request"); break;
    case Http1HeadParser::Outcome::kDone: return !KeepHead() || !OnHeader() || ParseBody();
  }
  return true;
}

bool Http1Session::ParseBody() {
  if (in_pieces_ && exchange_ == nullptr) {
    Dispatch();
    return true;
  }
  const size_t before = input_.size();
  if (!body_reader_.Read(&input_, &body_)) {
    OnMalformed(400, "400 Bad Request");
    return true;
  }
  if (body_.size() > body_bytes_max_ || body_reader_.left() > body_bytes_max_ - body_.size()) {
    OnMalformed(413, "request body too large");
    return true;
  }
  const bool progress = input_.size() != before;
  if (exchange_ != nullptr) {
    DeliverBody();
    return progress;
  }
  if (body_reader_.done()) {
    Dispatch();
    return true;
  }
  SendContinue();
  if (progress) ScheduleTimeout();
  return progress;
}

void Http1Session::OnMalformed(int status, std::string_view text) {
  const bool answered = exchange_ != nullptr && exchange_->started();
  AbandonExchange();
  if (!answered) return SendError(status, text);
  closing_ = true;
  input_.clear();
  host_->WantFlush();
}

bool Http1Session::OnHeader() {
  if (const auto refusal = parser_->Fault(); refusal.status != 0) {
    SendError(refusal.status, refusal.text);
    return false;
  }
  Http1BodyRule rule;
  rule.bytes_max = options_->body_bytes_max;
  if (options_->body_policy != nullptr) rule = (*options_->body_policy)(Head());
  if (rule.websocket && parser_->version() == 11 && AsksForWebSocket(parser_->head())) {
    Upgrade(rule);
    return false;
  }
  const uint64_t length = parser_->content_length();
  if (length > rule.bytes_max) {
    SendError(413, "request body too large");
    return false;
  }
  body_bytes_max_ = rule.bytes_max;
  // HTTP/1.0 has no chunks, whatever its header says.
  const bool chunked = parser_->version() == 11 && parser_->Count("Transfer-Encoding") > 0;
  body_reader_ = chunked ? Http1BodyReader::OfChunks() : Http1BodyReader::OfLength(length);
  in_pieces_ = rule.in_pieces;
  if (in_pieces_) wait_max_ = rule.pause_max.value_or(options_->request_wait_max);
  expects_continue_ = !body_reader_.done() && parser_->expects_continue();
  return true;
}

void Http1Session::Upgrade(const Http1BodyRule& rule) {
  request_timer_.Cancel();
  if (!host_->open_memory().HasRoom(kWebSocketBytes)) {
    return SendError(503, std::string(host_->client_memory().Refuse().message()));
  }
  successor_ = NewWebSocketSession(options_, host_, Head(), rule);
  if (successor_ == nullptr) return SendError(503, "no descriptors left");
  const std::string rest = std::exchange(input_, std::string());
  if (!rest.empty()) successor_->Receive(rest);
}

void Http1Session::SendContinue() {
  if (!std::exchange(expects_continue_, false)) return;
  output_.Append("HTTP/1.1 100 Continue\r\n\r\n");
  host_->WantFlush();
}

void Http1Session::SkipBody() {
  std::string skipped;
  if (in_pieces_ && !body_reader_.Read(&input_, &skipped)) closing_ = true;
}

void Http1Session::DeliverBody() {
  const std::shared_ptr<Exchange> exchange = exchange_;
  std::string piece = std::exchange(body_, std::string());
  const bool done = body_reader_.done();
  if (done) {
    request_timer_.Cancel();
  } else {
    ScheduleTimeout();
  }
  if (!piece.empty()) exchange->Deliver(std::move(piece));
  if (!done || exchange_ != exchange) return;
  in_pieces_ = false;
  exchange->Deliver({});
}

Http1Request Http1Session::Head() const {
  Http1Request request = parser_->head();
  std::string_view target = parser_->head().target;
  const std::string_view host = TakeHost(&target);
  request.target = target;
  for (auto& [name, value] : request.headers) {
    if (!host.empty() && absl::EqualsIgnoreCase(name, "Host")) value = host;
  }
  request.remote = host_->peer()->address;
  request.certificate_common_name = host_->peer()->certificate_common_name;
  request.tls = host_->peer()->tls;
  request.owner = host_->peer()->owner;
  return request;
}

void Http1Session::Dispatch() {
  ++host_->client_memory().arrivals;
  request_timer_.Cancel();
  Http1Request request = Head();
  if (!in_pieces_) request.body = std::exchange(body_, std::string());
  keep_alive_ = parser_->keep_alive();
  http_1_0_ = parser_->version() == 10;
  head_only_ = request.method == "HEAD";
  write_refused_ = false;
  dispatched_at_ = host_->loop().now();
  exchange_ = std::make_shared<Exchange>(this, std::move(request));
  const std::shared_ptr<Exchange> exchange = exchange_;
  (*options_->handler)(exchange);
}

void Http1Session::AbandonExchange() {
  in_pieces_ = false;
  if (const auto exchange = std::exchange(exchange_, nullptr)) exchange->Abandon();
}

void Http1Session::SendError(int status, std::string_view text) {
  keep_alive_ = false;
  closing_ = true;
  input_.clear();
  // At once: many requests may be refused in one turn.
  std::string().swap(body_);
  parser_.emplace();
  Http1Response response;
  response.status = status;
  response.content_type = "text/plain; charset=utf-8";
  response.body = text;
  http_1_0_ = false;
  SendHead(response, false);
  output_.Append(response.body);
  host_->WantFlush();
}

void Http1Session::SendHead(const Http1Response& head, bool chunked) {
  if (chunked && http_1_0_) keep_alive_ = false;  // the end of the connection ends the body
  // The rest of a body is not read.
  if (closing_ || (in_pieces_ && !body_reader_.done())) keep_alive_ = false;
  std::string text;
  const auto reason = http::obsolete_reason(static_cast<http::status>(head.status));
  absl::StrAppend(&text, http_1_0_ ? "HTTP/1.0 " : "HTTP/1.1 ", head.status, " ",
                  Text(reason), "\r\n");
  if (!head.content_type.empty()) {
    absl::StrAppend(&text, "Content-Type: ", head.content_type, "\r\n");
  }
  for (const auto& [name, value] : head.headers) {
    absl::StrAppend(&text, name, ": ", value, "\r\n");
  }
  absl::StrAppend(&text, "Date: ", HttpDate(host_->loop().clock().Wall()), "\r\n");
  const bool bodiless = head.status == 204 || head.status == 304;
  if (!chunked && !bodiless) {
    absl::StrAppend(&text, "Content-Length: ", head.body.size(), "\r\n");
  } else if (chunked && !http_1_0_) {
    text.append("Transfer-Encoding: chunked\r\n");
  }
  if (keep_alive_ == http_1_0_) {
    text.append(keep_alive_ ? "Connection: keep-alive\r\n" : "Connection: close\r\n");
  }
  text.append("\r\n");
  output_.Append(text);
}

void Http1Session::OnAnswered() {
  exchange_.reset();
  CountMemory();
  if (!keep_alive_) closing_ = true;
  host_->WantFlush();
  if (closing_) {
    in_pieces_ = false;
    input_.clear();
    return;
  }
  NextRequest();
  if (!advancing_) host_->loop().NextTurn(this);
}

void Http1Session::OnTurn() {
  // A body without a byte ends without one.
  if (in_pieces_ && body_reader_.done() && exchange_->reads_body()) DeliverBody();
  Advance();
  host_->WantInput();
}

void Http1Session::Produce(OutputBuffer* out) {
  if (successor_ != nullptr) {
    out->AppendAll(&output_);  // answers from before the upgrade
    return successor_->Produce(out);
  }
  if (output_.size() > kShortReplyBytesMax && !host_->is_turn_of_pushes()) {
    host_->WantPush();
  } else if (!output_.empty()) {
    if (out->empty() && output_.size() <= kWriteBytesMax) {
      *out = std::exchange(output_, OutputBuffer());
    } else {
      out->AppendFront(&output_, std::min(output_.size(), kWriteBytesMax));
    }
    CountMemory();
    if (exchange_ == nullptr && !closing_ && !input_.empty()) host_->loop().NextTurn(this);
  }
  if (write_refused_ && exchange_ != nullptr &&
      output_.size() <= Http1QueueBytesHigh(host_->client_memory()) / 4) {
    write_refused_ = false;
    const std::shared_ptr<Exchange> exchange = exchange_;
    exchange->TellWritable();
  }
}

bool Http1Session::finished() const {
  if (successor_ != nullptr) return successor_->finished();
  return closing_ && exchange_ == nullptr && output_.empty();
}

bool Http1Session::wants_input() const {
  if (successor_ != nullptr) return successor_->wants_input();
  if (backlog_timer_.scheduled()) return false;
  // While a request is handled the next ones wait in the socket, but for one header's worth: a
  // client that hangs up is only noticed by reading.
  return input_.size() < (parser_->done() ? kHttp1UnreadBytesMax : kHttp1HeaderBytesMax);
}

void Http1Session::OnConnectionLost() {
  if (successor_ != nullptr) std::exchange(successor_, nullptr)->OnConnectionLost();
  closing_ = true;
  request_timer_.Cancel();
  stall_timer_.Cancel();
  half_close_timer_.Cancel();
  backlog_timer_.Cancel();
  host_->loop().Forget(this);
  input_.clear();
  output_.Clear();
  AbandonExchange();
  CountMemory();
}

void Http1Session::SayWhyClosed(const absl::Status& why) {
  if (successor_ != nullptr || closing_) return;
  // An idle client would take the answer for that to its next request.
  if (exchange_ == nullptr && input_.empty() && parser_->bytes() == 0) return;
  OnMalformed(503, std::string(why.message()));
}

void Http1Session::Drain() {
  if (successor_ != nullptr) return successor_->Drain();
  closing_ = true;
  if (exchange_ != nullptr && exchange_->endless()) AbandonExchange();
  if (!in_pieces_) request_timer_.Cancel();
  host_->WantFlush();
}

}  // namespace etcdd::net
