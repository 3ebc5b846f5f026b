#include "tests/failpoints/table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

namespace etcdd::base {
namespace {

using ::testing::HasSubstr;

constexpr FailpointId kTestedPoint = FailpointId::raftBeforeSave;
constexpr char kTestedName[] = "raftBeforeSave";

FailpointState StateOfPoint() {
  for (const FailpointState& point : ListFailpoints()) {
    if (point.name == kTestedName) return point;
  }
  return {};
}

class Failpoint : public ::testing::Test {
 protected:
  ~Failpoint() override { EXPECT_TRUE(DisarmFailpoint(kTestedName).ok()); }

  // What the point says when it is passed again and again: "" when nothing.
  static std::string Pass(int times) {
    std::string all;
    for (int i = 0; i < times; ++i) {
      all += std::string(ActAtFailpoint(kTestedPoint).message()) + ",";
    }
    return all;
  }
};

TEST_F(Failpoint, DoesNothingUnlessArmed) {
  EXPECT_TRUE(ActAtFailpoint(kTestedPoint).ok());
  EXPECT_EQ(StateOfPoint().name, kTestedName);
  EXPECT_EQ(StateOfPoint().terms, "");
  ASSERT_TRUE(ArmFailpoint(kTestedName, "return(\"no\")").ok());
  EXPECT_EQ(ActAtFailpoint(kTestedPoint), absl::UnknownError("no"));
  EXPECT_TRUE(ActAtFailpoint(FailpointId::raftAfterSave).ok());
  ASSERT_TRUE(DisarmFailpoint(kTestedName).ok());
  EXPECT_TRUE(ActAtFailpoint(kTestedPoint).ok());
}

TEST_F(Failpoint, TermsTakeTurns) {
  ASSERT_TRUE(
      ArmFailpoint(kTestedName, "1*off->2*return(\"a\")->0%return(\"b\")->1*return(\"c\")").ok());
  EXPECT_EQ(Pass(5), ",a,a,c,,");
  EXPECT_EQ(StateOfPoint().hits, 5u);
  ASSERT_TRUE(ArmFailpoint(kTestedName, "sleep(1)").ok());
  EXPECT_EQ(StateOfPoint().hits, 0u);
  EXPECT_EQ(Pass(2), ",,");
}

TEST_F(Failpoint, AProbabilityIsKept) {
  ASSERT_TRUE(ArmFailpoint(kTestedName, "25.0%return(\"x\")").ok());
  int said = 0;
  for (int i = 0; i < 10'000; ++i) said += ActAtFailpoint(kTestedPoint).ok() ? 0 : 1;
  // Nine standard deviations.
  EXPECT_GT(said, 2100);
  EXPECT_LT(said, 2900);
}

TEST_F(Failpoint, UnreadableTermsChangeNothing) {
  ASSERT_TRUE(ArmFailpoint(kTestedName, "off").ok());
  for (const char* terms : {"", "explode", "sleep", "sleep(soon)", "panic(", "x*panic", "-1*panic",
                            "%panic", "off->", "return(\"open)"}) {
    const absl::Status status = ArmFailpoint(kTestedName, terms);
    EXPECT_TRUE(absl::IsInvalidArgument(status)) << terms;
    EXPECT_THAT(std::string(status.message()), HasSubstr("none of panic, sleep")) << terms;
  }
  EXPECT_EQ(StateOfPoint().terms, "off");
  for (const char* terms : {"sleep(10)", "sleep(10s)", "sleep(\"1h10m\")", "return", "return()",
                            "panic(\"x\")", "1.5%panic"}) {
    EXPECT_TRUE(ArmFailpoint(kTestedName, terms).ok()) << terms;
  }
}

TEST_F(Failpoint, SeveralAreArmedTogether) {
  EXPECT_TRUE(ArmFailpoints("").ok());
  ASSERT_TRUE(ArmFailpoints("raftBeforeSave=return(\"a=b\");raftAfterSave=off;").ok());
  EXPECT_EQ(Pass(1), "a=b,");
  EXPECT_TRUE(DisarmFailpoint("raftAfterSave").ok());
  EXPECT_TRUE(absl::IsNotFound(ArmFailpoints("raftBeforeLunch=panic")));
}

TEST_F(Failpoint, PanicAborts) {
  EXPECT_DEATH(
      {
        ArmFailpoint(kTestedName, "panic").IgnoreError();
        ActAtFailpoint(kTestedPoint).IgnoreError();
      },
      "failpoint panic: raftBeforeSave");
}

}  // namespace
}  // namespace etcdd::base
