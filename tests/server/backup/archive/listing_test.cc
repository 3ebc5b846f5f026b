// A year in a store that deletes nothing.

#include <algorithm>

#include "server/backup/archive/expiry.h"
#include "server/backup/archive/shipping/merger.h"
#include "server/backup/replay/recovery_plan.h"
#include "tests/server/backup/archive/history.h"

namespace etcdd::archive {
namespace {

constexpr uint64_t kUploadsInAYear = uint64_t{365} * 172'800;
constexpr uint64_t kMinutesInAYear = uint64_t{365} * 1440;

File FileAt(FileKind kind, uint64_t index, uint64_t second) {
  File file;
  file.kind = kind;
  file.generation = {{Second(0), 0xc1, 1}, 1, Cause::kFirst};
  file.end = {index, 0, static_cast<int64_t>(index), Second(static_cast<int64_t>(second))};
  file.previous_index = index - 1;
  file.tag = 1;
  return file;
}

// Lists the files with the numbers 1 to `count` beside its real objects.
class YearStore final : public objects::ObjectStore {
 public:
  YearStore(uint64_t count, File (*file_of)(uint64_t)) : count_(count), file_of_(file_of) {}

  absl::StatusOr<std::vector<objects::ObjectInfo>> ListFirst(std::string_view prefix,
                                                             std::string_view after,
                                                             size_t enough) override {
    std::vector<objects::ObjectInfo> found = real_->ListFirst(prefix, after, enough).value();
    uint64_t skipped = 0;
    for (uint64_t step = 1 << 26; step > 0; step /= 2) {
      if (skipped + step <= count_ && file_of_(skipped + step).Name() <= std::max(prefix, after))
        skipped += step;
    }
    for (uint64_t i = skipped + 1; i <= count_ && i - skipped <= enough; ++i) {
      const std::string name = file_of_(i).Name();
      if (name.starts_with(prefix)) found.push_back({name, 300});
    }
    std::ranges::sort(found, {}, &objects::ObjectInfo::name);
    found.resize(std::min(found.size(), enough));
    pages += 1 + found.size() / 1000;
    return found;
  }
  absl::StatusOr<std::unique_ptr<objects::ObjectReader>> NewReader(std::string_view name) override {
    return real_->NewReader(name);
  }
  absl::StatusOr<std::unique_ptr<objects::ObjectWriter>> NewWriter(std::string_view name) override {
    return real_->NewWriter(name);
  }
  absl::Status Delete(std::string_view) override { return absl::PermissionDeniedError("locked"); }
  absl::Status Check(objects::Access) override { return absl::OkStatus(); }
  absl::Status RemoveAbandoned(absl::Duration, NameFilter) override { return absl::OkStatus(); }
  void Cancel() override {}
  std::string Description() const override { return "a year"; }

  size_t pages = 0;

 private:
  const uint64_t count_;
  File (*const file_of_)(uint64_t);
  objects::MemoryBucket bucket_;
  const std::unique_ptr<objects::ObjectStore> real_ = bucket_.Open();
};

TEST(AYear, OfUploadsIsListedInAFewPagesAndItsEndIsMergedAndRead) {
  YearStore store(kUploadsInAYear, [](uint64_t i) { return FileAt(FileKind::kLog, i, i / 2); });
  File base;
  for (uint64_t index = 172'800; index <= kUploadsInAYear; index += 172'800) {
    base = FileAt(FileKind::kBase, index, index / 2);
    ASSERT_TRUE(store.Put(base.Name(), "base").ok());
  }
  Tail tail{base.generation, base.end, {}};
  for (int i = 0; i < 3000; ++i) {
    ArchivedEntry entry{RequestEntry(tail.position.index + 1), base.end.time, false, {}};
    tail = WriteLog(store, tail, {&entry, 1}, {base.end.revision, 0, 1}).value().tail;
  }
  const Catalog catalog = ReadCatalog(store).value();
  EXPECT_LT(store.pages, 50u);
  const replay::RecoveryPlan plan = replay::PlanRecovery(catalog, {.now = base.end.time}).value();
  EXPECT_LT(plan.timeline->files, 5000u);
  EXPECT_EQ(plan.window.first.index, 172'800u);
  EXPECT_EQ(plan.window.last, tail.position);

  Merger(&store, {32, kLogFileBytes, {}}).Round(*plan.timeline, {}, 2);
  EXPECT_EQ(ReadCatalog(store)->timelines.at(0).generations.at(0).spare_logs.size(), 32u * 32);
  ChainReader reader(&store, *plan.timeline, *plan.chain);
  EXPECT_EQ(ReadRest(reader).value().size(), 3000u);
}

TEST(AYear, OfHeartbeatsIsListedInAFewPages) {
  YearStore store(kMinutesInAYear,
                  [](uint64_t i) { return FileAt(FileKind::kHeartbeat, 7, 60 * i); });
  ASSERT_TRUE(store.Put(FileAt(FileKind::kLog, 7, 0).Name(), "log").ok());
  Chain kept;
  kept.base = FileAt(FileKind::kBase, 7, 30 * kMinutesInAYear);
  ASSERT_TRUE(store.Put(kept.base.Name(), "base").ok());
  ASSERT_TRUE(WriteRetentionMark(store, Timeline(), kept).ok());
  const Timeline timeline = ReadCatalog(store).value().timelines.at(0);
  EXPECT_EQ(timeline.last_seen, Second(60 * kMinutesInAYear));
  EXPECT_EQ(timeline.generations.at(0).logs.size(), 1u);
  EXPECT_EQ(timeline.given_up_before, 7u);
  EXPECT_LT(timeline.files, 1000u);
  EXPECT_LT(store.pages, 60u);
}

TEST(AYear, OfHourlyBasesShowsTheMarkOfALongRetention) {
  YearStore store(kMinutesInAYear,
                  [](uint64_t i) { return FileAt(FileKind::kHeartbeat, i, 60 * i); });
  const uint64_t given_up = kMinutesInAYear - uint64_t{30} * 1440;
  for (uint64_t index = 60; index <= kMinutesInAYear; index += 60) {
    Chain kept;
    kept.base = FileAt(FileKind::kBase, index, 60 * index);
    ASSERT_TRUE(store.Put(kept.base.Name(), "base").ok());
    ASSERT_TRUE(index > given_up || WriteRetentionMark(store, Timeline(), kept).ok());
  }
  EXPECT_EQ(ReadCatalog(store).value().timelines.at(0).given_up_before, given_up);
}

}  // namespace
}  // namespace etcdd::archive
