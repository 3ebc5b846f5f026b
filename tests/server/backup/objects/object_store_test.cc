// What every store promises, and cancellation.

#include "server/backup/objects/object_store.h"

#include <gtest/gtest.h>

#include <fstream>
#include <thread>

#include "absl/synchronization/notification.h"
#include "server/backup/objects/detached_store.h"
#include "tests/server/backup/objects/matchers.h"
#include "tests/server/backup/objects/memory_store.h"
#include "tests/support/temp_dir.h"

namespace etcdd::objects {
namespace {

using absl::StatusCode;
using Objects = std::vector<ObjectInfo>;

class EveryStore : public ::testing::TestWithParam<std::string> {
 protected:
  void SetUp() override {
    StoreOptions options;
    if (GetParam() == "encrypted") {
      options.key_file = directory_.Path("key");
      std::ofstream(options.key_file) << Pattern(32);
    }
    store_ = GetParam() == "memory"
                 ? bucket_.Open()
                 : OpenObjectStore("file://" + directory_.Path("new/store/"), options).value();
    ASSERT_THAT(store_->Check(Access::kWrite), Succeeds());
  }

  testing::TempDir directory_;
  MemoryBucket bucket_;
  std::unique_ptr<ObjectStore> store_;
};

INSTANTIATE_TEST_SUITE_P(, EveryStore, ::testing::Values("memory", "directory", "encrypted"));

TEST_P(EveryStore, GivesBackObjectsOfAnySize) {
  for (const size_t size : {0U, 1U, 65535U, 65536U, 65537U, 131072U, 1048576U, 2500000U}) {
    const std::string bytes = Pattern(size);
    ASSERT_THAT(store_->Put("a/b", bytes), Succeeds());
    EXPECT_TRUE(store_->Get("a/b", size).value() == bytes) << size;
    EXPECT_EQ(store_->List("").value(), (Objects{{"a/b", size}}));
  }
  EXPECT_THAT(store_->Get("a/b", 100), FailsWith(StatusCode::kDataLoss, "more than the 100"));
}

TEST_P(EveryStore, ListsInTheOrderOfBytes) {
  const std::vector<std::string> names = {"a-1", "a/b-", "a/b/c", "a/b/d", "a/b0", "a0", "b"};
  for (const std::string& name : names) ASSERT_THAT(store_->Put(name, ""), Succeeds());
  for (const char* prefix : {"", "a", "a/", "a/b", "a/b/", "a/b/c", "a/b/c/", "c"}) {
    for (const char* after : {"", "a", "a-1", "a/b", "a/b/", "a/b/c", "a/b0", "b"}) {
      Objects expected;
      for (const std::string& name : names) {
        if (name.starts_with(prefix) && name > after) expected.push_back({name, 0});
      }
      EXPECT_EQ(store_->ListAfter(prefix, after).value(), expected) << prefix << " " << after;
      for (size_t enough = 1; enough <= expected.size(); ++enough) {
        const Objects first = store_->ListFirst(prefix, after, enough).value();
        Objects beginning = expected;
        beginning.resize(std::max(enough, first.size()));
        EXPECT_EQ(first, beginning);
      }
    }
  }
}

TEST_P(EveryStore, ShowsNothingBeforeTheCommit) {
  ASSERT_THAT(store_->Put("a", "old"), Succeeds());
  for (const char* name : {"a", "b"}) {
    const auto writer = store_->NewWriter(name).value();
    ASSERT_THAT(writer->Append(Pattern(3 << 20)), Succeeds());
    EXPECT_EQ(store_->List("").value(), (Objects{{"a", 3}}));
  }
  EXPECT_EQ(store_->Get("a", kAnySize).value(), "old");
  EXPECT_THAT(store_->Get("b", kAnySize), FailsWith(StatusCode::kNotFound, "no object b"));
}

TEST_P(EveryStore, DeletesWhatIsThereOrNot) {
  ASSERT_THAT(store_->Put("a/b", "1"), Succeeds());
  for (const char* name : {"a/b", "a/b", "c/d"}) EXPECT_THAT(store_->Delete(name), Succeeds());
  EXPECT_EQ(store_->List("").value(), Objects{});
}

TEST_P(EveryStore, RefusesNamesThatLeadElsewhere) {
  for (const char* name : {"", "/a", "a/", "a//b", "../a", "a/../b", ".unfinished/1"}) {
    EXPECT_THAT(store_->Put(name, ""), FailsWith(StatusCode::kInvalidArgument, "cannot name"));
    EXPECT_THAT(store_->Delete(name), FailsWith(StatusCode::kInvalidArgument, "cannot name"));
    EXPECT_THAT(store_->NewReader(name), FailsWith(StatusCode::kInvalidArgument, "cannot name"));
  }
}

TEST_P(EveryStore, DoesNothingOnceCancelled) {
  const auto writer = store_->NewWriter("a").value();
  store_->Cancel();
  EXPECT_THAT(writer->Commit(), FailsWith(StatusCode::kCancelled, ""));
  EXPECT_THAT(store_->List(""), FailsWith(StatusCode::kCancelled, ""));
}

TEST(DetachedStore, FreesTheCallerOfACallThatNothingInterrupts) {
  // The call outlives the test's scope.
  static auto* const bucket = new MemoryBucket();
  const auto begun = std::make_shared<absl::Notification>();
  const auto released = std::make_shared<absl::Notification>();
  bucket->SetFaults([begun, released](Operation operation, std::string_view) {
    if (operation != Operation::kCommit) return Fault::kNone;
    begun->Notify();
    released->WaitForNotification();
    return Fault::kNone;
  });
  auto store = NewDetachedStore(bucket->Open());
  std::thread caller(
      [&] { EXPECT_THAT(store->Put("a", "1"), FailsWith(StatusCode::kCancelled, "")); });
  begun->WaitForNotification();
  store->Cancel();
  caller.join();
  store.reset();
  released->Notify();
}

TEST(MemoryStore, PlaysItsFaults) {
  MemoryBucket bucket;
  const auto store = bucket.Open();
  const auto commits_meet = [&bucket](Fault fault) {
    bucket.SetFaults([fault](Operation operation, std::string_view) {
      return operation == Operation::kCommit ? fault : Fault::kNone;
    });
  };
  commits_meet(Fault::kDenied);
  EXPECT_THAT(store->Put("denied", ""), FailsWith(StatusCode::kPermissionDenied, ""));
  commits_meet(Fault::kLoseAnswer);
  EXPECT_THAT(store->Put("lost", ""), FailsWith(StatusCode::kUnavailable, ""));
  commits_meet(Fault::kHang);
  std::thread caller([&] { EXPECT_THAT(store->Put("slow", ""), Succeeds()); });
  while (bucket.Count(Operation::kCommit) < 3) std::this_thread::yield();
  EXPECT_EQ(store->List("").value(), (Objects{{"lost", 0}}));
  bucket.SetFaults(nullptr);
  caller.join();
}

}  // namespace
}  // namespace etcdd::objects
