// An Http1Session in memory: bodies in pieces, answers of shared pieces, and what is refused.

#include "server/net/http1/http1_session.h"

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/base/bytes.h"
#include "server/net/limits.h"
#include "tests/server/net/http1_fixture.h"

namespace etcdd::net {
namespace {

using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

// As Go's net/url has it.
TEST(RequestTargetTest, UrlsOfProxies) {
  for (const char* target : {"http://a%25b/",
                             "http://a%80b/",
                             "http://a%c3%a9b/",
                             "http://a<b>/",
                             "http://a\"b/",
                             "http://a:1/",
                             "http://a:/",
                             "http://[::1]/",
                             "http://[::1]:1/",
                             "http://u@a/",
                             "http://u:p@a/",
                             "http://u%40@a/",
                             "http://u@b@a/",
                             "http://a]/",
                             "http://[fe80::1%25en0]/",
                             "http://a?b",
                             "http://",
                             "http:///x",
                             "http://\xc3\xa9/",
                             "http://a!$&'()*+,;=b/"}) {
    EXPECT_TRUE(IsRequestTarget(target)) << target;
  }
  for (const char* target :
       {"http://a%2Fb/",  "http://a%7fb/", "http://a%zz/",          "http://a%2/",
        "http://a b/",    "http://a\\b/",  "http://a^b/",           "http://a`b/",
        "http://a{b/",    "http://a|b/",   "http://a:b/",           "http://a:1:2/",
        "http://[::1]x/", "http://[::1",   "http://::1/",           "http://u<@a/",
        "http://[a]/",    "http://[a/",    "http://[fe80::1%en0]/", "http://a%2F?b",
        "http://a#b/",    "http://a/%zz",  "http://[::1]:x/",       "x://a%41/",
        "1http://a/",     "http://a[b]/",  "http://x[::1]/"}) {
    EXPECT_FALSE(IsRequestTarget(target)) << target;
  }
}

// Each verdict is etcd's.
TEST(Http1HeadTest, FieldsAreReadAsByGo) {
  using Outcome = Http1HeadParser::Outcome;
  const auto read = [](const std::string& fields, Http1HeadParser* parser) {
    std::string input;
    Outcome outcome = Outcome::kNeedMore;
    for (const char byte : "POST / HTTP/1.2\r\n" + fields + "\r\n\r\n") {
      input.push_back(byte);
      if (outcome == Outcome::kNeedMore) outcome = parser->Read(&input);
    }
    return outcome;
  };
  for (const char* fields : {"Connection: a b", "Connection: \x80/", "Proxy-Connection: \"x\"",
                             "Content-Length: 014", "Content-Length: 1\r\nContent-Length: 1"}) {
    Http1HeadParser parser;
    EXPECT_EQ(read(fields, &parser), Outcome::kDone) << fields;
    EXPECT_TRUE(parser.keep_alive()) << fields;
  }
  for (const char* fields :
       {"Content-Length: 1, 1", "Content-Length: 1\r\nContent-Length: 01", "Content-Length: +1",
        "Content-Length:", "a b: 1", "a : 1", ": 1", " a: 1", "a: \x7f", "a: b\rc"}) {
    Http1HeadParser parser;
    EXPECT_EQ(read(fields, &parser), Outcome::kMalformed) << fields;
  }
  const std::string more(9000, 'b');
  Http1HeadParser parser;
  ASSERT_EQ(read("Connection: a/b, Close\nExpect: a, 100-continue\nX: a\r\n\t" + more, &parser),
            Outcome::kDone);
  EXPECT_FALSE(parser.keep_alive());
  EXPECT_TRUE(parser.expects_continue());
  EXPECT_EQ(parser.head().header("X"), "a " + more);
}

TEST_F(Http1SessionTest, ABodyMayPauseAsLongAsItsRuleSays) {
  Receive("POST /patient HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n");
  Advance(absl::Hours(24));
  Receive("1\r\nb\r\n");
  Advance(absl::Hours(24));
  EXPECT_EQ(cancelled_, 0);
  EXPECT_EQ(body_, "ab");
  // Only that body: the next request has to arrive in time again.
  Receive("0\r\n\r\n");
  exchange().Respond({});
  Receive("GET / HTTP/1.1\r\nHost: h\r\nslow: ");
  Advance(absl::Minutes(10));
  EXPECT_TRUE(session_->finished());
}

TEST_F(Http1SessionTest, OneFieldMayBeLong) {
  const std::string value(1'000'000, 'v');
  Receive("GET / HTTP/1.1\r\nHost: h\r\nLong: " + value + "\r\nLast: 1\r\n\r\n");
  ASSERT_EQ(exchanges_.size(), 1u);
  EXPECT_EQ(exchange().request().header("long"), value);
  EXPECT_EQ(exchange().request().header("last"), "1");
}

// Each piece is a whole number of fields, so that none of them waits to be parsed.
TEST_F(Http1SessionTest, ManyFieldsTogetherHaveALimit) {
  const std::string field = "Name: " + std::string(1000, 'v') + "\r\n";
  Receive("GET / HTTP/1.1\r\nHost: h\r\n");
  int sent = 0;
  while (sent < 2000 && output_.empty()) {
    Receive(field);
    ++sent;
  }
  EXPECT_THAT(TakeOutput(), StartsWith("HTTP/1.1 431 "));
  EXPECT_GT(sent, 1000);
  EXPECT_LT(sent, 1100);
  EXPECT_THAT(exchanges_, IsEmpty());
}

TEST_F(Http1SessionTest, LinesMayEndInLineFeedsAlone) {
  std::string lines = "GET /a HTTP/1.1\nHost: h\r\n";
  for (int i = 0; i < 200'000; ++i) lines += "a:\n";
  for (const size_t piece : {lines.size(), size_t{1000}}) {
    for (size_t at = 0; at < lines.size(); at += piece) Receive(lines.substr(at, piece));
    Receive("Last: 1\n");
    Receive("\nPOST");
    ASSERT_FALSE(exchanges_.empty());
    EXPECT_EQ(exchange().request().headers.size(), 200'002u);
    EXPECT_EQ(exchange().request().header("last"), "1");
    exchanges_.clear();
    NewSession();
  }
}

TEST_F(Http1SessionTest, DrainWaitsForAnAnswerButNotForAStream) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n\r\na");
  exchange().StartStream({});
  session_->Drain();
  EXPECT_EQ(cancelled_, 1);
  EXPECT_TRUE((Turn(), session_->finished()));
  NewSession();
  Receive("GET / HTTP/1.1\r\nHost: h\r\n\r\n");
  session_->Drain();
  EXPECT_FALSE(session_->finished());
  exchange().Respond({});
  EXPECT_TRUE((Turn(), session_->finished()));
}

TEST_F(Http1SessionTest, ABodyInPiecesArrivesAsItComes) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n");
  ASSERT_EQ(exchanges_.size(), 1u) << "at the header";
  EXPECT_THAT(exchange().request().body, IsEmpty());
  Receive("3\r\nabc\r\n2\r\nd");
  EXPECT_EQ(body_, "abcd");
  Receive("e\r\n");
  EXPECT_EQ(ends_, 0);
  Receive("0\r\n\r\nGET /next HTTP/1.1\r\nHost: h\r\n\r\n");
  EXPECT_EQ(body_, "abcde");
  EXPECT_EQ(ends_, 1);
  EXPECT_EQ(exchanges_.size(), 1u) << "the next request waits for the answer";
  exchange().Respond({204, "", {}, ""});
  Turn();
  EXPECT_EQ(exchanges_.size(), 2u);
  EXPECT_THAT(TakeOutput(), StartsWith("HTTP/1.1 204 No Content\r\n"));
  EXPECT_FALSE(session_->finished());
}

TEST_F(Http1SessionTest, LengthsKnownAndZero) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\n\r\nab");
  EXPECT_EQ(body_, "ab");
  Receive("cde");
  EXPECT_EQ(body_, "abcde");
  EXPECT_EQ(ends_, 1);
  exchange().Respond({204, "", {}, ""});
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n");
  EXPECT_EQ(ends_, 2);
  exchange().Respond({204, "", {}, ""});
  Turn();
  EXPECT_EQ(exchanges_.size(), 2u);
}

TEST_F(Http1SessionTest, ARequestBehindAnEmptyBodyInPiecesWaits) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\n"
          "Content-Length: 0\r\n\r\nGET /next HTTP/1.1\r\nHost: h\r\n\r\n");
  EXPECT_EQ(ends_, 1);
  ASSERT_EQ(exchanges_.size(), 1u);
  exchange().Respond({});
  Turn();
  ASSERT_EQ(exchanges_.size(), 2u);
  EXPECT_EQ(exchange().request().target, "/next");
}

TEST_F(Http1SessionTest, AHugeLengthReservesNothing) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nContent-Length: 900000000000\r\n\r\nab");
  EXPECT_EQ(body_, "ab");
}

TEST_F(Http1SessionTest, AHeldBodyIsNotReadAndNotLost) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nContent-Length: 1000000\r\n\r\n");
  exchange().HoldBody(true);
  const std::string piece(50'000, 'x');
  size_t sent = 0;
  while (session_->wants_input()) {
    Receive(piece);
    sent += piece.size();
    ASSERT_LT(sent, 200'000u) << "held: memory would grow";
  }
  EXPECT_EQ(body_.size(), 0u);
  Advance(absl::Minutes(10));
  EXPECT_EQ(cancelled_, 0) << "a held sender is not to blame for the time";
  exchange().HoldBody(false);
  Turn();
  EXPECT_EQ(body_.size(), sent);
  EXPECT_TRUE(session_->wants_input());
}

TEST_F(Http1SessionTest, NothingIsReadBeforeItIsAskedFor) {
  collect_ = false;
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\n"
          "Content-Length: 3\r\nExpect: 100-continue\r\n\r\nabc");
  EXPECT_THAT(TakeOutput(), IsEmpty());
  Collect(exchanges_.back());
  EXPECT_EQ(body_, "") << "not from within ReadBody";
  Turn();
  EXPECT_EQ(body_, "abc");
  EXPECT_EQ(TakeOutput(), "HTTP/1.1 100 Continue\r\n\r\n");
}

TEST_F(Http1SessionTest, AnAnswerBeforeTheEndOfTheBodyEndsTheConnection) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nContent-Length: 100\r\n\r\nabc");
  exchange().Respond({412, "text/plain", {}, "no"});
  Receive("more of the body");
  EXPECT_THAT(TakeOutput(), HasSubstr("Connection: close\r\n\r\nno"));
  EXPECT_TRUE(session_->finished());
  EXPECT_EQ(body_, "abc");
  EXPECT_EQ(cancelled_, 0);
}

TEST_F(Http1SessionTest, ASenderThatStopsIsGivenUp) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nContent-Length: 100\r\n\r\nabc");
  Advance(absl::Minutes(4));
  Receive("d");
  Advance(absl::Minutes(4));
  EXPECT_EQ(cancelled_, 0);
  Advance(absl::Minutes(2));
  EXPECT_EQ(cancelled_, 1);
  EXPECT_TRUE(session_->finished());
}

TEST_F(Http1SessionTest, ALostConnectionCancels) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nContent-Length: 100\r\n\r\nabc");
  session_->OnConnectionLost();
  EXPECT_EQ(cancelled_, 1);
  EXPECT_EQ(ends_, 0);
  exchange().Respond({204, "", {}, ""});  // to nobody
}

TEST_F(Http1SessionTest, BrokenChunksCancelAndAreRefused) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\n"
          "Transfer-Encoding: chunked\r\n\r\n3\r\nabcXX\r\n\r\n");
  EXPECT_EQ(cancelled_, 1);
  EXPECT_THAT(TakeOutput(), StartsWith("HTTP/1.1 400 "));
  EXPECT_TRUE(session_->finished());
}

TEST_F(Http1SessionTest, AWholeBodyHasTheLimitOfItsPath) {
  Receive("POST /whole HTTP/1.1\r\nHost: h\r\nContent-Length: 10\r\n\r\n0123456789");
  ASSERT_EQ(exchanges_.size(), 1u);
  EXPECT_EQ(exchange().request().body, "0123456789");
  exchange().Respond({204, "", {}, ""});
  Turn();
  TakeOutput();
  Receive("POST /whole HTTP/1.1\r\nHost: h\r\nContent-Length: 11\r\n\r\n");
  EXPECT_THAT(TakeOutput(), StartsWith("HTTP/1.1 413 "));
  EXPECT_EQ(exchanges_.size(), 1u);
}

TEST_F(Http1SessionTest, AnEmptyChunkedBodyByteByByte) {
  for (const char* body : {"0\r\n\r\n", "1\r\na\r\n0\r\n\r\n", "0\r\nTrailer: t\r\n\r\n"}) {
    Receive("POST /whole HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n");
    const size_t before = exchanges_.size();
    for (const char* byte = body; *byte != '\0'; ++byte) {
      EXPECT_EQ(exchanges_.size(), before) << body;
      Receive({byte, 1});
    }
    ASSERT_EQ(exchanges_.size(), before + 1) << body;
    exchange().Respond({});
    Turn();
    EXPECT_THAT(TakeOutput(), ::testing::StartsWith("HTTP/1.1 200 OK"));
  }
}

// What a network cuts off the end of a chunk does not wait for the next one.
TEST_F(Http1SessionTest, TheLastBytesOfAChunkComeAtOnce) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n");
  Receive("9\r\nabcdef");
  Receive("g");
  Receive("hi");
  EXPECT_EQ(body_, "abcdefghi");
  Receive("\r\n1\r\n");
  Receive("j");
  EXPECT_EQ(body_, "abcdefghij");
  Receive("\r\n0\r\n\r\n");
  EXPECT_EQ(ends_, 1);
}

TEST_F(Http1SessionTest, LinesThatEndWithLfAlone) {
  for (const char* text : {"POST /whole HTTP/1.1\nHost: h\nContent-Length: 3\n\na\nb",
                           "POST /whole HTTP/1.1\r\nHost: h\nContent-Length: 3\r\n\na\nb"}) {
    const size_t before = exchanges_.size();
    for (const char* byte = text; *byte != '\0'; ++byte) Receive({byte, 1});
    ASSERT_EQ(exchanges_.size(), before + 1) << text;
    EXPECT_EQ(exchange().request().body, "a\nb");
    exchange().Respond({});
    Receive(text);
    ASSERT_EQ(exchanges_.size(), before + 2) << text;
    EXPECT_EQ(exchange().request().body, "a\nb");
    exchange().Respond({});
    Turn();
  }
}

TEST_F(Http1SessionTest, AnIdleClientMayStay) {
  Receive("GET /whole HTTP/1.1\r\nHost: h\r\n\r\n");
  exchange().Respond({});
  Advance(absl::Hours(24));
  EXPECT_FALSE(session_->finished());
  Receive("GET /whole HTTP/1.1\r\n");
  Advance(absl::Minutes(6));
  EXPECT_TRUE(session_->finished());
}

TEST_F(Http1SessionTest, AChunkedBodyHasTheLimitToo) {
  Receive("POST /whole HTTP/1.1\r\nHost: h\r\n"
          "Transfer-Encoding: chunked\r\n\r\n6\r\n012345\r\n6\r\n0");
  EXPECT_THAT(TakeOutput(), StartsWith("HTTP/1.1 413 "));
  EXPECT_THAT(exchanges_, IsEmpty());
}

TEST_F(Http1SessionTest, ChunksOfManyPiecesAreNotJoined) {
  Receive("GET /stream HTTP/1.1\r\nHost: h\r\n\r\n");
  exchange().StartStream({});
  const base::Bytes big = base::Bytes::Copy(std::string(10'000, 'x'));
  OutputBuffer chunk;
  PieceOwner owner;
  owner.bytes = big;
  chunk.Append("head ");
  chunk.AppendShared(big.view(), owner);
  chunk.Append(" tail");
  EXPECT_TRUE(exchange().WriteChunk(&chunk));
  EXPECT_TRUE(chunk.empty());
  session_->Produce(&produced_);
  iovec vectors[8];
  const int count = produced_.Vectors(vectors, 8);
  ASSERT_EQ(count, 3);
  EXPECT_EQ(vectors[1].iov_base, big.view().data());
  EXPECT_THAT(produced_.ToString(),
              EndsWith("\r\n\r\n271a\r\nhead " + std::string(big.view()) + " tail\r\n"));
  produced_.Clear();
  exchange().End();
  Turn();
  EXPECT_EQ(TakeOutput(), "0\r\n\r\n");
}

// Other connections have their turn between its pieces.
TEST_F(Http1SessionTest, ALongAnswerLeavesInBoundedPieces) {
  turn_of_pushes_ = false;
  Receive("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  Http1Response response;
  response.body = std::string(5 * kWriteBytesMax, 'x') + "end";
  exchange().Respond(std::move(response));
  session_->Produce(&produced_);
  EXPECT_TRUE(produced_.empty());
  EXPECT_TRUE(wants_push_);
  turn_of_pushes_ = true;
  std::string answer;
  for (int pieces = 0; pieces < 6; ++pieces) {
    session_->Produce(&produced_);
    EXPECT_GT(produced_.size(), 0u);
    EXPECT_LE(produced_.size(), kWriteBytesMax);
    answer += produced_.ToString();
    produced_.Clear();
  }
  session_->Produce(&produced_);
  EXPECT_TRUE(produced_.empty());
  EXPECT_EQ(answer.size() - answer.find("\r\n\r\n") - 4, 5 * kWriteBytesMax + 3);
  EXPECT_THAT(answer, EndsWith("xend"));
}

TEST_F(Http1SessionTest, AStreamThatIsNotTakenSaysSoOnce) {
  Receive("GET /stream HTTP/1.1\r\nHost: h\r\n\r\n");
  blocked_ = true;
  exchange().StartStream({});
  std::vector<int> log;
  exchange().OnWritable([&] { log.push_back(1); });
  bool more = true;
  for (int i = 0; i < 20 && more; ++i) more = exchange().Write(std::string(100'000, 'y'));
  EXPECT_FALSE(more);
  Turn();
  EXPECT_THAT(log, IsEmpty());
  blocked_ = false;
  Turn();
  EXPECT_THAT(log, ElementsAre(1));
}

TEST_F(Http1SessionTest, AnExchangeMayEndInsideItsOwnCallbacks) {
  Receive("GET /stream HTTP/1.1\r\nHost: h\r\n\r\n");
  blocked_ = true;
  exchange().StartStream({});
  std::weak_ptr<Http1Exchange> weak = exchanges_.back();
  exchange().OnWritable([held = exchanges_.back()] { held->End(); });
  while (exchange().Write(std::string(100'000, 'y'))) {
  }
  exchanges_.clear();
  blocked_ = false;
  Turn();
  EXPECT_TRUE(weak.expired()) << "its callbacks let go of it";
  EXPECT_THAT(TakeOutput(), EndsWith("\r\n0\r\n\r\n"));
}

TEST_F(Http1SessionTest, ExactlyOneHost) {
  for (const std::string_view hosts : {"", "Host: a\r\nHost: b\r\n"}) {
    NewSession();
    Receive("GET / HTTP/1.1\r\n" + std::string(hosts) + "\r\n");
    EXPECT_TRUE(exchanges_.empty());
    EXPECT_THAT(TakeOutput(), StartsWith("HTTP/1.1 400"));
  }
  NewSession();
  Receive("GET / HTTP/1.0\r\n\r\n");
  EXPECT_EQ(exchanges_.size(), 1u);
}

TEST_F(Http1SessionTest, WhatGoRefusesInAHeader) {
  const std::pair<const char*, const char*> cases[] = {
      {"GET a HTTP/1.1\r\nHost: h\r\n", "400"},
      {"GET /%zz HTTP/1.1\r\nHost: h\r\n", "400"},
      {"GET /%2 HTTP/1.1\r\nHost: h\r\n", "400"},
      {"GET 1p://h/ HTTP/1.1\r\nHost: h\r\n", "400"},
      {"GET / HTTP/1.1\r\nHost: a/b\r\n", "400"},
      {"GET / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: gzip, chunked\r\n", "501"},
      {"GET / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: identity\r\n", "501"},
      {"GET / HTTP/1.1\r\nHost: h\r\nExpect: 200-ok\r\n", "417"},
  };
  for (const auto& [head, status] : cases) {
    NewSession();
    Receive(std::string(head) + "\r\n");
    EXPECT_TRUE(exchanges_.empty()) << head;
    EXPECT_THAT(TakeOutput(), StartsWith(std::string("HTTP/1.1 ") + status)) << head;
    EXPECT_TRUE(session_->finished());
  }
  for (const char* target : {"/%41?%zz", "/\"<\xc3", "*", "ftp://h/"}) {
    NewSession();
    Receive(std::string("GET ") + target + " HTTP/1.1\r\nHost: [fe80::1%25a]:1\r\n\r\n");
    EXPECT_EQ(exchanges_.size(), 1u) << target;
    exchanges_.clear();
  }
}

// As of a request that keeps a lease alive: its connection serves the next one.
TEST_F(Http1SessionTest, AnAnswerToTheWholeBodyLeavesTheConnection) {
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\n{}");
  exchange().Respond({});
  Turn();
  EXPECT_THAT(TakeOutput(), ::testing::Not(HasSubstr("Connection")));
  Receive("GET /whole HTTP/1.1\r\nHost: h\r\n\r\n");
  EXPECT_EQ(exchanges_.size(), 2u);
  exchange().Respond({});
  collect_ = false;
  Receive("POST /pieces HTTP/1.1\r\nHost: h\r\nContent-Length: 2\r\n\r\n{}");
  exchange().Respond({});
  Turn();
  EXPECT_THAT(TakeOutput(), ::testing::Not(HasSubstr("Connection")));
}

TEST_F(Http1SessionTest, ATargetWithItsHost) {
  NewSession();
  Receive("GET http://b.example:1/path?query HTTP/1.1\r\nHost: a\r\n\r\n");
  ASSERT_EQ(exchanges_.size(), 1u);
  EXPECT_EQ(exchange().request().target, "/path?query");
  EXPECT_EQ(exchange().request().header("Host"), "b.example:1");
}

TEST_F(Http1SessionTest, AClientThatTakesNothingIsLetGoWhenOthersNeedTheMemory) {
  session_->SetOutputBlocked(true);
  Advance(3 * kAbandonedReplyTime);
  EXPECT_FALSE(session_->failed());
  memory_.reads_wait = true;
  session_->SetOutputBlocked(true);  // it has taken a part
  Advance(kAbandonedReplyTime / 2);
  EXPECT_FALSE(session_->failed());
  session_->SetOutputBlocked(false);
  Advance(kAbandonedReplyTime);
  EXPECT_FALSE(session_->failed());
  session_->SetOutputBlocked(true);
  Advance(kAbandonedReplyTime);
  EXPECT_TRUE(session_->failed());
}

TEST_F(Http1SessionTest, PipelinedRequestsYieldAfterTheirTimeSlice) {
  int answered = 0;
  handler_ = [&](const std::shared_ptr<Http1Exchange>& each) {
    ++answered;
    clock_.Advance(kReceiveTimeMax);
    each->Respond({});
  };
  const std::string get = "GET /whole HTTP/1.1\r\nHost: h\r\n\r\n";
  session_->Receive(get + get + get);
  EXPECT_EQ(answered, 1);
  EXPECT_FALSE(session_->wants_input());
  session_->OnEndOfInput();
  session_->Produce(&produced_);
  loop_.RunTurn(absl::ZeroDuration());
  EXPECT_EQ(answered, 2);
  Turn();
  EXPECT_EQ(answered, 3);
  EXPECT_TRUE(session_->finished());
}

TEST_F(Http1SessionTest, ADrainWaitsForAFiniteStream) {
  Receive("GET /whole HTTP/1.1\r\nHost: h\r\n\r\n");
  Http1Response head;
  head.finite = true;
  exchange().StartStream(head);
  session_->Drain();
  exchange().Write("rest");
  exchange().End();
  Turn();
  EXPECT_EQ(cancelled_, 0);
  EXPECT_THAT(TakeOutput(), HasSubstr("rest\r\n0\r\n\r\n"));
  EXPECT_TRUE(session_->finished());
}

}  // namespace
}  // namespace etcdd::net
