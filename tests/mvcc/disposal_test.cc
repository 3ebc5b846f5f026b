// Another thread frees the memory of a large change, so that the strand need not.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "gtest/gtest.h"
#include "mvcc/watch/event_ring.h"
#include "server/base/strand.h"
#include "tests/mvcc/store_fixture.h"
#include "tests/support/heap_use.h"

namespace etcdd::mvcc {
namespace {

constexpr size_t kValueBytes = 1000;
constexpr int kMany = 5000;
constexpr auto kAllBytes = static_cast<int64_t>(kMany * kValueBytes);

class HeldDisposer final : public base::Executor {
 public:
  void Post(base::Task task) override { tasks_.push_back(std::move(task)); }
  // Returns the bytes that the tasks gave back to the heap.
  int64_t Run() {
    const int64_t before = etcdd::testing::HeapBytes();
    for (base::Task& task : tasks_) task();
    tasks_.clear();
    return before - etcdd::testing::HeapBytes();
  }

 private:
  std::vector<base::Task> tasks_;
};

TEST(EventDisposalTest, OnlyRevisionsWithManyEventsGoToTheDisposer) {
  EventRing ring(/*revisions_max=*/0, /*bytes_max=*/0);
  ring.Reset(1);
  HeldDisposer disposer;
  const auto push_and_trim = [&](size_t count) {
    RevisionEvents revision{ring.next(), std::vector<Event>(count)};
    for (Event& event : revision.events)
      event.kv = base::Bytes::Copy(std::string(kValueBytes, 'v'));
    ring.Push(std::move(revision));
    ring.Trim(disposer);
    return disposer.Run();
  };
  EXPECT_EQ(push_and_trim(10), 0);
  EXPECT_GE(push_and_trim(kMany), kAllBytes);
}

using StoreDisposalTest = StoreFixture;

TEST_F(StoreDisposalTest, TheDisposerFreesDeletedValues) {
  store_->SetObserver(nullptr);  // events would share the values
  InTxn([](WriteTxn& txn) {
    for (int i = 0; i < kMany; ++i) {
      EXPECT_TRUE(txn.Put(absl::StrCat("k", i), std::string(kValueBytes, 'v')).ok());
    }
  });
  const std::unique_ptr<Batch> batch = disk_->NewBatch();
  store_->BeginBatch(batch.get());
  {
    WriteTxn txn = store_->NewWriteTxn();
    EXPECT_EQ(txn.DeleteRange("k", "l"), kMany);
    txn.End();
  }
  ASSERT_TRUE(disk_->Write(*batch).ok());
  HeldDisposer disposer;
  store_->FinishBatch(&disposer);
  EXPECT_GE(disposer.Run(), kAllBytes);
}

}  // namespace
}  // namespace etcdd::mvcc
