// A member takes in an image; the test plays the disk and the member.

#include "server/images/snapshot_installer.h"

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/mvcc/mem_backend.h"
#include "tests/support/fake_clock.h"

namespace etcdd::server {
namespace {

class SnapshotInstallerTest : public ::testing::Test {
 protected:
  void Install(uint64_t index) {
    installer_.Install(
        index, [this](absl::StatusOr<InstalledSnapshot> image) { done_ = std::move(image); });
  }

  etcdd::testing::FakeClock clock_;
  etcdd::testing::FakeStrand strand_{&clock_};
  etcdd::testing::FakeStrand background_{&clock_};
  const std::unique_ptr<mvcc::Store> store_ =
      *mvcc::Store::Open(std::make_shared<mvcc::MemBackend>(), nullptr);
  absl::StatusOr<std::shared_ptr<mvcc::Backend>> on_disk_{std::make_shared<mvcc::MemBackend>()};
  std::vector<uint64_t> installed_;
  std::optional<absl::StatusOr<InstalledSnapshot>> done_;
  SnapshotInstaller installer_{
      {&strand_, &background_, store_.get(),
       [](const raft::Snapshot&) { return SnapshotInstaller::Sink(nullptr); },
       [this](uint64_t index) {
         installed_.push_back(index);
         return on_disk_;
       }}};
};

TEST_F(SnapshotInstallerTest, LoadsInTheBackgroundAndAnswersOnTheStrand) {
  Install(7);
  strand_.RunReady();
  EXPECT_TRUE(installed_.empty());
  background_.RunReady();
  EXPECT_THAT(installed_, ::testing::ElementsAre(7));
  EXPECT_TRUE(installer_.installing());
  EXPECT_FALSE(done_.has_value());

  strand_.RunReady();
  ASSERT_TRUE(done_.has_value() && done_->ok());
  EXPECT_EQ((*done_)->backend, *on_disk_);
  EXPECT_NE((*done_)->content, nullptr);
  EXPECT_FALSE(installer_.installing());
}

TEST_F(SnapshotInstallerTest, PassesOnAnErrorOfTheDisk) {
  on_disk_ = absl::ResourceExhaustedError("No space left on device");
  Install(7);
  clock_.RunReady();
  ASSERT_TRUE(done_.has_value());
  EXPECT_EQ(done_->status(), on_disk_.status());
}

TEST(SnapshotSpaceTest, ASnapshotThatDidNotFitCountsUntilItsIndexIsApplied) {
  struct Failing final : consensus::ImageSink {
    absl::Status Append(std::string_view) override { return absl::DataLossError("damaged"); }
    absl::Status Commit() override { return absl::InternalError("write: Disk quota exceeded"); }
  };
  SnapshotInstaller::Parts parts;
  parts.save = [](const raft::Snapshot&) { return std::make_unique<Failing>(); };
  const SnapshotInstaller installer(parts);
  raft::Snapshot snapshot;
  snapshot.index = 7;
  raft::Message message;
  message.snapshot = std::make_shared<raft::Snapshot>(snapshot);
  const auto sink = installer.Receive(message).value();
  EXPECT_FALSE(sink->Append("piece").ok());
  EXPECT_FALSE(installer.LacksSpace(/*applied_index=*/6));
  EXPECT_FALSE(sink->Commit().ok());
  EXPECT_TRUE(installer.LacksSpace(/*applied_index=*/6));
  EXPECT_FALSE(installer.LacksSpace(/*applied_index=*/7));
}

TEST_F(SnapshotInstallerTest, TakesNoImageAndGivesNoAnswerAfterStop) {
  raft::Message message;
  message.snapshot = std::make_shared<raft::Snapshot>();
  EXPECT_TRUE(installer_.Receive(message).ok());
  Install(7);
  installer_.Stop();
  clock_.RunReady();
  EXPECT_FALSE(done_.has_value());
  EXPECT_TRUE(absl::IsUnavailable(installer_.Receive(message).status()));
}

TEST_F(SnapshotInstallerTest, RefusesAMessageWithoutASnapshot) {
  EXPECT_TRUE(absl::IsUnavailable(installer_.Receive(raft::Message()).status()));
}

}  // namespace
}  // namespace etcdd::server
