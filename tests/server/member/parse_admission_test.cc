// Txns book their memory before they are parsed.

#include "server/member/admission/parse_admission.h"

#include <memory>
#include <utility>
#include <vector>

#include "gtest/gtest.h"
#include "server/base/api_error.h"
#include "tests/support/fake_clock.h"

namespace etcdd::server {
namespace {

using Kind = ParseAdmission::Kind;
using Stage = ParseAdmission::Stage;

// Bookings share 40 MB.
class ParseAdmissionTest : public ::testing::Test {
 protected:
  static constexpr int64_t kMB = 1'000'000;
  static constexpr absl::Duration kTimeout = absl::Seconds(7);

  struct Txn {
    std::shared_ptr<ParseAdmission::Booking> booking;
    absl::Status status;
  };
  using TxnPointer = std::shared_ptr<Txn>;

  TxnPointer Ask(uint64_t bytes, bool is_wide = true, base::MemoryOwner* owner = nullptr) {
    auto txn = std::make_shared<Txn>();
    admission_->Ask(owner, bytes, is_wide ? Kind::kWide : Kind::kNarrow, [txn](auto booking) {
      txn->status = booking.status();
      if (booking.ok()) txn->booking = *std::move(booking);
    });
    return txn;
  }
  std::shared_ptr<base::MemoryOwner> ReadingClient() const {
    auto client = std::make_shared<base::MemoryOwner>();
    client->long_replies[1].changed_at = clock_.Monotonic();
    return client;
  }
  void Wait() { clock_.AdvanceBy(kAdmissionInterval); }

  bool is_applying_ = false;
  testing::FakeClock clock_;
  testing::FakeStrand strand_{&clock_};
  base::ClientMemory clients_{{.open_bytes_max = 80 * kMB, .reserve_bytes = 16 * kMB}};
  std::unique_ptr<ParseAdmission> admission_ = std::make_unique<ParseAdmission>(
      &strand_, &clock_, &clients_, kTimeout, [this] { return is_applying_; });
};

TEST_F(ParseAdmissionTest, ProposedTxnsShareTheMemoryOfTheLargest) {
  std::vector<TxnPointer> txns(100);
  for (TxnPointer& txn : txns) txn = Ask(15 * kMB);
  for (const TxnPointer& txn : txns) {
    ASSERT_NE(txn->booking, nullptr);
    EXPECT_LE(admission_->bytes(), 30 * kMB);
    txn->booking->MoveTo(Stage::kProposed);
    Wait();
  }
  EXPECT_EQ(clients_.held(), 15 * kMB);
  txns.clear();
  EXPECT_EQ(clients_.held(), 0);
}

TEST_F(ParseAdmissionTest, ALargeTxnIsNotParsedWhileAnEarlierOneIsApplied) {
  is_applying_ = true;
  const TxnPointer first = Ask(10 * kMB);
  ASSERT_NE(first->booking, nullptr) << "entries of other members do not hold it up";
  first->booking->MoveTo(Stage::kProposed);
  EXPECT_NE(Ask(kMB)->booking, nullptr);
  const TxnPointer second = Ask(10 * kMB);
  clock_.AdvanceBy(2 * kTimeout);
  EXPECT_EQ(second->booking, nullptr);
  is_applying_ = false;
  Wait();
  EXPECT_NE(second->booking, nullptr);
}

TEST_F(ParseAdmissionTest, TheLargestTxnsShareACommitIfBothFit) {
  clients_.open_bytes_max = 4000 * kMB;
  const TxnPointer first = Ask(50 * kMB);
  first->booking->MoveTo(Stage::kProposed);
  EXPECT_NE(Ask(50 * kMB)->booking, nullptr);
}

TEST_F(ParseAdmissionTest, AWideTxnDoesNotWaitBehindLargeOnes) {
  const std::vector large = {Ask(200 * kMB), Ask(200 * kMB)};
  EXPECT_NE(Ask(2 * kMB)->booking, nullptr);
}

TEST_F(ParseAdmissionTest, SlowClientsWaitForTheirOwnBookingsAndOthersPass) {
  std::vector<TxnPointer> txns;
  for (const bool is_wide : {false, true}) {
    const auto slow = std::make_shared<base::MemoryOwner>();
    for (int i = 0; i < 100; ++i) {
      txns.push_back(Ask(kMB, is_wide, slow.get()));
      if (txns.back()->booking != nullptr) txns.back()->booking->MoveTo(Stage::kAnswering);
    }
  }
  const auto other = std::make_shared<base::MemoryOwner>();
  EXPECT_NE(Ask(15 * kMB, /*is_wide=*/true, other.get())->booking, nullptr);
  clients_.unread_text.Set(70 * kMB);
  clock_.AdvanceBy(2 * kTimeout);
  for (const bool is_wide : {false, true}) {
    EXPECT_NE(Ask(kMB, is_wide, other.get())->booking, nullptr);
  }
  for (const TxnPointer& txn : txns) ASSERT_EQ(txn->status, absl::OkStatus());
}

TEST_F(ParseAdmissionTest, ALargeTxnPassesThatOfASlowClientOrTimesOut) {
  const auto slow = std::make_shared<base::MemoryOwner>();
  const TxnPointer first = Ask(30 * kMB, /*is_wide=*/true, slow.get());
  first->booking->MoveTo(Stage::kAnswering);
  EXPECT_NE(Ask(30 * kMB)->booking, nullptr);
  slow->long_replies[1].changed_at = clock_.Monotonic();
  const TxnPointer second = Ask(100 * kMB);
  ASSERT_NE(second->booking, nullptr);
  second->booking->MoveTo(Stage::kAnswering);
  const TxnPointer too_large = Ask(100 * kMB);
  for (int i = 0; i < 16; ++i) {
    slow->long_replies[1].changed_at = clock_.Monotonic();
    clock_.AdvanceBy(absl::Milliseconds(500));
  }
  EXPECT_EQ(too_large->status, MemoryTimeoutError());
}

TEST_F(ParseAdmissionTest, NobodyWaitsBehindTheWaitingTxnOfASlowClient) {
  const auto holder = ReadingClient();
  const TxnPointer first = Ask(30 * kMB, /*is_wide=*/true, holder.get());
  first->booking->MoveTo(Stage::kAnswering);
  const TxnPointer waiting = Ask(60 * kMB, /*is_wide=*/true, ReadingClient().get());
  ASSERT_EQ(waiting->booking, nullptr);
  EXPECT_NE(Ask(5 * kMB)->booking, nullptr);
}

TEST_F(ParseAdmissionTest, TheTxnOfASlowClientKeepsItsPlaceBehindThoseOfOthers) {
  const TxnPointer first = Ask(30 * kMB);
  first->booking->MoveTo(Stage::kAnswering);
  const TxnPointer waiting = Ask(60 * kMB, /*is_wide=*/true, ReadingClient().get());
  const TxnPointer later = Ask(5 * kMB);
  EXPECT_EQ(later->booking, nullptr);
  first->booking.reset();
  Wait();
  EXPECT_NE(waiting->booking, nullptr);
}

TEST_F(ParseAdmissionTest, TxnsThatStayParsedWaitForMemoryUntilTheTimeout) {
  const std::vector txns = {Ask(30 * kMB), Ask(30 * kMB), Ask(30 * kMB)};
  for (const int number : {0, 1}) {
    ASSERT_NE(txns[number]->booking, nullptr);
    txns[number]->booking->MoveTo(Stage::kAnswering);
    Wait();
  }
  EXPECT_EQ(txns[2]->booking, nullptr);
  clock_.AdvanceBy(kTimeout);
  EXPECT_EQ(txns[2]->status, MemoryTimeoutError());
}

TEST_F(ParseAdmissionTest, ATxnLargerThanThePoolRunsAloneAndLeavesRoomForOthers) {
  clients_.unanswered.Set(20 * kMB);
  const TxnPointer first = Ask(200 * kMB);
  const TxnPointer second = Ask(200 * kMB);
  ASSERT_NE(first->booking, nullptr);
  EXPECT_EQ(admission_->bytes(), 200 * kMB);
  EXPECT_EQ(clients_.requests(), 20 * kMB) << "or the sockets would not be read";
  EXPECT_TRUE(clients_.HasRoom(nullptr, 40 * kMB));
  EXPECT_NE(Ask(kMB, /*is_wide=*/false)->booking, nullptr);
  first->booking->MoveTo(Stage::kProposed);
  Wait();
  EXPECT_EQ(second->booking, nullptr);
  EXPECT_TRUE(clients_.txns_wait);
  first->booking.reset();
  Wait();
  EXPECT_NE(second->booking, nullptr);
  EXPECT_FALSE(clients_.txns_wait);
}

TEST_F(ParseAdmissionTest, ATxnWaitsForUnreadRepliesAndForCaches) {
  clients_.unread_text.Set(70 * kMB);
  const TxnPointer txn = Ask(30 * kMB);
  EXPECT_EQ(txn->booking, nullptr);
  clients_.unread_text.Set(0);
  clients_.resident_bytes_max = 10 * kMB;
  admission_->SetEvictableBytes(60 * kMB);
  Wait();
  EXPECT_EQ(admission_->wanted_bytes(), 30 * kMB);
  admission_->SetEvictableBytes(40 * kMB);
  Wait();
  EXPECT_NE(txn->booking, nullptr);
  EXPECT_LT(clients_.held(), clients_.resident_bytes_max);
}

TEST_F(ParseAdmissionTest, NarrowTxnsAreBoundedToo) {
  std::vector<TxnPointer> txns(100);
  for (TxnPointer& txn : txns) {
    txn = Ask(kMB, /*is_wide=*/false);
    if (txn->booking != nullptr) txn->booking->MoveTo(Stage::kAnswering);
  }
  EXPECT_EQ(admission_->bytes(), 40 * kMB);
  admission_->Stop(base::ApiError(base::ErrorId::kStopped));
  EXPECT_TRUE(base::IsApiError(txns.back()->status, base::ErrorId::kStopped));
  // A booking may end after the admission.
  admission_.reset();
  EXPECT_EQ(clients_.held(), 0);
  Wait();
}

}  // namespace
}  // namespace etcdd::server
