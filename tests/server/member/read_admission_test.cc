// Long reads take their turns when replies take too much memory.

#include "server/member/admission/read_admission.h"

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "tests/support/fake_clock.h"

namespace etcdd::server {
namespace {

constexpr int64_t kMB = 1'000'000;
constexpr absl::Duration kTimeout = kReadWaitMin;

// The pool has 100 MB, and the reads of one lane run up to 10 MB at a time.
class ReadAdmissionTest : public ::testing::Test {
 protected:
  struct Read {
    std::optional<ReadAdmission::Permit> permit;
    absl::Status status;
  };
  using ReadPointer = std::shared_ptr<Read>;
  struct Client {
    explicit Client(base::ClientMemory* all) : unread(&all->unread_text, owner.get()) {}
    const std::shared_ptr<base::MemoryOwner> owner = std::make_shared<base::MemoryOwner>();
    base::MemoryAccount unread;
  };

  ReadAdmissionTest() { budget_.replies_bytes_max = 10 * kMB; }

  ReadPointer Ask(const Client& client, uint64_t bytes,
                  ReadAdmission::Length length = ReadAdmission::Length::kKnown) {
    auto read = std::make_shared<Read>();
    admission_->Ask(
        client.owner.get(), bytes,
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
  // The client asks for such replies and reads none. Returns the first read that waits.
  ReadPointer LeaveUnread(Client& client, int64_t bytes) {
    for (;; client.unread.Add(bytes)) {
      ReadPointer read = Ask(client, bytes);
      if (!read->permit.has_value()) return read;
    }
  }
  void Wait() { clock_.AdvanceBy(kAdmissionInterval); }

  testing::FakeClock clock_;
  testing::FakeStrand strand_{&clock_};
  base::ClientMemory clients_{{.open_bytes_max = 84 * kMB, .reserve_bytes = 16 * kMB}};
  MemoryBudget budget_;
  Client greedy_{&clients_};
  Client modest_{&clients_};
  std::unique_ptr<ReadAdmission> admission_ =
      std::make_unique<ReadAdmission>(&strand_, &clock_, &clients_, &budget_, kTimeout);
};

TEST_F(ReadAdmissionTest, AFewReadsOfALaneRunAndOwnersTakeTurns) {
  const ReadPointer a = Ask(greedy_, 6 * kMB);
  const ReadPointer b = Ask(greedy_, 6 * kMB);
  const ReadPointer c = Ask(greedy_, 6 * kMB);
  const ReadPointer other = Ask(modest_, 6 * kMB);
  EXPECT_TRUE(Ask(greedy_, kMB)->permit.has_value()) << "another lane";
  EXPECT_EQ(admission_->running_bytes(), 6 * kMB);
  EXPECT_FALSE(clients_.reads_wait);
  for (const ReadPointer& running : {a, b}) {
    ASSERT_TRUE(running->permit.has_value());
    running->permit.reset();
    Wait();
  }
  EXPECT_TRUE(other->permit.has_value());
  EXPECT_FALSE(c->permit.has_value());
}

TEST_F(ReadAdmissionTest, WithPlentyOfMemoryOnlyAsManyReadsRunAsKeepTheReadersBusy) {
  budget_ = {};
  clients_.open_bytes_max = 4000 * kMB;
  for (const int processors : {2, 16}) {
    admission_ = std::make_unique<ReadAdmission>(&strand_, &clock_, &clients_, &budget_, kTimeout,
                                                 processors);
    std::vector<ReadPointer> lists(200);
    for (ReadPointer& list : lists) list = Ask(greedy_, 5 * kMB);
    EXPECT_EQ(admission_->running_bytes(), 5 * kMB * (processors + 2));
    const ReadPointer other = Ask(modest_, 5 * kMB);
    lists[0]->permit.reset();
    lists[1]->permit.reset();
    Wait();
    EXPECT_TRUE(other->permit.has_value());
  }
}

TEST_F(ReadAdmissionTest, ALongReadWaitsWhileItsConnectionSendsSimilarReplies) {
  auto& sending = greedy_.owner->long_replies;
  sending[1] = {20 * kMB, clock_.Monotonic()};
  EXPECT_TRUE(Ask(greedy_, 15 * kMB)->permit.has_value());
  sending[3] = {20 * kMB, clock_.Monotonic()};
  const ReadPointer list = Ask(greedy_, 15 * kMB);
  EXPECT_FALSE(list->permit.has_value() || clients_.reads_wait);
  EXPECT_TRUE(Ask(modest_, 15 * kMB)->permit.has_value());
  EXPECT_TRUE(Ask(greedy_, 2 * kMB)->permit.has_value());
  EXPECT_EQ(Ask(greedy_, 15 * kMB, ReadAdmission::Length::kGuessed)->permit->reserved.bytes(),
            kSmallReadBytes);
  for (auto& [stream, reply] : sending) reply.unsent_bytes = 8 * kMB;
  Wait();
  EXPECT_TRUE(list->permit.has_value());
}

TEST_F(ReadAdmissionTest, AReadWaitsForSlowRepliesButNotForStalledOnes) {
  const auto send = [this] {
    for (const int stream : {1, 3}) {
      greedy_.owner->long_replies[stream] = {15 * kMB, clock_.Monotonic()};
    }
  };
  send();
  const ReadPointer list = Ask(greedy_, 15 * kMB);
  for (int i = 0; i < 10; ++i, send()) clock_.AdvanceBy(absl::Milliseconds(900));
  EXPECT_FALSE(list->permit.has_value());
  clock_.AdvanceBy(absl::Milliseconds(1100));
  EXPECT_TRUE(list->permit.has_value());
}

TEST_F(ReadAdmissionTest, EachStalledReplyLetsOneMoreBeBuilt) {
  auto& sending = greedy_.owner->long_replies;
  for (const int stream : {1, 3}) sending[stream] = {15 * kMB, clock_.Monotonic()};
  clock_.AdvanceBy(absl::Seconds(1));
  for (const int stream : {5, 7, 9}) sending[stream] = {15 * kMB, clock_.Monotonic()};
  EXPECT_TRUE(Ask(greedy_, 15 * kMB)->permit.has_value());
  sending[11] = {15 * kMB, clock_.Monotonic()};
  EXPECT_FALSE(Ask(greedy_, 15 * kMB)->permit.has_value());
}

TEST_F(ReadAdmissionTest, AReadThatAsksAgainEndsBeforeTheNextBegins) {
  ReadPointer second;
  admission_->Ask(greedy_.owner.get(), kMB, [&](const auto&) {
    second = Ask(greedy_, kMB);
    EXPECT_FALSE(second->permit.has_value());
  });
  Wait();
  EXPECT_TRUE(second->permit.has_value());
}

TEST_F(ReadAdmissionTest, AClientThatReadsNothingGetsMostOfThePoolAndHoldsUpNobody) {
  const ReadPointer waits = LeaveUnread(greedy_, 5 * kMB);
  EXPECT_GE(greedy_.unread.bytes(), 80 * kMB);
  EXPECT_TRUE(Ask(modest_, 10 * kMB)->permit.has_value());
  EXPECT_TRUE(Ask(greedy_, kMB)->permit.has_value());
  EXPECT_TRUE(clients_.NeedsReplies(greedy_.owner.get()));
  EXPECT_FALSE(clients_.NeedsReplies(modest_.owner.get()));
  greedy_.unread.Add(-5 * kMB);
  Wait();
  EXPECT_TRUE(waits->permit.has_value());
}

TEST_F(ReadAdmissionTest, BackupsRunOneAfterTheOtherInTheReserve) {
  clients_.open_bytes_max = 0;
  clients_.reserve_bytes = 8 * kMB;
  std::vector<ReadAdmission::Permit> running;
  for (const Client* client : {&greedy_, &modest_}) {
    admission_->backups().Add(
        {kBackupBytes, [&](auto permit) { running.push_back(*std::move(permit)); }, client->owner});
  }
  admission_->LetIn();
  EXPECT_EQ(running.size(), 1);
  running.clear();
  Wait();
  EXPECT_EQ(running.size(), 1);
}

TEST_F(ReadAdmissionTest, ShortReadsOfAGreedyClientDoNotStarveALongOne) {
  const ReadPointer next = LeaveUnread(greedy_, kMB);
  const ReadPointer list = Ask(modest_, 30 * kMB);
  EXPECT_TRUE(clients_.reads_wait);
  while (!list->permit.has_value()) {
    ASSERT_FALSE(next->permit.has_value());
    greedy_.unread.Add(-kMB);
    Wait();
  }
  EXPECT_FALSE(clients_.reads_wait);
}

TEST_F(ReadAdmissionTest, ManyEqualReadsLeaveRoomForShorterOnes) {
  while (Ask(greedy_, 16 * kMB)->permit.has_value()) clients_.unread_text.Add(16 * kMB);
  EXPECT_TRUE(Ask(modest_, 3 * kMB)->permit.has_value());
  clients_.unread_text.Set(200 * kMB);
  EXPECT_TRUE(Ask(modest_, kTinyReadBytes)->permit.has_value());
  EXPECT_EQ(admission_->Room(nullptr), kTinyReadBytes);
}

TEST_F(ReadAdmissionTest, AGuessDoesNotWaitForMemory) {
  constexpr auto kGuessed = ReadAdmission::Length::kGuessed;
  EXPECT_EQ(Ask(modest_, 30 * kMB, kGuessed)->permit->reserved.bytes(), 30 * kMB);
  const ReadPointer known = LeaveUnread(greedy_, 30 * kMB);
  const ReadPointer guessed = Ask(greedy_, 30 * kMB, kGuessed);
  ASSERT_TRUE(guessed->permit.has_value());
  EXPECT_EQ(guessed->permit->reserved.bytes(), kSmallReadBytes);
}

TEST_F(ReadAdmissionTest, AReadBeyondTheReserveWaitsUntilCachesHaveShrunk) {
  clients_.resident_bytes_max = 10 * kMB;
  EXPECT_TRUE(Ask(modest_, 15 * kMB)->permit.has_value());
  const ReadPointer list = Ask(modest_, 30 * kMB);
  EXPECT_FALSE(list->permit.has_value() || clients_.reads_wait);
  EXPECT_EQ(admission_->wanted_bytes(), 30 * kMB);
  clients_.resident_bytes_max += 20 * kMB;
  Wait();
  EXPECT_TRUE(list->permit.has_value());
  EXPECT_EQ(admission_->wanted_bytes(), 0u);
}

TEST_F(ReadAdmissionTest, AReplyThatCannotBeHeldIsRefused) {
  budget_.reply_bytes_max = 5000;
  const ReadPointer read = Ask(modest_, 5001);
  EXPECT_EQ(read->status.code(), absl::StatusCode::kResourceExhausted);
  EXPECT_EQ(read->status.message(), "grpc: trying to send message larger than max (5001 vs. 5000)");
  EXPECT_TRUE(Ask(modest_, 5000)->permit.has_value());
}

TEST_F(ReadAdmissionTest, AReadDoesNotWaitForMemoryThatWatchesHaveTaken) {
  clients_.unread_text.Set(60 * kMB);
  const ReadPointer list = Ask(modest_, 50 * kMB);
  clients_.watches.Set(68 * kMB);
  clients_.unread_text.Set(0);
  Wait();
  ASSERT_TRUE(list->permit.has_value());
  EXPECT_EQ(list->permit->reserved.bytes(), 22'500'000);
  EXPECT_EQ(admission_->reply_bytes_max(), 22'500'000);
}

TEST_F(ReadAdmissionTest, TheLongestReplyDoesNotWaitForRequests) {
  base::MemoryAccount requests(&clients_.unanswered, greedy_.owner.get());
  requests.Set(40 * kMB);
  modest_.unread.Set(kMB);
  const ReadPointer list = Ask(greedy_, admission_->reply_bytes_max());
  ASSERT_TRUE(list->permit.has_value());
  EXPECT_FALSE(Ask(greedy_, 20 * kMB)->permit.has_value()) << "the room is taken";
}

TEST_F(ReadAdmissionTest, AWaitForMemoryEndsAtTheTimeout) {
  greedy_.unread.Set(90 * kMB);
  const ReadPointer first = Ask(modest_, 20 * kMB);
  const ReadPointer second = Ask(greedy_, 20 * kMB);
  absl::Status backup;
  admission_->backups().Add(
      {kBackupBytes, [&](const auto& permit) { backup = permit.status(); }, greedy_.owner});
  admission_->LetIn();
  clock_.AdvanceBy(kTimeout - absl::Seconds(1));
  EXPECT_TRUE(first->status.ok());
  const ReadPointer later = Ask(modest_, 20 * kMB);
  clock_.AdvanceBy(absl::Seconds(1));
  EXPECT_EQ(first->status, MemoryTimeoutError());
  EXPECT_EQ(second->status, MemoryTimeoutError());
  EXPECT_EQ(backup, MemoryTimeoutError());
  greedy_.unread.Set(0);
  Wait();
  EXPECT_TRUE(later->permit.has_value());
}

TEST_F(ReadAdmissionTest, AWaitOutlastsAClientThatReadsNothing) {
  admission_ =
      std::make_unique<ReadAdmission>(&strand_, &clock_, &clients_, &budget_, absl::Seconds(7));
  greedy_.unread.Set(60 * kMB);
  const ReadPointer list = Ask(modest_, 40 * kMB);
  clock_.AdvanceBy(absl::Seconds(11));
  EXPECT_TRUE(clients_.NeedsReplies(greedy_.owner.get()));
  greedy_.unread.Set(0);
  Wait();
  EXPECT_TRUE(list->permit.has_value());
}

TEST_F(ReadAdmissionTest, AQueueThatMovesRefusesNobody) {
  clients_.unread_text.Set(90 * kMB);
  std::vector<ReadPointer> lists(5);
  for (ReadPointer& list : lists) list = Ask(modest_, 20 * kMB);
  for (const ReadPointer& list : lists) {
    clock_.AdvanceBy(kTimeout / 2);
    clients_.unread_text.Set(70 * kMB);
    Wait();
    ASSERT_TRUE(list->permit.has_value());
    clients_.unread_text.Set(90 * kMB);
    list->permit.reset();
  }
}

TEST_F(ReadAdmissionTest, NobodyIsRefusedWhileSlowClientsTakeTheirReplies) {
  greedy_.unread.Set(90 * kMB);
  const ReadPointer list = Ask(modest_, 20 * kMB);
  for (int i = 0; i < 5; ++i) {
    clock_.AdvanceBy(kTimeout / 2);
    greedy_.unread.Add(-kMB);
  }
  EXPECT_TRUE(list->status.ok());
  clock_.AdvanceBy(kTimeout + absl::Seconds(1));
  EXPECT_EQ(list->status, MemoryTimeoutError());
}

TEST_F(ReadAdmissionTest, AWaitForTheReadersOrForTheOwnLinkHasNoTimeout) {
  const ReadPointer running = Ask(modest_, 6 * kMB);
  const ReadPointer next = Ask(modest_, 6 * kMB);
  greedy_.unread.Set(85 * kMB);
  greedy_.owner->long_replies[1] = {85 * kMB, clock_.Monotonic()};
  const ReadPointer list = Ask(greedy_, 40 * kMB);
  for (int i = 0; i < 30; ++i) {
    greedy_.owner->long_replies[1].changed_at = clock_.Monotonic();
    clock_.AdvanceBy(kTimeout / 10);
  }
  for (const ReadPointer& read : {next, list}) {
    EXPECT_TRUE(read->status.ok() && !read->permit.has_value());
  }
}

TEST_F(ReadAdmissionTest, AStopAnswersAllWhoWait) {
  const ReadPointer a = Ask(greedy_, 10 * kMB);
  const ReadPointer b = Ask(greedy_, 10 * kMB);
  admission_->Stop(base::ApiError(base::ErrorId::kStopped));
  const ReadPointer c = Ask(greedy_, 1);
  EXPECT_TRUE(base::IsApiError(b->status, base::ErrorId::kStopped));
  EXPECT_TRUE(base::IsApiError(c->status, base::ErrorId::kStopped));
  // A read that runs may end after the admission.
  admission_.reset();
  EXPECT_EQ(clients_.held(), 0);
  Wait();
  a->permit.reset();
}

}  // namespace
}  // namespace etcdd::server
