// Ranges whose asker goes away.

#include <atomic>
#include <memory>
#include <string>

#include "absl/strings/str_format.h"
#include "tests/mvcc/store_fixture.h"

namespace etcdd::mvcc {
namespace {

// The client gives up while the first record is read.
class CancellingBackend final : public MemBackend {
 public:
  absl::StatusOr<std::string> Get(Bucket bucket, std::string_view key) const override {
    cancelled = true;
    ++reads;
    return MemBackend::Get(bucket, key);
  }
  mutable std::atomic<bool> cancelled = false;
  mutable int reads = 0;
};

class CancelledRangeTest : public StoreFixture {
 protected:
  CancelledRangeTest() {
    store_.reset();
    disk_ = backend_;
    options_.read_slice_keys_max = 10;
    Open();
    for (int round = 0; round < 2; ++round) {
      old_ = store_->revision();
      InTxn([](WriteTxn& txn) {
        for (int i = 0; i < 100; ++i) {
          EXPECT_TRUE(txn.Put(absl::StrFormat("k%03d", i), "v", {}).ok());
        }
      });
    }
    backend_->cancelled = false;
    backend_->reads = 0;
  }
  RangeOptions All(int64_t revision) const {
    return {.key = kZeroByte, .range_end = kZeroByte, .revision = revision};
  }
  Answer Range(const RangeOptions& options) const {
    return StoreFixture::Range(options, {.cancelled = &backend_->cancelled});
  }

  const std::shared_ptr<CancellingBackend> backend_ = std::make_shared<CancellingBackend>();
  int64_t old_ = 0;  // whose values are only in the backend
};

TEST_F(CancelledRangeTest, EndsAfterTheSlice) {
  for (const SortOrder order : {SortOrder::kNone, SortOrder::kDescend}) {
    backend_->cancelled = false;
    backend_->reads = 0;
    RangeOptions options = All(old_);
    options.sort_order = order;
    EXPECT_EQ(Range(options).status.code(), absl::StatusCode::kCancelled);
    EXPECT_EQ(backend_->reads, order == SortOrder::kNone ? 1 : 10);
  }
}

TEST_F(CancelledRangeTest, DoesNotBegin) {
  EXPECT_EQ(Range(All(0)).pairs.size(), 100u);
  backend_->cancelled = true;
  EXPECT_EQ(Range(All(0)).status.code(), absl::StatusCode::kCancelled);
  EXPECT_EQ(Range(All(old_)).status.code(), absl::StatusCode::kCancelled);
  EXPECT_EQ(backend_->reads, 0);
}

}  // namespace
}  // namespace etcdd::mvcc
