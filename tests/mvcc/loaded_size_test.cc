// The size of data that has arrived by a database snapshot, before and after its cleanup.

#include <cstdint>
#include <memory>
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/synchronization/notification.h"
#include "gtest/gtest.h"
#include "mvcc/backend/rocks_backend.h"
#include "tests/support/temp_dir.h"

namespace etcdd::mvcc {
namespace {

// The values of one shape begin with the same bytes, and end with random ones.
struct ValueShape {
  size_t common_bytes;
  size_t own_bytes;
};

class ShapedStore {
 public:
  static constexpr size_t kRecords = 1000;
  enum Arrival { kWritten, kLoaded };

  // The shapes take turns.
  ShapedStore(Arrival arrival, const std::vector<ValueShape>& shapes, int64_t quota_bytes) {
    Open(quota_bytes);
    Fill(arrival, shapes);
    Open(quota_bytes);
  }

  void Open(int64_t quota_bytes) {
    backend_.reset();
    const auto held = std::make_shared<base::HeldPaths>([](std::string_view) { return false; });
    backend_ = OpenRocksBackend(dir_.Path("db"), {}, held, quota_bytes).value();
  }
  void DeleteEvery(size_t step) {
    const auto batch = backend_->NewBatch();
    for (size_t i = 0; i < kRecords; i += step) batch->Delete(Bucket::kKey, NameOf(i));
    ASSERT_TRUE(backend_->Write(*batch).ok());
    backend_->CompactHint(1 << 30);
  }
  void Defragment() {
    absl::Notification done;
    backend_->WhenCompacted([&done](const absl::Status& status) {
      EXPECT_TRUE(status.ok()) << status;
      done.Notify();
    });
    done.WaitForNotification();
  }
  double Size() const {
    const absl::Notification never;
    while (backend_->UnmeasuredGarbageBytes() > 0) {
      never.WaitForNotificationWithTimeout(absl::Milliseconds(5));
    }
    return static_cast<double>(backend_->SizeInUseBytes());
  }
  double FileBytes() const { return static_cast<double>(backend_->SizeBytes()); }

 private:
  static std::string NameOf(size_t i) { return absl::StrCat(absl::Dec(i, absl::kZeroPad8)); }
  static std::string Random(size_t seed, size_t bytes) {
    std::mt19937 random(seed);
    std::string text(bytes, '\0');
    for (char& c : text) c = static_cast<char>(random());
    return text;
  }

  void Fill(Arrival arrival, const std::vector<ValueShape>& shapes) {
    const auto batch = backend_->NewBatch();
    const auto loader = backend_->NewLoader();
    for (size_t i = 0; i < kRecords; ++i) {
      const size_t shape = i % shapes.size();
      const std::string value =
          Random(kRecords + shape, shapes[shape].common_bytes) + Random(i, shapes[shape].own_bytes);
      if (arrival == kWritten) {
        batch->Put(Bucket::kKey, NameOf(i), value);
      } else {
        ASSERT_TRUE(loader->Add(Bucket::kKey, NameOf(i), value).ok());
      }
    }
    ASSERT_TRUE((arrival == kWritten ? backend_->Write(*batch) : loader->Finish()).ok());
  }

  testing::TempDir dir_;
  std::unique_ptr<Backend> backend_;
};

TEST(LoadedSizeTest, LoadedDataHasTheSizeOfWrittenData) {
  const std::vector<std::vector<ValueShape>> mixes = {{{4200, 100}},
                                                      {{7000, 100}},
                                                      {{12000, 100}},
                                                      {{20000, 100}},
                                                      {{0, 5000}},
                                                      {{3000, 100}},
                                                      {{3900, 50}, {0, 12000}},
                                                      {{4200, 100}, {0, 4300}},
                                                      {{300, 20}, {50, 5}, {6000, 500}}};
  for (const auto& shapes : mixes) {
    SCOPED_TRACE(&shapes - mixes.data());
    ShapedStore written(ShapedStore::kWritten, shapes, /*quota_bytes=*/0);
    ShapedStore loaded(ShapedStore::kLoaded, shapes, /*quota_bytes=*/0);
    EXPECT_NEAR(loaded.Size() / written.Size(), 1, 0.02);
    written.DeleteEvery(6);
    loaded.DeleteEvery(6);
    written.Defragment();
    EXPECT_NEAR(loaded.Size() / written.Size(), 1, 0.02);
    loaded.Defragment();
    EXPECT_NEAR(loaded.Size() / written.Size(), 1, 0.02);
    EXPECT_NEAR(loaded.FileBytes() / written.FileBytes(), 1, 0.02);
  }
}

TEST(LoadedSizeTest, DataThatFitsOnlyAsItWasLoadedStaysSoUntilThereIsSpace) {
  constexpr double kQuotaBytes = 3e6;
  for (const bool lifts_quota : {false, true}) {
    ShapedStore store(ShapedStore::kLoaded, {{4200, 100}}, static_cast<int64_t>(kQuotaBytes));
    EXPECT_EQ(store.Size(), kQuotaBytes * 7 / 8);
    store.DeleteEvery(10);
    store.Defragment();
    EXPECT_EQ(store.Size(), kQuotaBytes * 7 / 8);
    EXPECT_LT(store.FileBytes(), kQuotaBytes / 2);
    if (lifts_quota) {
      store.Open(-1);
    } else {
      store.DeleteEvery(2);
    }
    store.Defragment();
    EXPECT_NEAR(store.FileBytes() / (lifts_quota ? 900 : 500), 4400, 100);
  }
}

}  // namespace
}  // namespace etcdd::mvcc
