#include "mvcc/index/index_records.h"

#include <cstring>

#include "server/base/coding.h"
#include "server/base/crc32c.h"

namespace etcdd::mvcc {
namespace {

constexpr uint64_t kVersionWithoutSizes = 1;
constexpr uint64_t kVersion = 2;
constexpr char kBase = 'b';
constexpr char kJournal = 'j';
constexpr size_t kChecksumBytes = sizeof(uint32_t);
constexpr size_t kNumberBytes = sizeof(uint64_t);

void AppendRevisionEntry(const KeyRevision& r, std::string* out) {
  base::AppendVarint(static_cast<uint64_t>(r.revision.main), out);
  base::AppendVarint(static_cast<uint64_t>(r.revision.sub) << 1 | (r.tombstone ? 1 : 0), out);
}

std::optional<KeyRevision> TakeRevisionEntry(std::string_view* in) {
  const auto main = base::TakeVarint(in);
  if (!main) return std::nullopt;
  const auto sub = base::TakeVarint(in);
  if (!sub) return std::nullopt;
  return KeyRevision{{static_cast<int64_t>(*main), static_cast<int64_t>(*sub >> 1)},
                     (*sub & 1) != 0};
}

std::optional<std::string_view> TakeStub(std::string_view* in) {
  const auto size = base::TakeVarint(in);
  // The shortest one has a key of one letter and a revision.
  if (!size || *size > in->size() || *size < 5) return std::nullopt;
  const std::string_view stub = in->substr(0, static_cast<size_t>(*size));
  in->remove_prefix(stub.size());
  return stub;
}

IndexedChange MakeChange(uint64_t head, std::string_view stub) {
  return {.stub = stub,
          .revision = {{RecordModRevision(stub), static_cast<int64_t>(head >> 2)}, (head & 1) != 0},
          .whole = (head & 2) != 0};
}

}  // namespace

std::string IndexBaseName(int64_t revision, uint64_t number) {
  std::string name(1, kBase);
  base::AppendBigEndian64(static_cast<uint64_t>(revision), &name);
  base::AppendBigEndian64(number, &name);
  return name;
}

std::string IndexJournalName(int64_t revision) {
  std::string name(1, kJournal);
  base::AppendBigEndian64(static_cast<uint64_t>(revision), &name);
  return name;
}

std::optional<int64_t> IndexNameRevision(std::string_view name) {
  if (name.size() < 1 + kNumberBytes || (name[0] != kBase && name[0] != kJournal)) {
    return std::nullopt;
  }
  return static_cast<int64_t>(base::ReadBigEndian64(name.data() + 1));
}

std::string IndexHead::Encode() const {
  std::string out;
  base::AppendVarint(kVersion, &out);
  base::AppendVarint(static_cast<uint64_t>(base_revision), &out);
  base::AppendVarint(base_records, &out);
  base::AppendVarint(base_keys, &out);
  base::AppendVarint(static_cast<uint64_t>(compact_revision + 1), &out);
  base::AppendVarint(orphans.size(), &out);
  for (const KeyRevision& orphan : orphans) AppendRevisionEntry(orphan, &out);
  base::AppendVarint(has_sizes ? 1 : 0, &out);
  SealIndexRecord(&out);
  return out;
}

std::optional<IndexHead> IndexHead::Decode(std::string_view value) {
  auto in = OpenIndexRecord(value);
  if (!in) return std::nullopt;
  const auto version = base::TakeVarint(&*in);
  if (version != kVersion && version != kVersionWithoutSizes) return std::nullopt;
  uint64_t numbers[5];
  for (uint64_t& number : numbers) {
    const auto taken = base::TakeVarint(&*in);
    if (!taken) return std::nullopt;
    number = *taken;
  }
  IndexHead head;
  head.base_revision = static_cast<int64_t>(numbers[0]);
  head.base_records = numbers[1];
  head.base_keys = numbers[2];
  head.compact_revision = static_cast<int64_t>(numbers[3]) - 1;
  for (uint64_t i = 0; i < numbers[4]; ++i) {
    const auto orphan = TakeRevisionEntry(&*in);
    if (!orphan) return std::nullopt;
    head.orphans.push_back(*orphan);
  }
  head.has_sizes = version == kVersion && base::TakeVarint(&*in) == uint64_t{1};
  return head;
}

void BeginJournal(int64_t after, std::string* record) {
  base::AppendBigEndian64(static_cast<uint64_t>(after), record);
}

void AppendChange(const SplitRecord& changed, const KeyRevision& revision, std::string* record) {
  base::AppendVarint(static_cast<uint64_t>(revision.revision.sub) << 2 |
                         (changed.has_value ? 0 : 2) | (revision.tombstone ? 1 : 0),
                     record);
  base::AppendVarint(changed.size(), record);
  changed.AppendStub(record);
}

void AppendKey(const KeySlot& slot, std::string* record) {
  const std::string_view stored = slot.record();
  const SplitRecord split = SplitValue(stored);
  const bool whole = slot.dead() || (slot.resident() && !split.has_value);
  const size_t revisions = slot.has_history() ? slot.revision_count() : 0;
  const bool leased = !split.after.empty();
  base::AppendVarint(revisions << 2 | (leased ? 2 : 0) | (whole ? 1 : 0), record);
  base::AppendVarint(split.size(), record);
  split.AppendStub(record);
  for (size_t i = 0; i < revisions; ++i) {
    const KeyRevision revision = slot.revision_at(i);
    AppendRevisionEntry(revision, record);
    base::AppendVarint(revision.value_bytes, record);
  }
}

void SealIndexRecord(std::string* record) {
  const uint32_t checksum = base::Crc32c(0, *record);
  record->append(reinterpret_cast<const char*>(&checksum), kChecksumBytes);
}

std::optional<std::string_view> OpenIndexRecord(std::string_view value) {
  if (value.size() < kChecksumBytes) return std::nullopt;
  const std::string_view content = value.substr(0, value.size() - kChecksumBytes);
  uint32_t checksum;
  std::memcpy(&checksum, value.data() + content.size(), kChecksumBytes);
  if (checksum != base::Crc32c(0, content)) return std::nullopt;
  return content;
}

std::optional<int64_t> TakeJournalBegin(std::string_view* in) {
  if (in->size() < kNumberBytes) return std::nullopt;
  const auto after = static_cast<int64_t>(base::ReadBigEndian64(in->data()));
  in->remove_prefix(kNumberBytes);
  return after;
}

std::optional<IndexedChange> TakeChange(std::string_view* in) {
  const auto head = base::TakeVarint(in);
  if (!head) return std::nullopt;
  const auto stub = TakeStub(in);
  // The readers of record.h trust a stub's lengths and numbers.
  if (!stub || !IsStub(*stub)) return std::nullopt;
  const IndexedChange change = MakeChange(*head, *stub);
  return change.revision.fits_index() ? std::optional(change) : std::nullopt;
}

IndexedChange ReadChangeAgain(std::string_view in) {
  const uint64_t head = *base::TakeVarint(&in);
  return MakeChange(head, *TakeStub(&in));
}

bool TakeKey(std::string_view* in, bool has_sizes, IndexedKey* key) {
  const auto head = base::TakeVarint(in);
  if (!head) return false;
  const auto stub = TakeStub(in);
  if (!stub || !IsStub(*stub)) return false;
  key->stub = *stub;
  key->whole = (*head & 1) != 0;
  key->leased = (*head & 2) != 0;
  key->revisions.clear();
  for (uint64_t left = *head >> 2; left > 0; --left) {
    auto revision = TakeRevisionEntry(in);
    if (!revision || !revision->fits_index()) return false;
    const std::optional<uint64_t> value_bytes = has_sizes ? base::TakeVarint(in) : uint64_t{0};
    if (!value_bytes || *value_bytes > UINT32_MAX) return false;
    revision->value_bytes = static_cast<uint32_t>(*value_bytes);
    key->revisions.push_back(*revision);
  }
  return true;
}

}  // namespace etcdd::mvcc
