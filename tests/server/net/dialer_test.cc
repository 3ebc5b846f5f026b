#include "server/net/dialer.h"

#include <string>

#include "absl/time/time.h"
#include "gtest/gtest.h"
#include "server/net/event_loop.h"
#include "tests/support/fake_clock.h"

namespace etcdd::net {
namespace {

// A stalled loop runs the attempt's timer before its first step. That step would fail at once:
// the path is too long for a socket, and the dialer has no TLS.
TEST(DialerTest, AnAttemptThatExpiresBeforeItsFirstStepReportsOnce) {
  const std::string urls[] = {"unix://" + std::string(200, 'x'), "https://127.0.0.1:1"};
  for (const std::string& url : urls) {
    testing::FakeClock clock;
    EventLoop loop(&clock);
    Dialer dialer({&loop});
    int reports = 0;
    const auto attempt =
        dialer.Dial(*ParseDialUrl(url), absl::Seconds(2), [&reports](const Dialer::Result& result) {
          ++reports;
          EXPECT_FALSE(result.ok());
        });
    clock.AdvanceBy(absl::Seconds(3));
    loop.RunTurn(absl::ZeroDuration());
    EXPECT_EQ(reports, 1) << url;
  }
}

}  // namespace
}  // namespace etcdd::net
