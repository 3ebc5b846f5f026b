// The store against StoreModel under random operations: transactions, reads at all revisions with
// all options (also in the middle of a batch), compactions in pieces, leases, sweeps, restarts.
// A failure names its seed; ETCDD_MVCC_SEED=<n> runs that one.

#include <algorithm>
#include <cstdlib>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "mvcc/backend/rocks_backend.h"
#include "server/base/api_error.h"
#include "server/base/random.h"
#include "tests/mvcc/random_requests.h"
#include "tests/mvcc/store_fixture.h"
#include "tests/mvcc/store_model.h"
#include "tests/support/temp_dir.h"

namespace etcdd::mvcc {
namespace {

using base::ErrorId;
using base::IsApiError;

class ModelRun : private RandomRequests {
 public:
  // Starts that left the values where they were.
  static inline int starts_from_index = 0;
  static inline int puts_during_sweeps = 0;
  static inline int crashes_during_sweeps = 0;

  ModelRun(uint64_t seed, std::shared_ptr<Backend> backend)
      : RandomRequests(seed), backend_(std::move(backend)) {
    // Half of the runs have next to no room for values, all have tiny slices and steps.
    options_.resident_bytes_max = Chance(50) ? 600 : 1 << 20;
    options_.read_slice_keys_max = static_cast<uint32_t>(1 + Pick(7));
    options_.read_slice_bytes_max = 200;
    options_.compaction_step_revisions_max = static_cast<uint32_t>(1 + Pick(20));
    options_.compaction_step_scan_max = static_cast<uint32_t>(1 + Pick(60));
    options_.compaction_step_keys_max = 1;
    if (seed % 2 == 0) options_.whole_hash_bytes_max = 0;
    // Half of them start from the index's own records.
    if (Chance(50)) options_.full_scan_bytes_max = 0;
    options_.index_changes_max = Pick(200);
    options_.index_record_bytes = 1 + Pick(300);
    options_.sweep_step_keys_max = static_cast<uint32_t>(1 + Pick(8));
    options_.sweeps_max = static_cast<uint32_t>(1 + Pick(12));
    key_count_ = 5 + Pick(120);
    for (int64_t lease = 1; lease <= 3; ++lease) leases_.Grant(lease);
    Open();
  }

  void Run(int operations) {
    for (int i = 0; i < operations && !::testing::Test::HasFailure(); ++i) {
      if (held_ != nullptr && Chance(40)) StepHeld();
      const uint64_t what = Pick(100);
      if (what < 45) {
        WriteBatch();
      } else if (what < 80) {
        CheckRange();
      } else if (what < 83) {
        ScheduleCompaction();
      } else if (what < 90) {
        StepCompaction();
      } else if (what < 93) {
        WriteIndex();
      } else if (what < 95) {
        CheckHash();
      } else if (what < 96) {
        Prefetch();
      } else if (what < 98) {
        CheckGetAt();
      } else if (Pick(4) == 0) {
        Open();
      }
      if (Pick(50) == 0) store_->CheckInvariants();
    }
    store_->CheckInvariants();
  }

 private:
  // What is held is lost, as in a crash.
  void Open() {
    if (held_ != nullptr) {
      if (store_->is_sweeping()) ++crashes_during_sweeps;
      model_ = stored_model_;
      put_tombstones_ = nullptr;
      held_.reset();
      writing_.reset();
    }
    compaction_.reset();
    index_writer_.reset();
    store_.reset();
    leases_.ForgetKeys();
    auto opened = Store::Open(backend_, &leases_, options_);
    ASSERT_TRUE(opened.ok()) << opened.status();
    store_ = *std::move(opened);
    const StoreStats stats = store_->stats();
    if (options_.resident_bytes_max > 600 && stats.evicted_values > 0) ++starts_from_index;
    store_->SetObserver(&events_);
    ASSERT_EQ(store_->revision(), model_.revision());
    ASSERT_EQ(store_->compact_revision(), compact_);
    CheckLeases();
  }

  void CheckLeases() {
    std::map<int64_t, std::set<std::string>> expected = model_.LeasedKeys();
    for (int64_t lease = 1; lease <= 3; ++lease) expected[lease];
    std::map<int64_t, std::set<std::string>> attached = leases_.keys();
    const auto is_deleted = [this](const auto& key) { return store_->UsageOfKey(key).keys == 0; };
    for (auto& [lease, keys] : attached) {
      if (store_->is_sweeping()) std::erase_if(keys, is_deleted);
    }
    ASSERT_EQ(attached, expected);
  }

  void CheckUsage() {
    const std::string key = Key();
    const std::string end = RangeEnd(key);
    Usage expected;
    for (const TestPair& pair : model_.Live(key, end, model_.revision() + 1)) {
      expected += {1, pair.key.size() + pair.value.size(), 0};
    }
    const Usage usage = store_->UsageOf(KeySpan::OfRange(key, end));
    ASSERT_EQ(usage.keys, expected.keys);
    ASSERT_EQ(usage.bytes, expected.bytes);
  }

  void HoldWrites() {
    store_->HoldWrites();
    held_ = backend_->NewBatch();
    stored_model_ = model_;
    held_above_ = model_.revision();
    sweeps_by_name_ = false;
  }

  // As ApplyLoop does it: more batches are applied while one is on its way to the backend.
  void StepHeld() {
    if (writing_ != nullptr) {
      if (put_tombstones_ != nullptr) std::exchange(put_tombstones_, nullptr)();
      Write(*std::exchange(writing_, nullptr));
      stored_model_ = writing_model_;
      return;
    }
    if (store_->SweepStep()) return;
    put_tombstones_ = store_->TakeTombstones(held_.get());
    if (put_tombstones_ != nullptr) {
      writing_ = std::exchange(held_, backend_->NewBatch());
      writing_model_ = model_;
      return;
    }
    Write(*std::exchange(held_, nullptr));
    store_->ReleaseWrites();
    CheckLeases();
  }

  void Settle() {
    while (held_ != nullptr) StepHeld();
  }

  void Write(Batch& batch) { ASSERT_TRUE(backend_->Write(batch).ok()); }

  void WriteBatch() {
    if (held_ == nullptr && Chance(15)) HoldWrites();
    const std::unique_ptr<Batch> batch = backend_->NewBatch();
    store_->BeginBatch(held_ != nullptr ? held_.get() : batch.get());
    events_.all.clear();
    changed_keys_.clear();
    const int64_t visible = model_.revision();
    for (uint64_t n = 1 + Pick(4); n > 0; --n) {
      Transaction();
      if (Chance(30)) CheckRangeAt(visible);
    }
    ASSERT_EQ(store_->revision(), visible);
    Write(*batch);
    store_->FinishBatch();
    ASSERT_EQ(store_->revision(), model_.revision());
    ASSERT_EQ(store_->stats().keys, model_.Live(kZeroByte, kZeroByte, model_.revision()).size());
    if (held_ == nullptr || !sweeps_by_name_) CheckUsage();
    CheckEvents(visible);
    CheckLeases();
  }

  void Transaction() {
    WriteTxn txn = store_->NewWriteTxn();
    const int64_t before = model_.revision();
    for (uint64_t n = 1 + Pick(4); n > 0; --n) {
      if (Chance(30)) CheckTxnRange(txn);
      ASSERT_EQ(txn.revision(), before + (model_.changed() ? 1 : 0));  // KV-009
      if (held_ != nullptr && Chance(10)) {
        Chance(70) ? TxnSweepRange(txn) : TxnSweepLease(txn);
      } else if (Chance(75)) {
        TxnPut(txn);
      } else {
        TxnDelete(txn);
      }
    }
    model_.EndTxn();
    ASSERT_EQ(txn.End(), model_.revision());
  }

  void TxnPut(WriteTxn& txn) {
    const std::string key = Key();
    std::string value = Value();
    PutOptions options;
    const bool wants_prev = Chance(50);
    options.ignore_value = Chance(10);
    options.ignore_lease = Chance(10);
    if (!options.ignore_lease && Chance(30)) options.lease = static_cast<int64_t>(1 + Pick(4));
    const auto old = model_.Now(key);
    if (wants_prev) {
      ASSERT_EQ(PairsIn(txn, key), old ? std::vector{*old} : std::vector<TestPair>());
    }
    ASSERT_EQ(txn.CountNewest(key, {}), old ? 1u : 0u);
    const auto put = txn.Put(key, options.ignore_value ? "" : value, options);
    if (options.lease == 4) {
      ASSERT_TRUE(IsApiError(put, ErrorId::kLeaseNotFound));  // KV-032
      return;
    }
    if ((options.ignore_value || options.ignore_lease) && !old) {
      ASSERT_TRUE(IsApiError(put, ErrorId::kKeyNotFound));  // KV-031
      return;
    }
    ASSERT_TRUE(put.ok()) << put;
    model_.Put(key, options.ignore_value ? old->value : value,
               options.ignore_lease ? old->lease : options.lease);
    changed_keys_[txn.revision()].push_back(key);
    if (store_->is_sweeping()) ++puts_during_sweeps;
  }

  void TxnDelete(WriteTxn& txn) {
    const std::string key = Key();
    const std::string end = Chance(85) ? std::string() : RangeEnd(key);
    TxnDelete(txn, key, end);
  }

  void TxnSweepRange(WriteTxn& txn) {
    const std::string key = Key();
    const std::string end = RangeEnd(key);
    if (store_->sweeps_begun() < options_.sweeps_max) txn.SweepRanges();
    TxnDelete(txn, key, end);
  }

  // The lease ends, and is granted again at once.
  void TxnSweepLease(WriteTxn& txn) {
    const auto lease = static_cast<int64_t>(1 + Pick(3));
    const std::set<std::string> keys = leases_.keys().at(lease);
    if (keys.empty() || !store_->CanSweepKeys({*keys.begin(), *keys.rbegin() + '\0'})) return;
    leases_.Revoke(lease);
    leases_.Grant(lease);
    txn.SweepKeys({keys.begin(), keys.end()});
    sweeps_by_name_ = true;
    for (const std::string& key : keys) {
      ASSERT_EQ(model_.DeleteRange(key, {}).size(), 1u);
      changed_keys_[txn.revision()].push_back(key);
    }
  }

  void TxnDelete(WriteTxn& txn, const std::string& key, const std::string& end) {
    const std::vector<TestPair> old = model_.DeleteRange(key, end);
    if (Chance(50)) {
      ASSERT_EQ(PairsIn(txn, key, end), old);
    }
    ASSERT_EQ(txn.DeleteRange(key, end), static_cast<int64_t>(old.size()));
    for (const TestPair& pair : old) changed_keys_[txn.revision()].push_back(pair.key);
  }

  // Every event carries what the model knows of its revision and of the one before (WATCH-029).
  void CheckEvents(int64_t after) {
    ASSERT_EQ(events_.all.size(), changed_keys_.size());
    for (const RevisionEvents& revision : events_.all) {
      ASSERT_EQ(revision.revision, ++after);
      std::vector<std::string> keys;
      for (const std::string& key : changed_keys_[after]) {
        const auto has_it = [&key](const KeySpan& span) { return span.Contains(key); };
        if (std::ranges::any_of(revision.unlisted, has_it)) keys.push_back(key);
      }
      for (const Event& event : revision.events) {
        const std::string key = keys.emplace_back(event.key);
        const TestPair pair = DecodePair(event.kv.view());
        ASSERT_EQ(pair.key, key);
        ASSERT_EQ(pair.mod, after);
        auto prev = model_.At(key, after - 1);
        if (pair.create == after) prev.reset();
        if (event.is_delete && !event.prev_kv.empty()) {
          ASSERT_EQ(pair, (TestPair{key, "", 0, after, 0, 0}));
        }
        if (!event.prev_kv.empty()) {
          ASSERT_TRUE(prev.has_value());
          ASSERT_EQ(DecodePair(event.prev_kv.view()), *prev);
          ASSERT_EQ(event.prev_revision.main, prev->mod);
        } else {
          ASSERT_EQ(event.prev_revision.main, prev ? prev->mod : 0);
        }
      }
      ASSERT_EQ(keys, changed_keys_[after]);
    }
  }

  void Compare(const RangeOptions& o, const absl::StatusOr<RangeResult>& result,
               const base::Reply& kvs, int64_t main) {
    ASSERT_TRUE(result.ok()) << result.status();
    const StoreModel::Answer expected = model_.Range(o, main);
    ASSERT_EQ(DecodePairs(kvs), expected.pairs) << "limit " << o.limit << " order "
        << static_cast<int>(o.sort_order) << " target " << static_cast<int>(o.sort_target)
        << " at " << main << " of " << model_.revision();
    ASSERT_EQ(result->count, o.skip_count ? 0 : expected.count);
    ASSERT_EQ(result->more, expected.more);
    ASSERT_EQ(result->kvs_count, static_cast<int64_t>(expected.pairs.size()));
  }

  void CheckRange() { CheckRangeAt(model_.revision()); }

  // As a reader who sees `visible`.
  void CheckRangeAt(int64_t visible) {
    const std::string key = Key();
    const std::string end = Chance(20) ? std::string() : RangeEnd(key);
    RangeOptions o = RandomOptions(key, end, visible);
    o.skip_count = Chance(10) && !o.count_only;
    if (Chance(50)) o.revision = static_cast<int64_t>(Pick(static_cast<uint64_t>(visible + 2)));
    base::Reply kvs;
    const auto result = store_->Range(o, &kvs);
    if (o.revision > visible) {
      ASSERT_TRUE(IsApiError(result.status(), ErrorId::kFutureRev));
      return;
    }
    if (o.revision > 0 && o.revision < compact_) {
      ASSERT_TRUE(IsApiError(result.status(), ErrorId::kCompacted));
      return;
    }
    const int64_t main = o.revision > 0 ? o.revision : visible;
    Compare(o, result, kvs, main);
    ASSERT_EQ(result->revision, visible);
    ASSERT_EQ(result->read_revision, main);
    if (!result->resume_key.empty()) CheckPages(o, kvs, *result);
    CheckListGoesOn(visible);
    if (result->more && !o.count_only && result->kvs_count > 0) {
      list_ = {DecodePairs(kvs).back().key + '\0', end, main};
    }
  }

  // The next page of a list that began earlier, behind its last key and with a count.
  void CheckListGoesOn(int64_t visible) {
    const auto& [key, end, revision] = list_;
    if (key.empty() || revision < compact_ || revision > visible) return;
    const RangeOptions o{.key = key, .range_end = end, .revision = revision, .limit = 2};
    base::Reply kvs;
    const auto result = store_->Range(o, &kvs);
    Compare(o, result, kvs, revision);
    if (result.ok() && result->more) list_.key = DecodePairs(kvs).back().key + '\0';
  }

  // Pages pinned to the first one's revision add up to the whole (KV-062).
  void CheckPages(const RangeOptions& o, base::Reply kvs, RangeResult page) {
    RangeOptions next = o;
    next.revision = page.read_revision;
    next.skip_count = true;
    while (page.more) {
      next.key = page.resume_key;
      const auto result = store_->Range(next, &kvs);
      ASSERT_TRUE(result.ok());
      const std::string from = std::move(page.resume_key);
      page = *result;
    }
    RangeOptions whole = o;
    whole.limit = 0;
    ASSERT_EQ(DecodePairs(kvs), model_.Range(whole, next.revision).pairs);
  }

  void CheckTxnRange(const WriteTxn& txn) {
    const std::string key = Key();
    const std::string end = RangeEnd(key);
    RangeOptions o = RandomOptions(key, end, model_.revision());
    const auto before = static_cast<uint64_t>(model_.revision());
    if (Chance(40)) o.revision = static_cast<int64_t>(Pick(before + 2));
    base::Reply kvs;
    const auto result = txn.Range(o, &kvs);
    if (o.revision > model_.revision()) {  // KV-052
      ASSERT_TRUE(IsApiError(result.status(), ErrorId::kFutureRev));
      return;
    }
    if (o.revision > 0 && o.revision < compact_) {
      ASSERT_TRUE(IsApiError(result.status(), ErrorId::kCompacted));
      return;
    }
    Compare(o, result, kvs, o.revision > 0 ? o.revision : model_.revision() + 1);
    const auto lookup = txn.Lookup(key, true);
    ASSERT_TRUE(lookup.ok());
    const auto now = model_.Now(key);
    ASSERT_EQ(lookup->state.exists, now.has_value());
    if (now) {
      ASSERT_EQ(DecodePair(lookup->record.view()), *now);
    }
    std::vector<TestPair> visited;
    const absl::Status walked = txn.ForEach(key, end, true, [&](const KeyState& s) {
      visited.push_back({std::string(s.key), std::string(s.value), s.create_revision,
                         s.mod_revision, s.version, s.lease});
      return true;
    });
    ASSERT_TRUE(walked.ok()) << walked;
    ASSERT_EQ(visited, model_.Live(key, end, model_.revision() + 1));
  }

  void ScheduleCompaction() {
    Settle();
    const auto newest = static_cast<uint64_t>(model_.revision());
    const auto rev = static_cast<int64_t>(Pick(4) == 0 ? Pick(newest + 3) : newest - Pick(newest));
    const std::unique_ptr<Batch> batch = backend_->NewBatch();
    store_->BeginBatch(batch.get());
    const absl::Status status = store_->ScheduleCompaction(rev);
    Write(*batch);
    store_->FinishBatch();
    if (rev <= compact_) {  // KV-070
      ASSERT_TRUE(IsApiError(status, ErrorId::kCompacted));
    } else if (rev > model_.revision()) {
      ASSERT_TRUE(IsApiError(status, ErrorId::kFutureRev));
    } else {
      ASSERT_TRUE(status.ok());
      compact_ = rev;
    }
    ASSERT_EQ(store_->compact_revision(), compact_);
  }

  void WriteIndex() {
    if (index_writer_ == nullptr && held_ == nullptr) index_writer_ = store_->NewIndexWriter();
    if (index_writer_ == nullptr) return;
    const std::unique_ptr<Batch> batch = backend_->NewBatch();
    if (!index_writer_->Step(batch.get())) {
      Write(*batch);
      batch->Clear();
      Settle();
      index_writer_->Finish(batch.get());
      index_writer_.reset();
    }
    Write(*batch);
  }

  void Prefetch() {
    const std::unique_ptr<ValuePrefetch> prefetch = store_->NewValuePrefetch();
    if (prefetch == nullptr) return;
    const auto more = prefetch->Step();
    ASSERT_TRUE(more.ok()) << more.status();
  }

  void StepCompaction() {
    if (index_writer_ != nullptr) return;
    if (compaction_ == nullptr) compaction_ = store_->NewCompaction();
    if (compaction_ == nullptr) {
      ASSERT_EQ(store_->finished_compact_revision(), compact_);
      if (held_ == nullptr) CheckStorage();
      return;
    }
    const std::unique_ptr<Batch> batch = backend_->NewBatch();
    const auto more = compaction_->Step(batch.get());
    ASSERT_TRUE(more.ok()) << more.status();
    if (!*more) Settle();
    if (!*more) store_->TakeOffRemoved(compaction_.get());
    Write(*batch);
    if (*more) return;
    compaction_->Finish();
    compaction_.reset();
  }

  // With no compaction pending the backend holds just what is needed (KV-071).
  void CheckStorage() {
    std::map<std::string, std::vector<DecodedRevision>> stored;
    Inventory inventory;
    ASSERT_TRUE(backend_->NewView()
                    ->Scan(Bucket::kKey, {}, {}, [&](std::string_view key, std::string_view value) {
                      const DecodedRevision decoded = *DecodeRevision(key);
                      stored[std::string(DecodeRecord(value)->key)].push_back(decoded);
                      inventory.Add({decoded.revision, decoded.tombstone});
                      return true;
                    }).ok());
    ASSERT_EQ(store_->ProgressAt(0).inventory, inventory);
    ASSERT_EQ(store_->ProgressAt(0).finished_compact, compact_);
    for (const auto& [key, revisions] : stored) {
      for (size_t i = 0; i < revisions.size(); ++i) {
        if (revisions[i].revision.main > compact_) break;
        ASSERT_TRUE(i + 1 == revisions.size() || revisions[i + 1].revision.main > compact_);
        ASSERT_TRUE(!revisions[i].tombstone || revisions[i].revision.main == compact_);
      }
    }
  }

  void CheckHash() {
    std::set<int64_t> kept;
    for (const HashKvResult& stored : store_->compaction_hashes()) {
      kept.insert(stored.hash_revision);
      const auto expected = model_.HashKv(stored.hash_revision, stored.compact_revision);
      if (expected) {
        ASSERT_EQ(stored.hash, *expected);
      }
    }
    const auto newest = static_cast<uint64_t>(model_.revision());
    int64_t rev = static_cast<int64_t>(newest - Pick(newest));
    if (rev % 2 == 0) rev = std::max<int64_t>(store_->finished_compact_revision(), 1);
    const auto result = store_->HashKv(rev);
    // The call has finished a deferred hash, if there was one.
    for (const auto& stored : store_->compaction_hashes()) kept.insert(stored.hash_revision);
    if (held_ != nullptr && rev > held_above_) {
      ASSERT_TRUE(IsApiError(result.status(), ErrorId::kFutureRev));
      return;
    }
    if (rev < compact_ && kept.count(rev) == 0) {
      ASSERT_TRUE(IsApiError(result.status(), ErrorId::kCompacted));
      return;
    }
    ASSERT_TRUE(result.ok()) << result.status();
    const auto expected = model_.HashKv(rev, result->compact_revision);
    if (expected) {
      ASSERT_EQ(result->hash, *expected) << rev << " compact " << result->compact_revision;
    }
  }

  void CheckGetAt() {
    const std::string key = Key();
    const auto newest = static_cast<uint64_t>(model_.revision());
    const int64_t rev = static_cast<int64_t>(newest - Pick(newest));
    const auto got = store_->GetAt(key, rev);
    if (rev < compact_) {
      ASSERT_TRUE(IsApiError(got.status(), ErrorId::kCompacted));
      return;
    }
    ASSERT_TRUE(got.ok());
    const auto expected = model_.At(key, rev);
    ASSERT_EQ(got->empty(), !expected.has_value());
    if (expected) {
      ASSERT_EQ(DecodePair(got->view()), *expected);
    }
  }

  const std::shared_ptr<Backend> backend_;
  StoreOptions options_;
  FakeLeases leases_;
  RecordedEvents events_;
  std::map<int64_t, std::vector<std::string>> changed_keys_;  // in the last batch, by revision
  std::unique_ptr<Store> store_;
  std::unique_ptr<Compaction> compaction_;
  std::unique_ptr<IndexWriter> index_writer_;
  StoreModel model_;
  int64_t compact_ = -1;
  struct {
    std::string key;
    std::string end;
    int64_t revision = 0;
  } list_;

  // While writes are held.
  std::unique_ptr<Batch> held_;
  std::unique_ptr<Batch> writing_;
  base::Task put_tombstones_;
  StoreModel writing_model_;
  StoreModel stored_model_;
  int64_t held_above_ = 0;
  bool sweeps_by_name_ = false;
};

// The nightly run has a fresh ETCDD_SEED.
uint64_t FirstSeed() {
  const char* given = std::getenv("ETCDD_MVCC_SEED");
  if (given == nullptr) given = std::getenv("ETCDD_SEED");
  return given != nullptr ? std::strtoull(given, nullptr, 10) : 1;
}
int Rounds(int rounds) { return std::getenv("ETCDD_MVCC_SEED") != nullptr ? 1 : rounds; }

TEST(StoreProperty, EqualsTheModelInMemory) {
  const uint64_t first = FirstSeed();
  for (int i = 0; i < Rounds(200) && !::testing::Test::HasFailure(); ++i) {
    const uint64_t seed = first + static_cast<uint64_t>(i);
    SCOPED_TRACE("ETCDD_MVCC_SEED=" + std::to_string(seed));
    ModelRun(seed, std::make_shared<MemBackend>()).Run(1000);
  }
  RecordProperty("first_seed", std::to_string(first));
  RecordProperty("starts_from_index", ModelRun::starts_from_index);
  // The count varies widely with the seeds. This only proves that such starts are covered.
  if (Rounds(200) > 1) {
    EXPECT_GT(ModelRun::starts_from_index, 10);
    EXPECT_GT(ModelRun::puts_during_sweeps, 1000);
    EXPECT_GT(ModelRun::crashes_during_sweeps, 10);
  }
}

TEST(StoreProperty, EqualsTheModelOnRocksDb) {
  const uint64_t first = FirstSeed();
  for (int i = 0; i < Rounds(3) && !::testing::Test::HasFailure(); ++i) {
    const uint64_t seed = first + static_cast<uint64_t>(i);
    SCOPED_TRACE("ETCDD_MVCC_SEED=" + std::to_string(seed));
    const etcdd::testing::TempDir directory;
    auto backend = OpenRocksBackend(directory.Path("db"), {});
    ASSERT_TRUE(backend.ok()) << backend.status();
    ModelRun(seed, *std::move(backend)).Run(800);
  }
}

}  // namespace
}  // namespace etcdd::mvcc
