// Long reads take their turns when replies take too much memory.

#include "server/member/admission/read_admission.h"

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "tests/support/fake_clock.h"

namespace etcdd::server {
namespace {

class ReadAdmissionTest : public ::testing::Test {
 protected:
  struct Read {
    std::optional<ReadAdmission::Permit> permit;
    absl::Status status;
  };
  using ReadPointer = std::shared_ptr<Read>;

  ReadPointer Ask(uint64_t bytes, ReadAdmission::Length length = ReadAdmission::Length::kKnown) {
    auto read = std::make_shared<Read>();
    admission_->Ask(
        bytes,
        [read](absl::StatusOr<ReadAdmission::Permit> permit) {
          if (permit.ok()) {
            read->permit.emplace(*std::move(permit));
          } else {
            read->status = permit.status();
          }
        },
        length);
    return read;
  }
  void Wait() { clock_.AdvanceBy(kReadAdmissionInterval); }

  // As much as long reads can leave unread.
  void Fill() { clients_.unread_text.Set(6000); }

  // With these limits the short lanes end at 15, 125 and 250 bytes.
  testing::FakeClock clock_;
  testing::FakeStrand strand_{&clock_};
  base::ClientMemory clients_;
  std::unique_ptr<ReadAdmission> admission_ =
      std::make_unique<ReadAdmission>(&strand_, &clients_, ReadAdmission::Limits{1000, 5000});
};

TEST_F(ReadAdmissionTest, ReadsRunWhileThereIsRoom) {
  const ReadPointer a = Ask(600);
  const ReadPointer b = Ask(400);
  const ReadPointer c = Ask(300);
  EXPECT_TRUE(a->permit.has_value() && b->permit.has_value());
  EXPECT_FALSE(c->permit.has_value());
  EXPECT_EQ(admission_->running_bytes(), 1000u);
  b->permit.reset();
  Wait();
  EXPECT_TRUE(c->permit.has_value());
}

TEST_F(ReadAdmissionTest, RepliesThatWaitForTheirClientsCount) {
  clients_.unread_text.Set(500);
  const ReadPointer a = Ask(300);
  const ReadPointer b = Ask(300);
  Wait();
  EXPECT_TRUE(a->permit.has_value());
  EXPECT_FALSE(b->permit.has_value());
  clients_.unread_text.Set(400);
  Wait();
  EXPECT_TRUE(b->permit.has_value());
}

TEST_F(ReadAdmissionTest, AClientThatReadsNothingLeavesOthersOneReadAtATime) {
  clients_.unread_text.Set(1000);
  const ReadPointer a = Ask(900);
  const ReadPointer b = Ask(900);
  Wait();
  EXPECT_TRUE(a->permit.has_value());
  EXPECT_FALSE(b->permit.has_value());
  a->permit.reset();
  Wait();
  EXPECT_TRUE(b->permit.has_value());
  b->permit.reset();
  clients_.unread_text.Set(1001);
  const ReadPointer c = Ask(900);
  Wait();
  EXPECT_FALSE(c->permit.has_value());
}

TEST_F(ReadAdmissionTest, ValuesThatWaitForTheirClientsAreFreeWhileThereIsRoomBesideThem) {
  const base::Bytes value = base::Bytes::Copy(std::string(4000, 'v'));
  const base::Bytes other = base::Bytes::Copy(std::string(900, 'o'));
  for (int i = 0; i < 20; ++i) clients_.CountUnread(value, +1);  // twenty replies, one value
  ReadPointer a = Ask(600);
  ReadPointer b = Ask(400);
  EXPECT_TRUE(a->permit.has_value() && b->permit.has_value());
  a->permit.reset();
  clients_.CountUnread(other, +1);  // 900 bytes more than other values make room for
  ReadPointer c = Ask(600);
  Wait();
  EXPECT_FALSE(c->permit.has_value());
  EXPECT_TRUE(clients_.NeedsReplies());  // who does not read is let go
  clients_.CountUnread(other, -1);
  Wait();
  EXPECT_TRUE(c->permit.has_value());
  EXPECT_FALSE(clients_.NeedsReplies());
}

TEST_F(ReadAdmissionTest, ALongReplyWaitsUntilItFitsBesideTheValuesThatClientsLeaveUnread) {
  const base::Bytes value = base::Bytes::Copy(std::string(4000, 'v'));
  clients_.CountUnread(value, +1);
  const ReadPointer large = Ask(4000);
  Wait();
  EXPECT_FALSE(large->permit.has_value());
  clients_.CountUnread(value, -1);
  Wait();
  EXPECT_TRUE(large->permit.has_value());
}

TEST_F(ReadAdmissionTest, MemoryThatIsTakenAwayShortensTheLongestReply) {
  ReadAdmission& admission = *admission_;
  admission.SetLimits({.reply_bytes_max = 4 * kReplyBytesMin});
  admission.TakeAway(kReplyBytesMin);
  EXPECT_EQ(admission.limits().reply_bytes_max, 3 * kReplyBytesMin);
  EXPECT_FALSE(Ask(3 * kReplyBytesMin + 1)->status.ok());
  admission.TakeAway(UINT64_MAX);
  EXPECT_EQ(admission.limits().reply_bytes_max, kReplyBytesMin);
  admission.TakeAway(0);
  EXPECT_TRUE(Ask(4 * kReplyBytesMin)->permit.has_value());
}

TEST_F(ReadAdmissionTest, LongReadsKeepTheirOrder) {
  const ReadPointer a = Ask(600);
  const ReadPointer b = Ask(500);
  const ReadPointer c = Ask(300);
  Wait();
  EXPECT_FALSE(b->permit.has_value() || c->permit.has_value());
  a->permit.reset();
  Wait();
  EXPECT_TRUE(b->permit.has_value() && c->permit.has_value());
}

TEST_F(ReadAdmissionTest, AReplyAboveTheShareIsMadeAlone) {
  const ReadPointer small = Ask(300);
  const ReadPointer large = Ask(3000);
  const ReadPointer next = Ask(300);
  Wait();
  EXPECT_FALSE(large->permit.has_value());
  small->permit.reset();
  clients_.unread_text.Set(1000);  // of clients that read nothing
  Wait();
  EXPECT_TRUE(large->permit.has_value());
  EXPECT_FALSE(next->permit.has_value());
  large->permit.reset();
  Wait();
  EXPECT_TRUE(next->permit.has_value());
}

TEST_F(ReadAdmissionTest, EachShortLaneHasAReserve) {
  Fill();
  const ReadPointer list = Ask(3000);
  EXPECT_EQ(admission_->Room(), 250u);
  for (const uint64_t bytes : {250, 125, 15}) {
    EXPECT_TRUE(Ask(bytes)->permit.has_value()) << bytes;
    clients_.unread_text.Add(250);
    EXPECT_FALSE(Ask(bytes)->permit.has_value()) << bytes;
    EXPECT_LT(admission_->Room(), bytes);
  }
  EXPECT_FALSE(list->permit.has_value());
}

TEST_F(ReadAdmissionTest, ShortReadsThatRunAreBoundedAndDoNotHoldUpALongOne) {
  const ReadPointer a = Ask(250);
  const ReadPointer b = Ask(250);
  const ReadPointer c = Ask(250);
  EXPECT_FALSE(c->permit.has_value());
  EXPECT_FALSE(clients_.NeedsReplies());
  EXPECT_TRUE(Ask(5000)->permit.has_value());
  a->permit.reset();
  admission_->LetIn();
  EXPECT_TRUE(c->permit.has_value());
}

TEST_F(ReadAdmissionTest, AGuessDoesNotWaitForMemory) {
  EXPECT_EQ(Ask(3000, ReadAdmission::Length::kGuessed)->permit->reserved.bytes(), 3000);
  Fill();
  const ReadPointer known = Ask(3000);
  const ReadPointer guessed = Ask(3000, ReadAdmission::Length::kGuessed);
  ASSERT_TRUE(guessed->permit.has_value());
  EXPECT_EQ(guessed->permit->reserved.bytes(), 15);
  EXPECT_FALSE(known->permit.has_value());
}

TEST_F(ReadAdmissionTest, AGuessThatWaitsForItsTurnGoesOnWhenMemoryRunsOut) {
  const std::vector running = {Ask(250), Ask(250)};
  const ReadPointer known = Ask(250);
  const ReadPointer guessed = Ask(250, ReadAdmission::Length::kGuessed);
  EXPECT_FALSE(guessed->permit.has_value());
  Fill();
  Wait();
  EXPECT_TRUE(guessed->permit.has_value());
  EXPECT_FALSE(known->permit.has_value());
}

TEST_F(ReadAdmissionTest, ShortReadsPauseForALongOneWhileClientsRead) {
  clients_.unread_text.Set(2000);
  const ReadPointer list = Ask(5000);
  for (int i = 0; i < 20; ++i) EXPECT_TRUE(Ask(250)->permit.has_value());
  const ReadPointer paused = Ask(250);
  EXPECT_TRUE(Ask(15)->permit.has_value());
  while (clients_.unread_text.bytes() > 1000) {
    EXPECT_FALSE(paused->permit.has_value());
    clients_.unread_text.Add(-10);
    Wait();
  }
  EXPECT_TRUE(list->permit.has_value());
  list->permit.reset();
  Wait();
  EXPECT_TRUE(paused->permit.has_value());
}

TEST_F(ReadAdmissionTest, APauseEndsWhenClientsTakeNothing) {
  clients_.unread_text.Set(2000);
  const ReadPointer list = Ask(5000);
  admission_->Passed(5000);
  const ReadPointer paused = Ask(250);
  EXPECT_FALSE(paused->permit.has_value());
  for (int i = 0; i <= kIdleLooksMax; ++i) Wait();
  EXPECT_TRUE(paused->permit.has_value());
  EXPECT_FALSE(list->permit.has_value());
}

TEST_F(ReadAdmissionTest, AReplyThatCannotBeHeldIsRefused) {
  const ReadPointer read = Ask(5001);
  EXPECT_EQ(read->status.code(), absl::StatusCode::kResourceExhausted);
  EXPECT_EQ(read->status.message(), "grpc: trying to send message larger than max (5001 vs. 5000)");
  EXPECT_TRUE(Ask(5000)->permit.has_value());
}

TEST_F(ReadAdmissionTest, AStopAnswersAllWhoWait) {
  const ReadPointer a = Ask(1000);
  const ReadPointer b = Ask(1000);
  admission_->Stop(base::ApiError(base::ErrorId::kStopped));
  const ReadPointer c = Ask(1);
  EXPECT_TRUE(base::IsApiError(b->status, base::ErrorId::kStopped));
  EXPECT_TRUE(base::IsApiError(c->status, base::ErrorId::kStopped));
  // A read that runs may end after the gate.
  admission_.reset();
  Wait();
  a->permit.reset();
}

}  // namespace
}  // namespace etcdd::server
