#include "server/net/http1/websocket_session.h"

#include <deque>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "boost/asio/buffer.hpp"
#include "boost/asio/io_context.hpp"
#include "boost/asio/post.hpp"
#include "boost/beast/core/buffers_range.hpp"
#include "boost/beast/core/flat_buffer.hpp"
#include "boost/beast/websocket/rfc6455.hpp"
#include "boost/beast/websocket/stream.hpp"
#include "server/base/log.h"
#include "server/net/limits.h"

namespace etcdd::net {
namespace {

namespace asio = boost::asio;
namespace beast = boost::beast;
namespace websocket = boost::beast::websocket;
using boost::system::error_code;

// Read of a message at once.
constexpr size_t kPieceBytesMax = 64 << 10;

// Where completions of Beast's operations wait until the session that caused them runs them. No
// operation here waits for a descriptor or a clock, so the event loop need not drive this; one is
// shared by the WebSockets of a thread because it owns descriptors all the same.
class Completions {
 public:
  static std::shared_ptr<Completions> OfThisThread() {
    static thread_local std::weak_ptr<Completions> existing;
    std::shared_ptr<Completions> found = existing.lock();
    if (found == nullptr) existing = found = std::make_shared<Completions>();
    return found;
  }

  asio::io_context& context() { return context_; }
  // Runs what waits, and what that causes. From within, the outer call goes on with it.
  void Run() {
    if (std::exchange(running_, true)) return;
    context_.restart();
    context_.poll();
    running_ = false;
  }

 private:
  asio::io_context context_{1};
  bool running_ = false;
};

// The stream below Beast's: bytes that came and bytes to be sent, in memory.
class Wire {
 public:
  using executor_type = asio::io_context::executor_type;

  explicit Wire(asio::io_context& context) : executor_(context.get_executor()) {}
  executor_type get_executor() const noexcept { return executor_; }

  template <typename Buffers, typename Token>
  auto async_read_some(const Buffers& buffers, Token&& token) {
    return asio::async_initiate<Token, void(error_code, size_t)>(
        [this](auto done, const Buffers& into) {
          fill_ = [into](std::string_view bytes) {
            return asio::buffer_copy(into, asio::buffer(bytes.data(), bytes.size()));
          };
          read_ = std::move(done);
          Feed();
        },
        token, buffers);
  }
  template <typename Buffers, typename Token>
  auto async_write_some(const Buffers& buffers, Token&& token) {
    return asio::async_initiate<Token, void(error_code, size_t)>(
        [this](auto done, const Buffers& from) {
          size_t count = 0;
          for (const auto buffer : beast::buffers_range_ref(from)) {
            output.append(static_cast<const char*>(buffer.data()), buffer.size());
            count += buffer.size();
          }
          Complete(std::move(done), count);
        },
        token, buffers);
  }

  void Receive(std::string_view bytes) {
    input_.append(bytes);
    Feed();
  }
  size_t received() const { return input_.size(); }

  std::string output;

 private:
  using Completion = absl::AnyInvocable<void(error_code, size_t)>;

  void Feed() {
    if (input_.empty() || !read_) return;
    const size_t count = fill_(input_);
    input_.erase(0, count);
    if (input_.empty() && input_.capacity() > kPooledStringBytesMax) input_.shrink_to_fit();
    Complete(std::exchange(read_, nullptr), count);
  }
  // Never from within the function that began the operation.
  void Complete(Completion done, size_t count) {
    asio::post(executor_, [done = std::move(done), count]() mutable { done(error_code(), count); });
  }

  executor_type executor_;
  std::string input_;
  absl::AnyInvocable<size_t(std::string_view)> fill_;
  Completion read_;
};

// What Beast asks of a stream at its end; the connection does it.
template <typename Handler>
void async_teardown(beast::role_type, Wire& wire, Handler&& handler) {
  asio::post(wire.get_executor(),
             [done = std::forward<Handler>(handler)]() mutable { done(error_code()); });
}
void beast_close_socket(Wire&) {}

// Headers of the upgrade that the request behind it has: etcd's proxy forwards these.
Http1Request RequestBehind(const Http1Request& upgrade) {
  Http1Request request;
  request.method = "POST";
  request.target = upgrade.target;
  request.remote = upgrade.remote;
  request.certificate_common_name = upgrade.certificate_common_name;
  request.tls = upgrade.tls;
  request.owner = upgrade.owner;
  for (const char* name : {"Host", "Origin", "Referer"}) {
    const std::string_view value = upgrade.header(name);
    if (!value.empty()) request.headers.emplace_back(name, value);
  }
  // Browsers cannot set headers here. The token comes as a second protocol, or as a cookie.
  const std::string protocols(upgrade.header("Sec-WebSocket-Protocol"));
  const std::vector<std::string> words =
      absl::StrSplit(protocols, absl::ByAnyChar(", "), absl::SkipEmpty());
  std::string token = words.size() == 2 && words[0] == "Bearer" ? words[1] : "";
  const std::string cookies(upgrade.header("Cookie"));
  for (absl::string_view cookie : absl::StrSplit(cookies, "; ")) {
    if (absl::ConsumePrefix(&cookie, "token=")) token = std::string(cookie);
  }
  if (!token.empty()) request.headers.emplace_back("Authorization", absl::StrCat("Bearer ", token));
  return request;
}

using Handshake = beast::http::request<beast::http::empty_body>;

// What Beast needs of an upgrade. It takes no long fields, and these have no reason to be long.
Handshake HandshakeOf(const Http1Request& upgrade) {
  constexpr size_t kValueBytesMax = 1000;
  Handshake handshake(beast::http::string_to_verb(upgrade.method), upgrade.target, 11);
  for (const char* name :
       {"Host", "Connection", "Upgrade", "Sec-WebSocket-Key", "Sec-WebSocket-Version"}) {
    for (const auto& [field, value] : upgrade.headers) {
      if (absl::EqualsIgnoreCase(field, name) && value.size() <= kValueBytesMax) {
        handshake.insert(name, value);
      }
    }
  }
  return handshake;
}

// The conversation; lives as long as its connection or its handler.
class Conversation final : public Http1Exchange,
                           public ProtocolSession,
                           public std::enable_shared_from_this<Conversation> {
 public:
  Conversation(const Http1Options* options, SessionHost* host, const Http1Request& upgrade,
               const Http1BodyRule& rule)
      : options_(options),
        host_(host),
        request_(RequestBehind(upgrade)),
        rule_(rule),
        completions_(Completions::OfThisThread()),
        socket_(std::make_unique<Socket>(completions_->context())),
        close_timer_([this] { Over(); }),
        open_(std::in_place, &host->open_memory()),
        arriving_(&host->client_memory().arriving, host->memory_owner()),
        unanswered_(&host->client_memory().unanswered, host->memory_owner()),
        unread_(&host->client_memory().unread_text, host->memory_owner()) {}

  void Start(const Http1Request& upgrade);

  // --- for the handler
  const Http1Request& request() const override { return request_; }
  void Respond(Http1Response response) override;
  void StartStream(Http1Response head) override { one_message_ = head.finite; }
  bool Write(std::string chunk) override;
  size_t unsent_bytes() const override { return queued_bytes(); }
  void End() override;
  void OnWritable(absl::AnyInvocable<void()> callback) override {
    if (Answering()) on_writable_ = std::move(callback);
  }
  void OnCancel(absl::AnyInvocable<void()> callback) override {
    if (Answering()) on_cancel_ = std::move(callback);
  }
  void ReadBody(BodySink sink) override;
  void HoldBody(bool hold) override;

  // --- for the connection
  void Receive(std::string_view bytes) override;
  void Produce(OutputBuffer* out) override;
  void SetOutputBlocked(bool) override {}
  InputThrottle::Requests requests() const override { return InputThrottle::Requests::kFew; }
  bool wants_input() const override {
    // Pings are answered: a client that reads no answers may not send more of them.
    return socket_ != nullptr && socket_->next_layer().received() <= kPieceBytesMax &&
           socket_->next_layer().output.size() <= Http1QueueBytesHigh(host_->client_memory());
  }
  bool finished() const override { return over_ && socket_->next_layer().output.empty(); }
  // Nothing is sent or received any more.
  void OnConnectionLost() override;
  void Drain() override {
    Close(websocket::close_code::going_away);
    Receive({});
  }
  void Close(const websocket::close_reason& reason);

 private:
  using Socket = websocket::stream<Wire, /*deflateSupported=*/false>;

  bool Answering() const { return host_ != nullptr && !ended_; }
  // Runs a member function when an operation is complete, unless the connection is gone.
  template <typename... Args>
  auto Then(void (Conversation::*member)(Args...)) {
    return [weak = weak_from_this(), member](Args... args) {
      const std::shared_ptr<Conversation> self = weak.lock();
      if (self != nullptr && self->host_ != nullptr) (self.get()->*member)(args...);
    };
  }
  // Lets begun operations go on.
  void Run();
  void CountMemory();
  // Goes on reading, but not from within the call that allowed it.
  void ReadLater();
  size_t queued_bytes() const { return message_bytes_ + socket_->next_layer().output.size(); }
  void OnAccepted(error_code error);
  void Read();
  void OnRead(error_code error, size_t count);
  void OnPiece(std::string_view piece);
  void Send();
  void OnSent(error_code error, size_t count);
  void OnClosed(error_code) { Over(); }
  // The handler hears that its client is gone.
  void Cancel();
  void Over();

  const Http1Options* const options_;
  SessionHost* host_;  // nullptr once the connection is gone
  Http1Request request_;
  const Http1BodyRule rule_;
  const std::shared_ptr<Completions> completions_;
  std::unique_ptr<Socket> socket_;
  beast::flat_buffer piece_;
  std::deque<std::string> messages_;  // to be sent
  size_t message_bytes_ = 0;          // of them all
  bool one_message_ = false;          // they are its fragments, and an empty one ends it
  bool accepted_ = false;
  bool reading_ = false;
  bool sending_ = false;
  bool dispatched_ = false;
  bool held_back_ = false;
  std::string held_piece_;  // was being read when the body was held back
  bool ended_ = false;      // the answer is complete
  bool closing_ = false;    // so is the conversation, but for the goodbyes
  bool over_ = false;
  bool write_refused_ = false;
  absl::AnyInvocable<void()> on_writable_;
  absl::AnyInvocable<void()> on_cancel_;
  BodySink sink_;
  Timer close_timer_;
  std::optional<base::MemoryAccount> open_;  // while there is a connection
  base::MemoryAccount arriving_;
  base::MemoryAccount unanswered_;
  base::MemoryAccount unread_;
};

void Conversation::Run() {
  const std::shared_ptr<Conversation> self = shared_from_this();
  completions_->Run();
  if (host_ == nullptr) return;
  CountMemory();
  host_->WantFlush();
}

void Conversation::CountMemory() {
  open_->Set(kWebSocketBytes);
  unanswered_.Set(dispatched_ ? request_.body.size() : 0);
  arriving_.Set(socket_->next_layer().received() + held_piece_.size() +
                (dispatched_ ? 0 : request_.body.size()));
  unread_.Set(queued_bytes());
}

void Conversation::ReadLater() {
  host_->loop().Post([self = shared_from_this()] {
    if (self->host_ == nullptr) return;
    if (!self->held_back_ && self->Answering()) self->OnPiece(std::exchange(self->held_piece_, ""));
    self->Read();
    self->Run();
  });
}

void Conversation::Start(const Http1Request& upgrade) {
  const bool bearer = upgrade.header("Sec-WebSocket-Protocol").starts_with("Bearer");
  socket_->set_option(websocket::stream_base::decorator([bearer](websocket::response_type& answer) {
    if (bearer) answer.set(beast::http::field::sec_websocket_protocol, "Bearer");
  }));
  socket_->text(true);
  socket_->auto_fragment(false);
  socket_->async_accept(HandshakeOf(upgrade), Then(&Conversation::OnAccepted));
  Run();
}

void Conversation::OnAccepted(error_code error) {
  if (error) return Over();  // the answer says why
  accepted_ = true;
  if (rule_.in_pieces) {
    dispatched_ = true;
    (*options_->handler)(shared_from_this());
  }
  Read();
}

void Conversation::Read() {
  if (!accepted_ || reading_ || held_back_ || over_) return;
  if (rule_.in_pieces && !sink_ && !ended_) return;  // nobody to give them to, so far
  reading_ = true;
  socket_->async_read_some(piece_, kPieceBytesMax, Then(&Conversation::OnRead));
}

void Conversation::OnRead(error_code error, size_t) {
  reading_ = false;
  if (error) {
    Cancel();
    return Over();
  }
  const std::string piece(static_cast<const char*>(piece_.data().data()), piece_.size());
  piece_.consume(piece_.size());
  if (piece_.capacity() > kPooledStringBytesMax) piece_.shrink_to_fit();
  if (held_back_ && !ended_) {
    held_piece_ = piece;
    return;
  }
  if (!ended_) OnPiece(piece);
  if (host_ != nullptr) Read();
}

void Conversation::OnPiece(std::string_view piece) {
  if (rule_.in_pieces) {
    if (piece.empty() || !sink_) return;
    BodySink sink = std::exchange(sink_, nullptr);
    sink(std::string(piece));
    if (Answering() && !sink_) sink_ = std::move(sink);
    return;
  }
  if (dispatched_) return;  // the body was complete
  if (request_.body.size() + piece.size() > rule_.bytes_max) {
    return Close(websocket::close_code::too_big);
  }
  request_.body.append(piece);
  if (!socket_->is_message_done()) return;
  dispatched_ = true;
  (*options_->handler)(shared_from_this());
}

void Conversation::ReadBody(BodySink sink) {
  if (!Answering() || !rule_.in_pieces) return;
  sink_ = std::move(sink);
  ReadLater();
}

void Conversation::HoldBody(bool hold) {
  if (!Answering() || held_back_ == hold) return;
  held_back_ = hold;
  if (!hold) ReadLater();
}

void Conversation::Respond(Http1Response response) {
  if (!Answering()) return;
  Write(std::move(response.body));
  End();
}

bool Conversation::Write(std::string chunk) {
  if (!Answering()) return false;
  for (const absl::string_view line : absl::StrSplit(chunk, '\n', absl::SkipEmpty())) {
    messages_.emplace_back(line.data(), line.size());
    message_bytes_ += line.size();
  }
  Send();
  Run();
  write_refused_ =
      host_ != nullptr && queued_bytes() > Http1QueueBytesHigh(host_->client_memory());
  return !write_refused_;
}

void Conversation::End() {
  if (!Answering()) return;
  if (one_message_) messages_.emplace_back();
  ended_ = true;
  on_writable_ = nullptr;
  on_cancel_ = nullptr;
  sink_ = nullptr;
  held_back_ = false;
  Read();
  Send();
  Run();
}

void Conversation::Send() {
  if (sending_ || closing_) return;
  if (messages_.empty()) {
    if (ended_) Close(websocket::close_code::normal);
    return;
  }
  sending_ = true;
  socket_->async_write_some(/*fin=*/!one_message_ || messages_.front().empty(),
                            asio::buffer(messages_.front()), Then(&Conversation::OnSent));
}

void Conversation::OnSent(error_code error, size_t) {
  sending_ = false;
  message_bytes_ -= messages_.front().size();
  messages_.pop_front();
  if (error) return Over();
  Send();
}

void Conversation::Close(const websocket::close_reason& reason) {
  if (std::exchange(closing_, true) || host_ == nullptr) return;
  Cancel();
  close_timer_.Schedule(&host_->loop().timers(), host_->loop().now() + kLingerMax);
  if (!accepted_) return;
  socket_->async_close(reason, Then(&Conversation::OnClosed));
}

void Conversation::Cancel() {
  if (std::exchange(ended_, true)) return;
  on_writable_ = nullptr;
  sink_ = nullptr;
  if (auto on_cancel = std::exchange(on_cancel_, nullptr)) on_cancel();
}

void Conversation::Over() {
  over_ = true;
  close_timer_.Cancel();
  if (host_ != nullptr) host_->WantFlush();
}

void Conversation::Receive(std::string_view bytes) {
  if (over_) return;
  socket_->next_layer().Receive(bytes);
  Run();
  if (host_ == nullptr || std::cmp_less_equal(arriving_.bytes(), kPooledStringBytesMax) ||
      !host_->client_memory().HasTooManyUnfinished(host_->memory_owner())) {
    return;
  }
  Close({websocket::close_code::try_again_later,
         std::string(base::TooManyUnfinishedError().message())});
  if (!dispatched_) std::string().swap(request_.body);
  Run();
}

void Conversation::Produce(OutputBuffer* out) {
  std::string& output = socket_->next_layer().output;
  if (output.size() < kSharedPieceBytesMin) {
    out->Append(output);
    output.clear();
  } else {
    PieceOwner owner;
    owner.text = std::make_shared<const std::string>(std::exchange(output, std::string()));
    out->AppendShared(*owner.text, owner);
  }
  CountMemory();
  if (wants_input()) host_->WantInput();
  if (!std::exchange(write_refused_, false) || !on_writable_) return;
  auto callback = std::exchange(on_writable_, nullptr);
  callback();
  if (Answering() && !on_writable_) on_writable_ = std::move(callback);
}

void Conversation::OnConnectionLost() {
  close_timer_.Cancel();
  over_ = true;
  host_ = nullptr;
  open_.reset();
  arriving_.Set(0);
  unanswered_.Set(0);
  unread_.Set(0);
  Cancel();
  socket_.reset();
}

}  // namespace

bool AsksForWebSocket(const Http1Request& head) { return websocket::is_upgrade(HandshakeOf(head)); }

std::shared_ptr<ProtocolSession> NewWebSocketSession(const Http1Options* options, SessionHost* host,
                                                     const Http1Request& request,
                                                     const Http1BodyRule& rule) {
  std::shared_ptr<Conversation> conversation;
  try {
    conversation = std::make_shared<Conversation>(options, host, request, rule);
  } catch (const boost::system::system_error& error) {
    ETCDD_LOG(kWarn, "cannot serve a WebSocket", {{"error", error.what()}});
    return nullptr;
  }
  conversation->Start(request);
  return conversation;
}

}  // namespace etcdd::net
