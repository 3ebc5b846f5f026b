// What servers answer to our clients: the one for HTTP/1.1, the one for gRPC, and the resolver.
// The first byte says in which pieces an answer arrives; they make no difference.

#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <array>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/base/check.h"
#include "server/discovery/dns_resolver.h"
#include "server/net/http1/http1_client.h"
#include "server/net/http2/grpc_link.h"
#include "tests/fuzz/driver.h"
#include "tests/support/fake_clock.h"
#include "tests/support/temp_dir.h"

namespace etcdd::testing {
namespace {

// The far end of a connection without a socket. It drops what the client writes.
class ScriptedServer {
 public:
  explicit ScriptedServer(net::EventLoop* loop) : loop_(loop) {}

  std::unique_ptr<net::ByteStream> NewStream() { return std::make_unique<Stream>(this); }
  bool connected() const { return client_ != nullptr; }

  void Say(std::string_view bytes, size_t step) {
    for (size_t at = 0; at < bytes.size() && connected(); at += step) {
      unread_ = bytes.substr(at, step);
      while (!unread_.empty() && connected()) client_->OnReady(EPOLLIN);
    }
    loop_->RunTurn(absl::ZeroDuration());
  }
  void HangUp() {
    hung_up_ = true;
    if (connected()) client_->OnReady(EPOLLIN | EPOLLRDHUP);
    loop_->RunTurn(absl::ZeroDuration());
  }

 private:
  struct Stream final : net::ByteStream {
    explicit Stream(ScriptedServer* far_end) : server(far_end) {}
    net::IoResult Read(char* into, size_t capacity, size_t* count) override {
      *count = server->unread_.copy(into, capacity);
      server->unread_.remove_prefix(*count);
      if (*count > 0) return net::IoResult::kOk;
      return server->hung_up_ ? net::IoResult::kClosed : net::IoResult::kWouldBlock;
    }
    net::IoResult Write(net::OutputBuffer* output) override {
      output->Clear();
      return net::IoResult::kOk;
    }
    void ShutdownWrite() override {}
    int fd() const override { return -1; }
    void Watch(net::EventLoop*, net::IoHandler* handler) override { server->client_ = handler; }
    void Unwatch(net::EventLoop*, net::IoHandler*) override { server->client_ = nullptr; }

    ScriptedServer* const server;
  };

  net::EventLoop* const loop_;
  net::IoHandler* client_ = nullptr;
  std::string_view unread_;
  bool hung_up_ = false;
};

// Checks the order of its callbacks.
struct Http1Answer final : net::Http1AnswerHandler {
  void OnHead(int code, const net::Http1Headers& fields) override {
    ETCDD_CHECK(status == 0 && !over);
    status = code;
    headers = fields;
  }
  void OnBody(std::string_view piece) override {
    ETCDD_CHECK(status != 0 && !over);
    body += piece;
  }
  void OnEnd() override {
    ETCDD_CHECK(status != 0 && !std::exchange(over, true));
    whole = true;
  }
  void OnFailed(const absl::Status& failure) override {
    ETCDD_CHECK(absl::IsUnavailable(failure) && !std::exchange(over, true));
  }

  int status = 0;
  net::Http1Headers headers;
  std::string body;
  bool over = false;
  bool whole = false;
};

// The client insists on dialling. It dials a socket of this object, and gets the scripted stream
// where it expects TLS.
class Http1Asker {
 public:
  Http1Asker() {
    target_.tls = true;
    target_.path = folder_.path() + "/socket";
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    ETCDD_CHECK(target_.path.size() < sizeof address.sun_path);
    target_.path.copy(address.sun_path, target_.path.size());
    ETCDD_CHECK(::bind(listener_, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0);
    ETCDD_CHECK(::listen(listener_, 1) == 0);
  }
  ~Http1Asker() { ::close(listener_); }

  Http1Answer Ask(const char* method, std::string_view reply, size_t step) {
    ScriptedServer server(&loop_);
    server_ = &server;
    Http1Answer answer;
    const auto client = net::Http1Client::New({&dialer_, target_});
    net::Http1ClientRequest request;
    request.method = method;
    client->Send(std::move(request), &answer);
    while (!server.connected()) {
      ETCDD_CHECK(!answer.over);
      loop_.RunTurn(absl::ZeroDuration());
    }
    server.Say(reply, step);
    server.HangUp();
    ETCDD_CHECK(answer.over);
    return answer;
  }

 private:
  std::unique_ptr<net::ByteStream> Replace(int fd) {
    ::close(::accept(listener_, nullptr, nullptr));
    ::close(fd);
    return server_->NewStream();
  }

  const TempDir folder_;
  const int listener_ = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  net::DialTarget target_;
  ScriptedServer* server_ = nullptr;
  const FakeClock clock_;
  net::EventLoop loop_{&clock_};
  net::Dialer dialer_{{&loop_, [this](int fd, const net::DialTarget&) { return Replace(fd); }}};
};

bool FuzzHttp1Client(std::string_view input) {
  static Http1Asker asker;
  const size_t choice = TakeByte(&input);
  const char* const method = choice % 8 == 7 ? "HEAD" : "GET";
  const Http1Answer at_once = asker.Ask(method, input, input.size());
  const Http1Answer in_pieces = asker.Ask(method, input, choice / 8 + 1);
  ETCDD_CHECK(at_once.whole == in_pieces.whole);
  if (!at_once.whole) return false;
  ETCDD_CHECK(at_once.status == in_pieces.status && at_once.headers == in_pieces.headers);
  ETCDD_CHECK(at_once.body == in_pieces.body);
  return true;
}

constexpr size_t kLinkMessageBytesMax = 1000;

struct GrpcAnswer final : net::AnswerHandler {
  void OnMessage(std::string_view message) override {
    ETCDD_CHECK(!over && message.size() <= kLinkMessageBytesMax);
    messages.emplace_back(message);
  }
  void OnEnd(net::RequestEnd end) override {
    ETCDD_CHECK(!std::exchange(over, true));
    ETCDD_CHECK(!end.status.ok() || (!end.lost && !end.untouched));
    ok = end.status.ok();
  }

  std::vector<std::string> messages;
  bool over = false;
  bool ok = false;
};

struct LinkOwner final : net::GrpcLink::Owner {
  void OnLinkReady(net::GrpcLink*) override { ETCDD_CHECK(!std::exchange(was_ready, true)); }
  void OnLinkClosing(net::GrpcLink*, const absl::Status&, bool over) override {
    ETCDD_CHECK(!std::exchange(is_over, over));
  }

  bool was_ready = false;
  bool is_over = false;
};

// The answers to a request that is sent whole, to one that stays open, and to one that is held and
// waits for its window.
std::array<GrpcAnswer, 3> AskOverLink(std::string_view frames, size_t step) {
  static const FakeClock clock;
  static net::EventLoop loop(&clock);
  static const net::ReceiveBuffer buffer;
  ScriptedServer server(&loop);
  LinkOwner owner;
  std::array<GrpcAnswer, 3> answers;
  net::GrpcLink link(&loop, &buffer, &owner, server.NewStream(),
                     {"member:2379", false, kLinkMessageBytesMax});
  constexpr std::string_view kSettings("\0\0\0\4\0\0\0\0\0", 9);
  server.Say(kSettings, kSettings.size());
  const net::RequestStart start{"/etcdserverpb.KV/Range", {}};
  const int32_t whole = link.Open(start, &answers[0]);
  link.Send(whole, "request");
  link.CloseSend(whole);
  link.Send(link.Open(start, &answers[1]), "first");
  static const std::string kLong(70'000, 'v');
  const int32_t held = link.Open(start, &answers[2]);
  link.Hold(held, true);
  link.Send(held, "head", kLong);
  loop.RunTurn(absl::ZeroDuration());
  server.Say(frames, step);
  server.HangUp();
  ETCDD_CHECK(owner.is_over);
  return answers;
}

// Each request ends once, whatever the frames are.
bool FuzzGrpcLink(std::string_view input) {
  const size_t step = TakeByte(&input) + 1;
  const auto at_once = AskOverLink(input, input.size());
  const auto in_pieces = AskOverLink(input, step);
  for (size_t i = 0; i < at_once.size(); ++i) {
    ETCDD_CHECK(at_once[i].over && in_pieces[i].over);
    ETCDD_CHECK(at_once[i].ok == in_pieces[i].ok && at_once[i].messages == in_pieces[i].messages);
  }
  return at_once[0].ok;
}

bool FuzzDnsAnswer(std::string_view input) {
  const auto records = discovery::ParseSrvAnswer(input, "a.example");
  if (!records.ok()) return false;
  ETCDD_CHECK(!records->empty());
  for (const discovery::SrvRecord& record : *records) ETCDD_CHECK(!record.target.empty());
  return true;
}

const Target kHttp1ClientTarget("http1_client", FuzzHttp1Client);
const Target kGrpcLinkTarget("grpc_link", FuzzGrpcLink);
const Target kDnsAnswerTarget("dns_answer", FuzzDnsAnswer);

}  // namespace
}  // namespace etcdd::testing
