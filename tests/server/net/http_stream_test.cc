// Requests that are not gRPC on an HTTP/2 connection: they reach the handler of HTTP/1.1 requests.

#include "server/net/http2/http_stream.h"

#include <limits>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/net/http1/http1_session.h"
#include "server/net/limits.h"
#include "tests/server/net/http2_fixture.h"

namespace etcdd::net {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

constexpr size_t kBodyBytesMax = 100'000;

Http1Response Finite() {
  Http1Response head;
  head.finite = true;
  return head;
}

class HttpStreamTest : public ::testing::Test {
 protected:
  void Connect(bool with_grpc) {
    http_.handler = &handler_;
    http_.body_policy = &policy_;
    Http2Options options;
    if (with_grpc) options.dispatcher = &echo_;
    pair_ = std::make_unique<Http2Pair>(options, 65535, &http_);
  }
  void SetUp() override { Connect(/*with_grpc=*/true); }

  static TestClient::Fields Head(std::string method, std::string path) {
    return {{":method", std::move(method)},
            {":scheme", "https"},
            {":path", std::move(path)},
            {":authority", "me:2379"},
            {"accept", "*/*"}};
  }
  // Sends a request with this body and lets it work.
  TestClient::Stream& Ask(const TestClient::Fields& head, std::string body = "") {
    const int32_t id = client().Request(head, std::move(body), true);
    pair_->Exchange();
    return client().stream(id);
  }
  // Gives the client window as it needs it, until all has arrived.
  void ReadAll(int32_t id) {
    for (int i = 0; i < 1000 && !client().stream(id).closed; ++i) {
      client().Grant(id, 60'000);
      client().Grant(0, 60'000);
      pair_->Exchange();
    }
  }
  TestClient& client() { return pair_->client; }
  Http1Exchange& exchange() { return *exchanges_.back(); }

  EchoService echo_;
  Http1Options http_;
  Http1Response response_;
  bool hold_ = false;
  std::vector<std::shared_ptr<Http1Exchange>> exchanges_;
  std::string body_;
  int ends_ = 0;
  int cancelled_ = 0;
  Http1Handler handler_ = [this](std::shared_ptr<Http1Exchange> exchange) {
    exchanges_.push_back(exchange);
    exchange->OnCancel([this] { ++cancelled_; });
    if (exchange->request().target == "/pieces") {
      exchange->ReadBody([this](std::string_view piece) {
        if (piece.empty()) ++ends_;
        body_ += piece;
      });
    } else if (!hold_) {
      exchange->Respond(response_);
    }
  };
  Http1BodyPolicy policy_ = [](const Http1Request& head) {
    Http1BodyRule rule;
    rule.in_pieces = head.target == "/pieces";
    rule.bytes_max = rule.in_pieces ? std::numeric_limits<size_t>::max() : kBodyBytesMax;
    if (rule.in_pieces) rule.pause_max = absl::InfiniteDuration();
    return rule;
  };
  std::unique_ptr<Http2Pair> pair_;
};

TEST_F(HttpStreamTest, APageAndItsRequest) {
  response_.status = 503;
  response_.content_type = "text/plain";
  response_.headers = {{"X-Content-Type-Options", "nosniff"}};
  response_.body = "no";
  auto head = Head("GET", "/health?verbose");
  head.emplace_back("grpc-metadata-a-bin", "AP8");
  head.emplace_back("grpc-timeout", "nonsense");  // for the gateway to judge
  const auto& answer = Ask(head);
  EXPECT_THAT(answer.headers,
              ElementsAre(std::pair(":status", "503"), std::pair("content-length", "2"),
                          std::pair("content-type", "text/plain"),
                          std::pair("date", "Thu, 01 Jan 1970 00:16:40 GMT"),
                          std::pair("x-content-type-options", "nosniff")));
  EXPECT_EQ(answer.data, "no");
  EXPECT_TRUE(answer.closed);
  const Http1Request& request = exchange().request();
  EXPECT_EQ(request.method, "GET");
  EXPECT_EQ(request.target, "/health?verbose");
  EXPECT_EQ(request.header("Host"), "me:2379");
  EXPECT_EQ(request.header("Accept"), "*/*");
  EXPECT_EQ(request.header("Grpc-Metadata-A-Bin"), "AP8");
  EXPECT_EQ(request.header("Grpc-Timeout"), "nonsense");
  EXPECT_EQ(request.remote, "192.0.2.1:1234");
  EXPECT_EQ(request.certificate_common_name, "client name");
}

TEST_F(HttpStreamTest, AClientThatWaitsIsToldToGoOn) {
  TestClient::Fields head = Head("POST", "/x");
  head.push_back({"expect", "100-continue"});
  const int32_t id = client().Request(head, "", false);
  pair_->Exchange();
  EXPECT_EQ(client().stream(id).headers[":status"], "100");
  client().Send(id, "body", true);
  pair_->Exchange();
  EXPECT_EQ(exchange().request().body, "body");
  EXPECT_TRUE(client().stream(id).closed);
}

TEST_F(HttpStreamTest, StandsBesideGrpcOnOneConnection) {
  response_.body = "page";
  const int32_t call = client().Call("/test.Echo/Unary", "call");
  const int32_t page = client().Request(Head("GET", "/"), "", true);
  pair_->Exchange();
  EXPECT_THAT(client().stream(call).messages(), ElementsAre("call"));
  EXPECT_EQ(client().stream(page).data, "page");
}

TEST_F(HttpStreamTest, GrpcIsAPageLikeAnyWhereItIsNotServed) {
  Connect(/*with_grpc=*/false);
  response_.status = 404;
  EXPECT_EQ(Ask(TestClient::GrpcHeaders("/test.Echo/Unary")).headers.at(":status"), "404");
}

TEST_F(HttpStreamTest, HeadHasTheLengthButNoBody) {
  response_.body = "12345";
  const auto& answer = Ask(Head("HEAD", "/"));
  EXPECT_EQ(answer.headers.at("content-length"), "5");
  EXPECT_EQ(answer.data, "");
  EXPECT_TRUE(answer.closed);
}

TEST_F(HttpStreamTest, BodiesUpToTheirLimit) {
  Ask(Head("POST", "/"), std::string(kBodyBytesMax, 'b'));
  EXPECT_EQ(exchange().request().body, std::string(kBodyBytesMax, 'b'));
  const auto& refused = Ask(Head("POST", "/"), std::string(kBodyBytesMax + 1, 'b'));
  EXPECT_EQ(refused.headers.at(":status"), "413");
  EXPECT_EQ(exchanges_.size(), 1u);
  EXPECT_EQ(Ask(Head("GET", "/")).headers.at(":status"), "200");
}

TEST_F(HttpStreamTest, ALongAnswerWaitsForItsReader) {
  response_.body = std::string(3'000'000, 'a');
  const int32_t id = client().Request(Head("GET", "/"), "", true);
  pair_->Exchange();
  EXPECT_EQ(client().stream(id).data.size(), 65535u);
  EXPECT_GT(pair_->server.session()->held_bytes(), 2'900'000u);
  ReadAll(id);
  EXPECT_EQ(client().stream(id).data, response_.body);
  EXPECT_EQ(pair_->server.session()->held_bytes(), 0u);
}

TEST_F(HttpStreamTest, AStreamedAnswerStopsWithItsReaderAndGoesOn) {
  hold_ = true;
  const int32_t id = client().Request(Head("POST", "/v3/watch"), "{}", true);
  pair_->Exchange();
  exchange().StartStream({});
  int writable = 0;
  exchange().OnWritable([&writable] { ++writable; });
  const std::string chunk(100'000, 'w');
  size_t written = 1;
  while (exchange().Write(chunk)) ++written;
  EXPECT_LE(written * chunk.size(), kStreamQueueBytesHigh + chunk.size());
  pair_->Exchange();
  EXPECT_EQ(writable, 0);
  for (int i = 0; i < 100 && writable == 0; ++i) {
    client().Grant(id, 60'000);
    client().Grant(0, 60'000);
    pair_->Exchange();
  }
  EXPECT_EQ(writable, 1);
  EXPECT_TRUE(exchange().Write("last"));
  exchange().End();
  ReadAll(id);
  EXPECT_EQ(client().stream(id).data.size(), written * chunk.size() + 4);
  EXPECT_EQ(cancelled_, 0);
}

TEST_F(HttpStreamTest, ABodyInPiecesIsHeldBackByItsReader) {
  const int32_t id = client().Request(Head("POST", "/pieces"), "one", false);
  pair_->Exchange();
  EXPECT_EQ(body_, "one");
  exchange().HoldBody(true);
  client().Send(id, std::string(5'000'000, 'x'), true);
  pair_->Exchange();
  EXPECT_EQ(body_, "one");  // the rest of the window waits here, and no more
  exchange().HoldBody(false);
  pair_->Exchange();
  EXPECT_EQ(body_.size(), 5'000'003u);
  EXPECT_EQ(ends_, 1);
  exchange().Respond({});
  pair_->Exchange();
  EXPECT_TRUE(client().stream(id).closed);
}

TEST_F(HttpStreamTest, ABodyWithoutAByteEnds) {
  Ask(Head("POST", "/pieces"));
  EXPECT_EQ(ends_, 1);
}

TEST_F(HttpStreamTest, AClientThatGoesCancels) {
  hold_ = true;
  const int32_t id = client().Request(Head("GET", "/a"), "", true);
  client().Request(Head("GET", "/b"), "", true);
  pair_->Exchange();
  client().Reset(id);
  pair_->Exchange();
  EXPECT_EQ(cancelled_, 1);
  pair_->server.LoseConnection();
  EXPECT_EQ(cancelled_, 2);
  for (const auto& each : exchanges_) {
    each->Respond(response_);  // nobody is there any more
    EXPECT_FALSE(each->Write("x"));
  }
}

TEST_F(HttpStreamTest, ARequestThatDoesNotArriveIsGivenUp) {
  const int32_t id = client().Request(Head("POST", "/"), "a", false);
  pair_->Exchange();
  pair_->server.Advance(kHttp1RequestWaitMax);
  pair_->Exchange();
  EXPECT_TRUE(client().stream(id).closed);
  EXPECT_THAT(exchanges_, IsEmpty());
}

TEST_F(HttpStreamTest, DrainWaitsForAnAnswerButNotForAStream) {
  hold_ = true;
  const int32_t page = client().Request(Head("GET", "/"), "", true);
  const int32_t stream = client().Request(Head("GET", "/"), "", true);
  pair_->Exchange();
  exchange().StartStream({});
  pair_->server.session()->Drain();
  pair_->Exchange();
  EXPECT_FALSE(pair_->server.finished());
  EXPECT_FALSE(client().stream(stream).closed);
  exchanges_[0]->Respond({});
  pair_->Exchange();
  EXPECT_EQ(client().stream(page).headers[":status"], "200");
  EXPECT_TRUE(client().stream(stream).closed);
  EXPECT_EQ(cancelled_, 1);
  EXPECT_TRUE(pair_->server.finished());
}

TEST_F(HttpStreamTest, DrainWaitsForAFiniteStream) {
  hold_ = true;
  const int32_t id = client().Request(Head("GET", "/"), "", true);
  pair_->Exchange();
  exchange().StartStream(Finite());
  pair_->server.session()->Drain();
  pair_->Exchange();
  EXPECT_FALSE(pair_->server.finished());
  exchange().Write("rest");
  exchange().End();
  pair_->Exchange();
  EXPECT_TRUE(client().stream(id).closed);
  EXPECT_EQ(cancelled_, 0);
  EXPECT_TRUE(pair_->server.finished());
}

TEST_F(HttpStreamTest, AStalledFiniteStreamIsLetGoHoweverLittleIsQueued) {
  hold_ = true;
  client().Request(Head("GET", "/"), "", true);
  pair_->Exchange();
  exchange().StartStream(Finite());
  exchange().Write(std::string(70'000, 'x'));  // a little more than the window
  pair_->Exchange();
  pair_->server.memory.reads_wait = true;
  pair_->server.Advance(2 * kAbandonedReplyTime);
  EXPECT_TRUE(pair_->server.finished());
}

}  // namespace
}  // namespace etcdd::net
