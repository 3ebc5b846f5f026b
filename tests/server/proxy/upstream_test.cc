// Requests to members played by front doors of the same process.

#include "server/proxy/upstream.h"

#include <nghttp2/nghttp2.h>

#include <functional>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/base/clock.h"
#include "server/base/retry_elsewhere.h"
#include "server/net/front_door.h"
#include "tests/server/net/echo_service.h"
#include "tests/support/reserved_port.h"

namespace {
int32_t first_stream_id = 1;
}  // namespace

// The linker's --wrap puts this in place of the library's function, so that a test needs no billion
// requests to use up the stream ids.
// NOLINTBEGIN(bugprone-reserved-identifier)
extern "C" decltype(nghttp2_session_client_new2) __real_nghttp2_session_client_new2;
extern "C" int __wrap_nghttp2_session_client_new2(nghttp2_session** session,
                                                  const nghttp2_session_callbacks* callbacks,
                                                  void* user_data, const nghttp2_option* option) {
  const int made = __real_nghttp2_session_client_new2(session, callbacks, user_data, option);
  return made != 0 ? made : nghttp2_session_set_next_stream_id(*session, first_stream_id);
}
// NOLINTEND(bugprone-reserved-identifier)

namespace etcdd::proxy {
namespace {

struct Member {
  Member(net::EventLoop* loop, const std::string& address) {
    net::FrontDoorOptions options;
    options.http2.dispatcher = &service;
    options.http2.message_bytes_max = 64 << 20;
    door = std::make_unique<net::FrontDoor>(loop, options);
    ETCDD_CHECK(door->Listen("http://" + address).ok());
  }
  net::EchoService service;
  std::unique_ptr<net::FrontDoor> door;
};

struct Answer {
  std::optional<absl::Status> status;
  std::string reply;
};

// Messages of one stream.
struct Heard final : AnswerHandler {
  void OnMessage(std::string_view message) override { bytes += message.size(); }
  void OnEnd(RequestEnd e) override { end = std::move(e); }
  size_t bytes = 0;
  std::optional<RequestEnd> end;
};

class UpstreamTest : public ::testing::Test {
 protected:
  void TearDown() override { first_stream_id = 1; }

  std::string Start() {
    std::string address = ports_.emplace_back().address();
    members_.push_back(std::make_unique<Member>(&loop_, address));
    return address;
  }

  // An address at which no member listens yet.
  std::string Vacant() { return ports_.emplace_back().address(); }
  void StartAt(const std::string& address) {
    members_.push_back(std::make_unique<Member>(&loop_, address));
  }

  // How many members get a request that each of them answers with `error`.
  int TriesUntilItFails(const absl::Status& error, bool repeatable) {
    const std::string text =
        absl::StrCat(static_cast<int>(error.code()), " ", std::string(error.message()));
    EXPECT_EQ(Answered(Ask("Fail", text, repeatable)).status,
              absl::Status(error.code(), error.message()));
    int tries = 0;
    for (const auto& member : members_) tries += std::exchange(member->service.calls, 0);
    return tries;
  }

  void Connect(const std::vector<std::string>& addresses,
               size_t waiting_bytes_max = kWaitingBytesMax) {
    Upstream::Options options;
    options.waiting_bytes_max = waiting_bytes_max;
    for (const std::string& address : addresses) {
      options.endpoints.push_back(*net::ParseDialUrl("http://" + address));
    }
    upstream_ = std::make_unique<Upstream>(&dialer_, std::move(options));
  }

  std::shared_ptr<Answer> Ask(const std::string& method, const std::string& message,
                              bool repeatable = false,
                              absl::Duration deadline = absl::InfiniteDuration()) {
    auto answer = std::make_shared<Answer>();
    upstream_->Ask({"/test.Echo/" + method, {{"token", "t"}}, deadline}, message, repeatable,
                   [answer](absl::Status status, std::string reply) {
                     answer->status = std::move(status);
                     answer->reply = std::move(reply);
                   });
    return answer;
  }

  void Until(const std::function<bool()>& condition) {
    const absl::Duration end = clock_->Monotonic() + absl::Seconds(20);
    while (!condition()) {
      ASSERT_LT(clock_->Monotonic(), end);
      loop_.RunTurn(absl::Milliseconds(1));
    }
  }

  Answer Answered(const std::shared_ptr<Answer>& answer) {
    Until([&] { return answer->status.has_value(); });
    return *answer;
  }

  const std::unique_ptr<base::Clock> clock_ = base::NewSystemClock();
  net::EventLoop loop_{clock_.get()};
  net::Dialer dialer_{{&loop_}};
  std::list<testing::ReservedPort> ports_;
  std::vector<std::unique_ptr<Member>> members_;
  std::unique_ptr<Upstream> upstream_;
};

TEST_F(UpstreamTest, RepliesAndRefusalsPassAsTheyAre) {
  Connect({Start()});
  EXPECT_EQ(Answered(Ask("Unary", "hello")).reply, "hello");
  EXPECT_EQ(Answered(Ask("Meta", "token")).reply, "t");
  const Answer refused = Answered(Ask("Fail", "5 100% gone\n"));
  EXPECT_EQ(*refused.status, absl::NotFoundError("100% gone\n"));
}

TEST_F(UpstreamTest, FieldsThatAMemberTakesOrSendsPass) {
  Connect({Start()});
  EXPECT_EQ(*Answered(Ask("Fail", "5 ends in a blank ")).status,
            absl::NotFoundError("ends in a blank "));
  const std::string token(100'000, 't');
  std::optional<std::string> reply;
  upstream_->Ask({"/test.Echo/Meta", {{"token", token}}}, "token", false,
                 [&reply](const absl::Status&, std::string text) { reply = std::move(text); });
  Until([&] { return reply.has_value(); });
  EXPECT_TRUE(reply == token);
}

TEST_F(UpstreamTest, MessagesLongerThanAllWindows) {
  Connect({Start()});
  const std::string long_message(20 << 20, 'x');
  EXPECT_EQ(Answered(Ask("Unary", long_message)).reply, long_message);
}

TEST_F(UpstreamTest, RequestsTakeTurnsAmongMembers) {
  Connect({Start(), Start()});
  Until([&] { return upstream_->connected().size() == 2; });
  for (int i = 0; i < 10; ++i) Answered(Ask("Unary", "x"));
  EXPECT_EQ(members_[0]->service.calls, 5);
  EXPECT_EQ(members_[1]->service.calls, 5);
}

TEST_F(UpstreamTest, CallsAndStreamsWaitForAMember) {
  const std::string address = Vacant();
  Connect({address});
  const auto write = Ask("Unary", "w");
  Heard heard;
  const auto stream = upstream_->Start({"/test.Echo/Stream", {}}, /*repeatable=*/false, &heard);
  stream->Send("one");
  Until([&] { return !upstream_->reachability().ok(); });
  EXPECT_TRUE(absl::StrContains(upstream_->reachability().message(), "connection refused"));
  stream->Send("two");
  stream->CloseSend();
  EXPECT_EQ(upstream_->waiting(), 2U);
  StartAt(address);
  EXPECT_EQ(Answered(write).reply, "w");
  Until([&] { return heard.end.has_value(); });
  EXPECT_TRUE(heard.end.value().status.ok());
  EXPECT_EQ(heard.bytes, 6U);
  EXPECT_EQ(upstream_->waiting(), 0U);
}

TEST_F(UpstreamTest, ARequestThatWasGivenUpIsNeverSent) {
  const std::string address = Vacant();
  Connect({address});
  const auto late = Ask("Unary", "x", false, clock_->Monotonic() + absl::Milliseconds(10));
  upstream_->Ask({"/test.Echo/Unary", {}}, "x", false, [](const absl::Status&, auto) { FAIL(); })();
  EXPECT_TRUE(absl::IsDeadlineExceeded(Answered(late).status.value()));
  StartAt(address);
  EXPECT_EQ(Answered(Ask("Unary", "later")).reply, "later");
  EXPECT_EQ(members_[0]->service.calls, 1);
}

TEST_F(UpstreamTest, WhatWaitsIsBounded) {
  const std::string address = Vacant();
  const std::string third(100'000, 'x');
  Connect({address}, 3 * third.size());
  // The second round shows that the first has given back all that it counted.
  for (int round = 0; round < 2; ++round) {
    const auto first = Ask("Unary", third);
    const auto second = Ask("Unary", third);
    EXPECT_EQ(Answered(Ask("Unary", third)).status, base::RetryElsewhere());
    Heard heard;
    const auto stream = upstream_->Start({"/test.Echo/Stream", {}}, /*repeatable=*/false, &heard);
    for (int i = 0; i < 10'000; ++i) stream->Send("");
    EXPECT_FALSE(heard.end.has_value());
    Until([&] { return heard.end.has_value(); });
    EXPECT_EQ(heard.end.value().status, base::RetryElsewhere());
    StartAt(address);
    EXPECT_EQ(Answered(first).reply, third);
    EXPECT_EQ(Answered(second).reply, third);
    EXPECT_EQ(members_[0]->service.calls, 2);
    EXPECT_EQ(members_[0]->service.messages, 0);
    members_.clear();
    Until([&] { return !upstream_->reachability().ok(); });
  }
}

TEST_F(UpstreamTest, ARefusedWriteGoesRoundTheMembersWithPauses) {
  Connect({Start(), Start()});
  Until([&] { return upstream_->connected().size() == 2; });
  const absl::Duration began = loop_.now();
  Upstream::Cancel cancel =
      upstream_->Ask({"/test.Echo/Fail", {}}, absl::StrCat("14 ", base::kRetryElsewhereText), false,
                     [](const absl::Status& status, auto) { FAIL() << status; });
  Until([&] { return members_[0]->service.calls >= 3 && members_[1]->service.calls >= 3; });
  EXPECT_GE(loop_.now() - began, 4 * kResendDelayMin);
  cancel();
}

TEST_F(UpstreamTest, AnErrorOfOneMemberIsPassedOnUnlessAnotherMayServeWithoutHarm) {
  using base::ErrorId;
  Connect({Start(), Start(), Start(), Vacant()});
  Until([&] { return upstream_->connected().size() == 3; });
  EXPECT_EQ(TriesUntilItFails(base::ApiError(ErrorId::kNoLeader), /*repeatable=*/false), 3);
  EXPECT_EQ(TriesUntilItFails(base::ApiError(ErrorId::kNoLeader), /*repeatable=*/true), 3);
  EXPECT_EQ(TriesUntilItFails(base::ApiError(ErrorId::kTimeout), /*repeatable=*/false), 1);
  EXPECT_EQ(TriesUntilItFails(base::ApiError(ErrorId::kTimeout), /*repeatable=*/true), 3);
  EXPECT_EQ(TriesUntilItFails(base::ApiError(ErrorId::kStopped), /*repeatable=*/false), 1);
  EXPECT_EQ(TriesUntilItFails(base::ApiError(ErrorId::kStopped), /*repeatable=*/true), 4);
  EXPECT_EQ(TriesUntilItFails(absl::NotFoundError("of the cluster"), /*repeatable=*/true), 1);
}

TEST_F(UpstreamTest, TheErrorOfALearnerIsPassedOnIfEveryEndpointSaysIt) {
  Connect({Start(), Start()});
  const absl::Status error = base::ApiError(base::ErrorId::kNotSupportedForLearner);
  Until([&] { return upstream_->connected().size() == 2; });
  EXPECT_EQ(TriesUntilItFails(error, /*repeatable=*/false), 2);
  // The code of etcd 3.4.
  EXPECT_EQ(TriesUntilItFails(absl::UnavailableError(error.message()), /*repeatable=*/false), 2);
}

TEST_F(UpstreamTest, AStreamWhoseAnswerHasBegunIsNotSentAgain) {
  Connect({Start(), Start()});
  Until([&] { return upstream_->connected().size() == 2; });
  Heard heard;
  const auto stream = upstream_->Start({"/test.Echo/Stream", {}}, /*repeatable=*/true, &heard);
  stream->Send("x");
  Until([&] { return heard.bytes > 0; });
  members_[members_[0]->service.messages == 1 ? 0 : 1]->door = nullptr;
  Until([&] { return heard.end.has_value(); });
  EXPECT_TRUE(heard.end.value().lost);
  EXPECT_EQ(heard.bytes, 1U);
}

TEST_F(UpstreamTest, AMemberThatSaysGoodbyeLosesNoRequest) {
  Connect({Start(), Start()});
  Until([&] { return upstream_->connected().size() == 2; });
  std::vector<std::shared_ptr<Answer>> answers;
  bool drained = false;
  for (int i = 0; i < 200; ++i) {
    answers.push_back(Ask("Unary", "x"));
    if (i == 100) members_[0]->door->Drain(absl::Seconds(5), [&] { drained = true; });
    if (i % 10 == 0) loop_.RunTurn(absl::ZeroDuration());
  }
  for (const auto& answer : answers) EXPECT_EQ(Answered(answer).reply, "x");
  Until([&] { return drained; });
}

TEST_F(UpstreamTest, AConnectionWithoutStreamIdsIsFollowedByAnother) {
  first_stream_id = INT32_MAX - 8;  // five requests
  Connect({Start()});
  Heard heard;
  const auto stream = upstream_->Start({"/test.Echo/Stream", {}}, /*repeatable=*/false, &heard);
  std::vector<std::shared_ptr<Answer>> answers;
  for (int i = 0; i < 22; ++i) answers.push_back(Ask("Unary", "at once"));
  for (const auto& answer : answers) EXPECT_EQ(Answered(answer).reply, "at once");
  for (int i = 0; i < 22; ++i) EXPECT_EQ(Answered(Ask("Unary", "in turn")).reply, "in turn");
  EXPECT_EQ(members_[0]->service.calls, 44);
  // The first connection stays for its stream, and no longer.
  stream->Send("still there");
  Until([&] { return heard.bytes > 0 && members_[0]->door->connections() == 2; });
  stream->CloseSend();
  Until([&] { return members_[0]->door->connections() == 1; });
  EXPECT_TRUE(heard.end->status.ok());
}

TEST_F(UpstreamTest, OnlyWhatMayBeRepeatedIsAskedAgainWhenItsMemberIsLost) {
  Connect({Start(), Start()});
  Until([&] { return upstream_->connected().size() == 2; });
  const auto write = Ask("Hold", "w");
  const auto other_write = Ask("Hold", "w");
  const auto read = Ask("Hold", "r", true);
  const auto other_read = Ask("Hold", "r", true);
  Until([&] {
    return members_[0]->service.held().size() == 2 && members_[1]->service.held().size() == 2;
  });
  members_[0]->service.ForgetHeld();
  members_[0]->door = nullptr;
  Until([&] { return members_[1]->service.held().size() == 3; });
  members_[1]->service.ReleaseHeld();
  EXPECT_EQ(Answered(read).reply, "r");
  EXPECT_EQ(Answered(other_read).reply, "r");
  EXPECT_NE(Answered(write).status->ok(), Answered(other_write).status->ok());
}

TEST_F(UpstreamTest, ADeadlineEndsTheRequestAtTheMemberToo) {
  Connect({Start()});
  const Answer late =
      Answered(Ask("Hold", "x", false, clock_->Monotonic() + absl::Milliseconds(50)));
  EXPECT_TRUE(absl::IsDeadlineExceeded(*late.status));
  Until([&] { return members_[0]->service.cancelled == 1; });
}

TEST_F(UpstreamTest, TheGoClientGetsNoErrorThatItRepeatsAtItsDeadline) {
  Connect({Start()});
  Until([&] { return !upstream_->connected().empty(); });  // or it would be sent away
  std::optional<absl::Status> answer;
  upstream_->Ask({"/test.Echo/Hold",
                  {{"client-api-version", "3.7"}},
                  clock_->Monotonic() + absl::Milliseconds(50)},
                 "x", /*repeatable=*/false,
                 [&answer](const absl::Status& status, const std::string&) { answer = status; });
  Until([&] { return answer.has_value(); });
  EXPECT_EQ(answer.value().message(), "etcdserver: request timed out");
}

TEST_F(UpstreamTest, AHeldAnswerWaitsAtTheMember) {
  Connect({Start()});
  Heard heard;
  const auto request = upstream_->Start({"/test.Echo/Flood", {}}, /*repeatable=*/false, &heard);
  request->Hold(true);
  request->Send("20000");
  request->CloseSend();
  for (int i = 0; i < 300; ++i) loop_.RunTurn(absl::Milliseconds(1));
  EXPECT_GT(heard.bytes, 0u);
  EXPECT_LE(heard.bytes, 2u << 20);
  request->Hold(false);
  Until([&] { return heard.end.has_value(); });
  EXPECT_TRUE(heard.end->status.ok());
  EXPECT_EQ(heard.bytes, 20000u << 10);
}

}  // namespace
}  // namespace etcdd::proxy
