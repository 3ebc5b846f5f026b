// The test plays the services and the member. tests/e2e/daemon/tracing_test.py has the real ones.

#include "server/rpc/tracing/tracer.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"
#include "server/apply/wire.h"
#include "tests/server/rpc/fake_call.h"
#include "tests/support/fake_clock.h"

namespace etcdd::tracing {
namespace {

using ::testing::ElementsAre;

const std::string kIds = "0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331";

TEST(TraceParent, IsReadAsTheStandardSays) {
  const Parent parent = ParseTraceParent("00-" + kIds + "-03").value_or(Parent{});
  EXPECT_EQ(parent.trace.high, 0x0af7651916cd43ddU);
  EXPECT_EQ(parent.trace.low, 0x8448eb211c80319cU);
  EXPECT_EQ(parent.span, 0xb7ad6b7169203331U);
  EXPECT_TRUE(parent.sampled);
  EXPECT_TRUE(ParseTraceParent("01-" + kIds + "-01-more").has_value());
  for (const std::string& bad :
       {std::string(), "00-" + kIds, "00-" + kIds + "-01-more", "01-" + kIds + "-011",
        "ff-" + kIds + "-01", "00-" + kIds + "-0A", "00_" + kIds + "-01",
        "00-" + std::string(32, '0') + kIds.substr(32) + "-01",
        "00-" + kIds.substr(0, 33) + std::string(16, '0') + "-01"}) {
    EXPECT_FALSE(ParseTraceParent(bad).has_value()) << bad;
  }
}

TEST(AsText, KeepsTextAndEscapesTheRest) {
  EXPECT_EQ(AsText("/é\x1b\xff\xc2\x9b"), "/é\\x1b\\xff\\xc2\\x9b");
  EXPECT_EQ(AsText(std::string(5000, '\xff')).size(), kTextBytesMax);
}

class TracerTest : public ::testing::Test, public SpanSink {
 protected:
  void Add(Span span) override {
    spans_.push_back(absl::StrCat(span.name, " ", absl::ToInt64Milliseconds(span.end - span.begin),
                                  span.error.empty() ? "" : " failed"));
  }

  static std::shared_ptr<rpc::CallTrace> Begin(Tracer& tracer, const std::string& header) {
    rpc::FakeCall call("/etcdserverpb.KV/Put", "");
    if (!header.empty()) call.headers.metadata["traceparent"] = header;
    return tracer.Begin(call);
  }

  // A traced call whose handler does this.
  void Handle(const std::function<void()>& work) {
    trace_ = Begin(tracer_, "00-" + kIds + "-01");
    const rpc::TracedHandler handler(trace_);
    work();
  }

  consensus::ProgressObserver& After(int milliseconds) {
    clock_.AdvanceBy(absl::Milliseconds(milliseconds));
    return *tracer_.observer();
  }

  std::vector<std::string> End(absl::StatusCode code = absl::StatusCode::kOk) {
    trace_->OnEnd(code, {});
    return std::exchange(spans_, {});
  }

  static std::vector<raft::Entry> Entry(uint64_t id, uint64_t index, uint64_t term) {
    raft::Entry entry;
    entry.index = index;
    entry.term = term;
    entry.data = apply::EncodeInternalRequest({.id = id}, apply::RequestKind::kPut, "");
    return {entry};
  }

  testing::FakeClock clock_;
  Tracer tracer_{&clock_, base::NewSeededRandom(1), this, 0};
  std::shared_ptr<rpc::CallTrace> trace_;
  std::vector<std::string> spans_;
};

TEST_F(TracerTest, TheParentDecidesBeforeTheRate) {
  Tracer always(&clock_, base::NewSeededRandom(1), this, 1'000'000);
  EXPECT_NE(Begin(tracer_, "00-" + kIds + "-01"), nullptr);
  EXPECT_EQ(Begin(always, "00-" + kIds + "-00"), nullptr);
  EXPECT_EQ(Begin(tracer_, ""), nullptr);
  EXPECT_NE(Begin(always, "broken"), nullptr);
  Tracer tenth(&clock_, base::NewSeededRandom(1), this, 100'000);
  int sampled = 0;
  for (int i = 0; i < 5000; ++i) sampled += Begin(tenth, "") != nullptr ? 1 : 0;
  EXPECT_NEAR(sampled, 500, 80);
}

TEST_F(TracerTest, AWriteHasItsOwnWaitsInARow) {
  After(0).OnProposed(6);
  Handle([&] { After(0).OnProposed(7); });
  After(0).OnProposed(8);
  After(0).OnAppended(Entry(6, 10, 1));
  After(1).OnAppended(Entry(7, 11, 1));
  After(2).OnSaved(Entry(6, 10, 1), absl::Milliseconds(3));
  After(20).OnSaved(Entry(7, 11, 1), absl::Milliseconds(20));
  After(300).OnCommitted(Entry(7, 11, 1));
  After(0).OnApplied(10);
  clock_.JumpWall(absl::Hours(-1));
  After(4000).OnApplied(11);
  EXPECT_THAT(End(), ElementsAre("queue 3", "sync 20", "quorum 300", "apply 4000",
                                 "etcdserverpb.KV/Put 4323"));
}

TEST_F(TracerTest, AWriteThatALeaderLostWaitsInTheQueueAgain) {
  Handle([&] { After(0).OnProposed(7); });
  After(1).OnAppended(Entry(7, 10, 1));
  After(1).OnSaved(Entry(7, 10, 1), absl::Milliseconds(1));
  After(1).OnAppended(Entry(99, 10, 2));
  After(1).OnCommitted(Entry(99, 10, 2));
  After(1).OnApplied(10);
  After(1).OnAppended(Entry(7, 11, 2));
  // The others commit it before this member's disk has it.
  After(20).OnCommitted(Entry(7, 11, 2));
  After(100).OnSaved(Entry(7, 11, 2), absl::Milliseconds(120));
  After(200).OnApplied(11);
  EXPECT_THAT(End(), ElementsAre("queue 6", "quorum 20", "apply 300", "etcdserverpb.KV/Put 326"));
}

TEST_F(TracerTest, ACallThatTimesOutShowsWhereItWasStuck) {
  Handle([&] { After(0).OnProposed(7); });
  After(0).OnAppended(Entry(7, 10, 1));
  After(2).OnSaved(Entry(7, 10, 1), absl::Milliseconds(2));
  After(7000);
  EXPECT_THAT(
      End(absl::StatusCode::kUnavailable),
      ElementsAre("queue 0", "sync 2", "quorum 7000 failed", "etcdserverpb.KV/Put 7002 failed"));
  EXPECT_THAT(End(), ElementsAre());
  trace_.reset();
  After(0).OnCommitted(Entry(7, 10, 1));
  After(0).OnApplied(10);
}

TEST_F(TracerTest, AReadWaitsForTheRoundAfterItsArrival) {
  After(0).OnReadsAsked();
  Handle([&] { After(0).OnReadQueued(); });
  After(5).OnReadsConfirmed(9);
  After(0).OnReadsAsked();
  After(20).OnReadsConfirmed(10);
  After(100).OnApplied(9);
  After(200).OnApplied(10);
  EXPECT_THAT(End(), ElementsAre("queue 5", "quorum 20", "apply 300", "etcdserverpb.KV/Put 325"));
}

}  // namespace
}  // namespace etcdd::tracing
