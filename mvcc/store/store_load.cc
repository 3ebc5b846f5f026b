// StoreContent::Read and StoreState::Load: the index from its own records (index_load.h), or from
// the key bucket (backend-schema.md section 2, restore rules).
// Of the latter one scan in revision order collects the records, a sort by key brings the revisions
// of each key together, and the tree is built bottom-up; inserting key by key would take several
// times as long.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "absl/hash/hash.h"
#include "absl/strings/str_cat.h"
#include "mvcc/index/huge_pages.h"
#include "mvcc/index/index_load.h"
#include "mvcc/record.h"
#include "mvcc/store/record_facts.h"
#include "mvcc/store/store_state.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"

namespace etcdd::mvcc {
namespace {

using base::Bytes;

constexpr uint64_t kNoRecord = UINT64_MAX;

// A record of the scan; they stay in revision order.
struct Loaded {
  Bytes record;  // empty unless it is the newest of its key
  int64_t main;
  int64_t sub;
  bool tombstone;
  bool resident;
  uint32_t value_bytes = 0;
  uint64_t previous = kNoRecord;  // of the same key
};

// What loading takes for each record, beside its bytes. Measured.
constexpr uint64_t kBytesPerLoaded = 100;
constexpr size_t kFarAhead = 16;
constexpr size_t kNearAhead = 8;

// What is sorted: small, and mostly decided by the head alone.
struct SortEntry {
  uint64_t head;   // of the key after the prefix all keys share
  uint64_t index;  // into the loaded records
};

// The newest loaded record of a key.
struct NewestOfKey {
  uint32_t hash;           // of the key
  mutable uint64_t index;  // into the loaded records
};

class ContentLoader {
 public:
  ContentLoader(StoreContent* content, uint64_t resident_bytes_max, uint64_t room_bytes)
      : content_(*content),
        resident_bytes_max_(resident_bytes_max),
        room_bytes_(room_bytes),
        newest_(0, HashOfKey(), SameKey{&loaded_}) {}

  absl::Status Scan(const View& view) {
    const auto add = [this](const DecodedRevision& decoded, std::string_view,
                            std::string_view value) -> absl::StatusOr<bool> {
      ETCDD_RETURN_IF_ERROR(Add(decoded, value));
      return true;
    };
    return ScanRevisions(view, {}, {}, add);
  }

  // Builds the slots in key order. The content gets the live keys with a lease.
  std::vector<KeySlot> Build() {
    const size_t keys = newest_.size();
    newest_.clear();
    newest_.rehash(0);  // frees its memory for what follows
    std::vector<SortEntry> order = Sorted(keys);
    std::vector<KeySlot> slots;
    slots.reserve(order.size());
    std::vector<KeyRevision> revisions;
    for (size_t at = 0; at < order.size(); ++at) {
      // In key order the records are scattered: ask for those to come.
      if (at + kFarAhead < order.size()) {
        __builtin_prefetch(&loaded_[order[at + kFarAhead].index]);
        __builtin_prefetch(loaded_[order[at + kNearAhead].index].record.view().data());
      }
      revisions.clear();
      for (uint64_t i = order[at].index; i != kNoRecord; i = loaded_[i].previous) {
        const Loaded& loaded = loaded_[i];
        revisions.push_back({{loaded.main, loaded.sub}, loaded.tombstone, loaded.value_bytes});
      }
      std::ranges::reverse(revisions);
      Loaded& last = loaded_[order[at].index];
      content_.stub_bytes += StubHeapBytes(last.record.view());
      if (!last.tombstone) {
        if (last.resident) content_.resident.Add(last.record.view());
        content_.evicted += last.resident ? 0 : 1;
        const auto fields = DecodeRecord(last.record.view());
        if (fields->lease != 0) content_.leased.emplace_back(fields->lease, last.record);
      }
      slots.push_back(KeySlot::Make(std::move(last.record), revisions, last.resident));
    }
    return slots;
  }

 private:
  absl::Status Add(const DecodedRevision& decoded, std::string_view value) {
    if (!KeyRevision{decoded.revision, decoded.tombstone}.fits_index()) {
      return absl::DataLossError("mvcc: a record's key is no revision");
    }
    const Revision revision = decoded.revision;
    content_.revision = std::max(content_.revision, revision.main);
    content_.inventory.Add({revision, decoded.tombstone});
    if (value.empty()) {
      // Written by a restore that raises the revision; it stands for no key.
      content_.orphans.push_back({revision, decoded.tombstone});
      return absl::OkStatus();
    }
    Loaded loaded{{}, revision.main, revision.sub, decoded.tombstone, true};
    if (decoded.tombstone) {
      const auto fields = DecodeRecord(value);
      if (!fields || fields->key.empty()) {
        return absl::DataLossError(absl::StrCat("mvcc: the deletion at revision ", revision.main,
                                                ".", revision.sub, " names no key"));
      }
      loaded.record = EncodeRecord({.key = fields->key, .mod_revision = revision.main});
    } else {
      ETCDD_ASSIGN_OR_RETURN(loaded.record, NormalRecord(value, revision));
      const SplitRecord split = SplitValue(loaded.record.view());
      loaded.value_bytes = split.value_bytes;
      if (loaded_bytes_ + HeapBytes(loaded.record.size()) > resident_bytes_max_) {
        loaded.record = MakeStub(split);
        loaded.resident = false;
      }
    }
    loaded_bytes_ += HeapBytes(loaded.record.size());
    const std::string_view added = RecordKey(loaded.record.view());
    if (loaded_.empty()) {
      shared_prefix_ = added.size();
    } else {
      const std::string_view previous = RecordKey(loaded_.back().record.view());
      shared_prefix_ = std::min(shared_prefix_, CommonPrefix(previous, added));
      ascending_ = ascending_ && previous <= added;
    }
    loaded_.push_back(std::move(loaded));
    const auto hash = static_cast<uint32_t>(absl::HashOf(added));
    const auto [newest, is_first] = newest_.insert({hash, loaded_.size() - 1});
    if (!is_first) Supersede(*newest, loaded_.size() - 1);
    if (loaded_bytes_ + kBytesPerLoaded * loaded_.size() <= room_bytes_) return absl::OkStatus();
    return absl::ResourceExhaustedError("mvcc: no memory to load the keys");
  }

  // Of a record that is not the last one of its key only the revision is needed. A store with
  // a long history would otherwise take a multiple of its memory while it is loaded.
  void Supersede(const NewestOfKey& newest, uint64_t index) {
    Bytes& record = loaded_[newest.index].record;
    loaded_bytes_ -= HeapBytes(record.size());
    record = Bytes();
    loaded_[index].previous = std::exchange(newest.index, index);
  }

  struct HashOfKey {
    size_t operator()(const NewestOfKey& newest) const { return absl::HashOf(newest.hash); }
  };
  struct SameKey {
    const std::vector<Loaded>* loaded;
    bool operator()(const NewestOfKey& a, const NewestOfKey& b) const {
      return a.hash == b.hash && RecordKey((*loaded)[a.index].record.view()) ==
                                     RecordKey((*loaded)[b.index].record.view());
    }
  };

  std::string_view KeyOf(const SortEntry& entry) const {
    return RecordKey(loaded_[entry.index].record.view());
  }

  std::vector<SortEntry> Sorted(size_t keys) const {
    std::vector<SortEntry> order;
    order.reserve(keys);
    for (size_t i = 0; i < loaded_.size(); ++i) {
      const std::string_view record = loaded_[i].record.view();
      if (record.empty()) continue;
      order.push_back({KeyHead<uint64_t>(RecordKey(record), shared_prefix_), i});
    }
    if (ascending_) return order;
    std::sort(order.begin(), order.end(), [this](const SortEntry& a, const SortEntry& b) {
      if (a.head != b.head) return a.head < b.head;
      return KeyOf(a) < KeyOf(b);
    });
    return order;
  }

  StoreContent& content_;
  const uint64_t resident_bytes_max_;
  const uint64_t room_bytes_;
  std::vector<Loaded> loaded_;
  absl::flat_hash_set<NewestOfKey, HashOfKey, SameKey> newest_;
  uint64_t loaded_bytes_ = 0;
  size_t shared_prefix_ = 0;
  bool ascending_ = true;
};

}  // namespace

absl::StatusOr<std::unique_ptr<StoreContent>> StoreContent::Read(std::shared_ptr<Backend> backend,
                                                                 uint64_t full_scan_bytes_max,
                                                                 uint64_t resident_bytes_max,
                                                                 uint64_t room_bytes) {
  const std::unique_ptr<View> view = backend->NewView();
  auto content = std::make_unique<StoreContent>();
  ETCDD_ASSIGN_OR_RETURN(content->finished_compact,
                         ReadCompactRevision(*view, kFinishedCompactKey));
  ETCDD_ASSIGN_OR_RETURN(content->scheduled_compact,
                         ReadCompactRevision(*view, kScheduledCompactKey));
  content->index = std::make_unique<TreeIndex>();
  absl::Status status = absl::NotFoundError("it is not worth it");
  std::optional<HugePages> huge_pages;
  if (backend->SizeBytes() > full_scan_bytes_max) {
    huge_pages.emplace();
    status = content->ReadIndex(*view);
  }
  if (!status.ok()) {
    if (!absl::IsNotFound(status)) {
      ETCDD_LOG(kWarn, "the stored index cannot be used; reading all data instead",
                {base::LogField(status)});
    }
    ETCDD_RETURN_IF_ERROR(content->ReadKeyBucket(*view, resident_bytes_max, room_bytes));
  }
  content->backend = std::make_shared<VisibleBackend>(std::move(backend));
  return content;
}

absl::Status StoreContent::ReadIndex(const View& view) {
  const int64_t compact = std::max(finished_compact, scheduled_compact);
  ETCDD_ASSIGN_OR_RETURN(LoadedIndex loaded, LoadIndex(view, finished_compact, compact));
  ETCDD_ASSIGN_OR_RETURN(const auto stored, StoredInventory(view));
  if (stored) ETCDD_RETURN_IF_ERROR(CompareInventory(loaded.inventory, *stored));
  index->BuildSorted(loaded.slots);
  loaded.slots.clear();
  revision = std::max(loaded.revision, compact);
  resident.all = loaded.resident_bytes;
  evicted = loaded.evicted;
  stub_bytes = loaded.stub_bytes;
  orphans = loaded.state.head.orphans;
  inventory = loaded.inventory;
  leased = std::move(loaded.leased);
  indexed = std::move(loaded.state);
  return absl::OkStatus();
}

absl::Status StoreContent::ReadKeyBucket(const View& view, uint64_t resident_bytes_max,
                                         uint64_t room_bytes) {
  ContentLoader loader(this, resident_bytes_max, room_bytes);
  ETCDD_RETURN_IF_ERROR(loader.Scan(view));
  index->BuildSorted(loader.Build());
  revision = std::max({revision, finished_compact, scheduled_compact});
  ETCDD_ASSIGN_OR_RETURN(indexed.stale, IndexRecordNames(view));
  return absl::OkStatus();
}

absl::StatusOr<std::unique_ptr<TreeIndex>> IndexOf(const View& view) {
  StoreContent content;
  ContentLoader loader(&content, /*resident_bytes_max=*/0, /*room_bytes=*/UINT64_MAX);
  ETCDD_RETURN_IF_ERROR(loader.Scan(view));
  auto index = std::make_unique<TreeIndex>();
  index->BuildSorted(loader.Build());
  return index;
}

void StoreState::Load(StoreContent* content) {
  const int64_t compact = std::max(content->finished_compact, content->scheduled_compact);
  PendingCompaction pending;
  if (content->scheduled_compact > content->finished_compact) {
    // Interrupted: its hash would depend on how far it came (MAINT-029).
    pending = {.revision = content->scheduled_compact,
               .previous_revision = content->finished_compact,
               .keep_hash = false};
  }
  {
    absl::MutexLock lock(&mu_);
    backend_.swap(content->backend);
    index_.swap(content->index);
    visible_ = content->revision;
    visible_compact_ = compact;
    visible_keys_ = index_->live_keys();
    index_revision_ = content->revision;
    resident_ = content->resident;
    evicted_ = content->evicted;
    stub_bytes_ = content->stub_bytes;
    passed_in_vain_ = 0;
    clock_hand_.clear();
    superseded_.clear();
    live_changes_.clear();
    pending_compaction_ = pending;
    finished_compact_ = content->finished_compact;
    begun_compact_ = content->scheduled_compact;
    pruned_compact_ = content->finished_compact;
    measured_below_ = {};
    loaded_revision_ = content->revision;
    knows_sizes_.store(content->indexed.head.has_sizes, std::memory_order_release);
    orphans_ = std::move(content->orphans);
    compaction_hashes_.clear();
    deferred_hash_ = nullptr;
    held_.clear();
    removed_early_ = {};
    ++loads_;
    visible_copy_.store(content->revision, std::memory_order_release);
    visible_compact_copy_.store(compact, std::memory_order_release);
  }
  latest_ = content->revision;
  latest_compact_ = compact;
  accepted_ = {};
  inventory_ = content->inventory;
  inventory_compact_ = content->finished_compact;
  journal_.Reset(std::move(content->indexed));
  if (leases_ == nullptr) return;
  for (const auto& [lease, record] : content->leased) {
    const std::string_view key = RecordKey(record.view());
    if (!leases_->Exists(lease)) {
      ETCDD_LOG(kError, "failed to attach a lease",
                {{"lease-id", base::LogId(static_cast<uint64_t>(lease))},
                 {"error", "requested lease not found"}});
    }
    leases_->Attach(lease, key);
  }
}

}  // namespace etcdd::mvcc
