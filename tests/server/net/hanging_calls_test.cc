// A loop goes on while names and files hang. Its clock stands still unless the test moves it.

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "server/net/event_loop.h"
#include "server/net/resolver.h"
#include "server/net/tls/caller_names.h"
#include "server/os/fresh_reading.h"
#include "tests/support/fake_clock.h"
#include "tests/support/held_call.h"

namespace etcdd::net {
namespace {

using ::testing::ElementsAre;

class HangingCallsTest : public ::testing::Test {
 protected:
  // A look-up, until the test goes on.
  struct Asked {
    std::optional<os::HostAnswer> answer;
    std::shared_ptr<void> waiting;
  };

  ~HangingCallsTest() override { held_->Release(); }

  void RunUntil(const std::function<bool()>& done) {
    while (!done()) loop_.RunTurn(absl::Milliseconds(1));
  }

  // Names that begin with "held" pass `held_`. The answer is what `says_` is afterwards.
  Resolver::LookUp LookUp() {
    return [held = held_, says = says_](const std::string& name) -> os::HostAnswer {
      if (absl::StartsWith(name, "held")) held->Pass();
      if (*says == kGone) return absl::NotFoundError("no such host");
      if (*says == kFails) return absl::UnavailableError("temporary failure");
      return std::vector<std::string>{"192.0.2." + std::to_string(*says)};
    };
  }
  Resolver::Options Options(Resolver::GoneNames gone_names = Resolver::GoneNames::kForget) {
    Resolver::Options options;
    options.look_up = LookUp();
    options.gone_names = gone_names;
    return options;
  }
  static std::unique_ptr<Asked> Ask(Resolver& resolver, const std::string& name) {
    auto asked = std::make_unique<Asked>();
    asked->waiting = resolver.Resolve(
        name, [into = asked.get()](const os::HostAnswer& answer) { into->answer = answer; });
    return asked;
  }
  // The first address, or the error's text.
  std::string Await(const std::unique_ptr<Asked>& asked) {
    RunUntil([&asked] { return asked->answer.has_value(); });
    const os::HostAnswer answer = asked->answer.value_or(absl::UnknownError("none"));
    return answer.ok() ? answer->front() : std::string(answer.status().message());
  }
  bool Belongs(CallerNames& names, const std::string& address,
               const std::vector<std::string>& shown) {
    std::optional<bool> belongs;
    const auto check = names.Check(address, shown, [&belongs](bool answer) { belongs = answer; });
    RunUntil([&belongs] { return belongs.has_value(); });
    return belongs.value_or(false);
  }

  static constexpr int kGone = -1;
  static constexpr int kFails = -2;
  const std::shared_ptr<testing::HeldCall> held_ = std::make_shared<testing::HeldCall>();
  const std::shared_ptr<std::atomic<int>> says_ = std::make_shared<std::atomic<int>>(1);
  testing::FakeClock clock_;
  EventLoop loop_{&clock_};
};

TEST_F(HangingCallsTest, NamesThatHangHoldUpNoOtherAndTakeOneThreadEach) {
  Resolver resolver(&loop_, Options());
  held_->Hold();
  std::vector<std::unique_ptr<Asked>> hanging;
  hanging.reserve(200);
  for (int i = 0; i < 200; ++i) hanging.push_back(Ask(resolver, "held" + std::to_string(i % 20)));
  EXPECT_EQ(Await(Ask(resolver, "good")), "192.0.2.1");
  held_->Release();
  for (const auto& asked : hanging) EXPECT_EQ(Await(asked), "192.0.2.1");
  EXPECT_EQ(held_->calls(), 20);
}

TEST_F(HangingCallsTest, TheLastGoodAddressStandsInForOneThatHangs) {
  Resolver resolver(&loop_, Options());
  EXPECT_EQ(Await(Ask(resolver, "held")), "192.0.2.1");
  held_->Hold();
  *says_ = 2;
  const auto first = Ask(resolver, "held");
  clock_.AdvanceBy(kSlowLookupTime);
  EXPECT_EQ(Await(first), "192.0.2.1");
  EXPECT_EQ(Await(Ask(resolver, "held")), "192.0.2.1") << "without another wait";
  held_->Release();
  RunUntil([&] { return Await(Ask(resolver, "held")) == "192.0.2.2"; });
}

TEST_F(HangingCallsTest, ANameThatIsGoneIsForgottenUnlessItIsToBeKept) {
  Resolver forgets(&loop_, Options());
  Resolver keeps(&loop_, Options(Resolver::GoneNames::kKeep));
  const auto both = [&](int says) {
    *says_ = says;
    return std::vector<std::string>{Await(Ask(forgets, "a")), Await(Ask(keeps, "a"))};
  };
  EXPECT_THAT(both(kFails), ElementsAre("temporary failure", "temporary failure"));
  EXPECT_THAT(both(1), ElementsAre("192.0.2.1", "192.0.2.1"));
  EXPECT_THAT(both(2), ElementsAre("192.0.2.2", "192.0.2.2"));
  EXPECT_THAT(both(kFails), ElementsAre("192.0.2.2", "192.0.2.2"));
  EXPECT_THAT(both(kGone), ElementsAre("no such host", "192.0.2.2"));
  EXPECT_THAT(both(kFails), ElementsAre("temporary failure", "192.0.2.2"));
}

TEST_F(HangingCallsTest, AResolverEndsWhileItsLookUpHangs) {
  held_->Hold();
  auto resolver = std::make_unique<Resolver>(&loop_, Options());
  const auto asked = Ask(*resolver, "held");
  RunUntil([this] { return held_->calls() == 1; });
  resolver.reset();
  held_->Release();
  clock_.AdvanceBy(kSlowLookupTime);
  loop_.RunTurn(absl::Milliseconds(20));
  EXPECT_FALSE(asked->answer.has_value());
}

TEST_F(HangingCallsTest, ACallerIsTakenByOneNameWhileItsOthersHang) {
  held_->Hold();
  const auto hangs = [look_up = LookUp()](const std::string&) { return look_up("held"); };
  CallerNames names(&loop_, {hangs, LookUp()});
  EXPECT_TRUE(Belongs(names, "192.0.2.1", {"held.example", "good.example"}));
}

TEST_F(HangingCallsTest, TheSystemKnowsThisMachine) {
  CallerNames names(&loop_);
  EXPECT_TRUE(Belongs(names, "127.0.0.1", {"localhost"}));
  EXPECT_FALSE(Belongs(names, "no address", {"localhost"}));
}

TEST_F(HangingCallsTest, AWaitEndsWithAReadingThatBeganAfterIt) {
  os::FreshReading reading([held = held_] { held->Pass(); });
  held_->Hold();
  reading.Start();
  RunUntil([this] { return held_->calls() == 1; });
  std::vector<int> seen;
  const auto see = [&] { seen.push_back(held_->calls()); };
  const auto first = reading.Await(&loop_, see);
  const auto second = reading.Await(&loop_, see);
  reading.Await(&loop_, see).reset();  // given up
  held_->Release();
  RunUntil([&seen] { return seen.size() >= 2; });
  clock_.AdvanceBy(os::kFreshReadingWaitMax);
  loop_.RunTurn(absl::ZeroDuration());
  EXPECT_THAT(seen, ElementsAre(2, 2));
}

TEST_F(HangingCallsTest, OnlyTheFirstWaitsForAReadingThatHangs) {
  os::FreshReading reading([held = held_] { held->Pass(); });
  held_->Hold();
  int done = 0;
  const auto first = reading.Await(&loop_, [&done] { ++done; });
  RunUntil([this] { return held_->calls() == 1; });
  EXPECT_EQ(done, 0);
  clock_.AdvanceBy(os::kFreshReadingWaitMax);
  RunUntil([&done] { return done == 1; });
  const auto second = reading.Await(&loop_, [&done] { ++done; });
  RunUntil([&done] { return done == 2; });
  EXPECT_EQ(held_->calls(), 1);
}

}  // namespace
}  // namespace etcdd::net
