#include "server/backup/archive/log_file.h"

#include <algorithm>
#include <utility>

#include "raft/conf_change.h"
#include "server/apply/wire.h"
#include "server/backup/archive/header.h"
#include "server/backup/archive/zstd_stream.h"
#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/crc32c.h"
#include "server/base/random.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

// The first number of a record. Its two lowest bits are the type of the entry.
constexpr uint64_t kTypeBits = 3;
constexpr uint64_t kTimeIsLate = 4;
constexpr uint64_t kTermFollows = 8;
constexpr uint64_t kRulesFollow = 16;

constexpr size_t kUniqueEntryNumbers = 2;
// Protobuf's limit for one entry, and the others of its file.
constexpr uint64_t kUnpackedBytesMax = (uint64_t{2} << 30) + 2 * kLogFileBytes;
// Records go to zstd in pieces of this size; longer data goes from where it is.
constexpr size_t kRecordsPieceBytes = 4 << 10;

bool HasRequestId(const raft::Entry& entry) {
  if (entry.type == raft::EntryType::kConfChange) {
    const auto change = raft::DecodeConfChange(entry.data.view());
    return change.ok() && change->id != 0;
  }
  const auto request = apply::ParseInternalRequest(entry.data.view());
  return entry.type == raft::EntryType::kNormal && request.has_value() && request->id != 0;
}

// All of a record but the entry's data. `before` is null for the first of a file.
void AppendRecordHead(const ArchivedEntry& one, const ArchivedEntry* before, std::string* out) {
  const bool new_term = before == nullptr || before->entry.term != one.entry.term;
  const bool new_rules = before == nullptr || before->rules != one.rules;
  base::AppendVarint(static_cast<uint64_t>(one.entry.type) | (one.time_is_late ? kTimeIsLate : 0) |
                         (new_term ? kTermFollows : 0) | (new_rules ? kRulesFollow : 0),
                     out);
  if (new_term) base::AppendVarint(one.entry.term, out);
  if (new_rules) {
    const auto release = one.rules.joined_release.value_or(membership::Release{});
    for (const int part : {release.level.major, release.level.minor, release.patch}) {
      base::AppendVarint(static_cast<uint64_t>(part), out);
    }
    base::AppendVarint(one.rules.learners_max, out);
  }
  const absl::Time since = before == nullptr ? absl::UnixEpoch() : before->time;
  base::AppendVarint(static_cast<uint64_t>(absl::ToInt64Microseconds(one.time - since)), out);
  base::AppendVarint(one.entry.data.size(), out);
}

// Makes `one`, which holds the entry before, the next one. False: the record is malformed.
bool TakeRecord(std::string_view* in, ArchivedEntry* one) {
  bool whole = true;
  const auto number = [&](uint64_t max) {
    const std::optional<uint64_t> value = whole ? base::TakeVarint(in) : std::nullopt;
    whole = value.has_value() && *value <= max;
    return whole ? *value : 0;
  };
  const uint64_t flags = number(2 * kRulesFollow - 1);
  if ((flags & kTypeBits) > static_cast<uint64_t>(raft::EntryType::kConfChangeV2)) return false;
  one->entry.type = static_cast<raft::EntryType>(flags & kTypeBits);
  one->time_is_late = (flags & kTimeIsLate) != 0;
  if ((flags & kTermFollows) != 0) one->entry.term = number(UINT64_MAX);
  if ((flags & kRulesFollow) != 0) {
    membership::Release release;
    for (int* part : {&release.level.major, &release.level.minor, &release.patch}) {
      *part = static_cast<int>(number(INT32_MAX));
    }
    one->rules.joined_release.reset();
    if (release.level.major != 0) one->rules.joined_release = release;
    one->rules.learners_max = number(UINT64_MAX);
  }
  one->time += absl::Microseconds(static_cast<int64_t>(number(INT64_MAX)));
  const uint64_t size = number(UINT32_MAX);
  if (!whole || size > in->size()) return false;
  one->entry.data = base::Bytes::Copy(in->substr(0, size));
  in->remove_prefix(size);
  ++one->entry.index;
  one->digest = NextDigest(one->digest, one->entry);
  return true;
}

// Memory grows with what the frame really holds, whatever the name says.
absl::StatusOr<std::string> UnpackRecords(const File& file, std::string_view packed) {
  if (file.bytes > kUnpackedBytesMax) return Damaged(file, "no log file is that long");
  Decompressor decompressor;
  std::string records;
  while (!decompressor.finished() && records.size() <= file.bytes) {
    const uint64_t room = std::min(file.bytes + 1 - records.size(), 2 * kLogFileBytes);
    const absl::StatusOr<size_t> taken = decompressor.Take(&packed, room, &records);
    if (!taken.ok()) return Damaged(file, taken.status().message());
    if (*taken == 0 && !decompressor.finished()) return Damaged(file, "it is cut short");
  }
  if (records.size() != file.bytes) return Damaged(file, "its length is not the one in its name");
  if (!packed.empty()) return Damaged(file, "it has bytes behind its end");
  return records;
}

}  // namespace

uint64_t NextDigest(uint64_t digest, const raft::Entry& entry) {
  const uint64_t data = uint64_t{entry.data.size()} << 32 | base::Crc32c(0, entry.data.view());
  for (const uint64_t part : {entry.index, entry.term, static_cast<uint64_t>(entry.type), data}) {
    digest = base::MixBits(digest ^ part);
  }
  return digest;
}

Tail StartOf(const GenerationId& generation) {
  return {generation, {.index = generation.first_index - 1}, {}};
}

absl::StatusOr<WrittenLog> WriteLog(objects::ObjectStore& store, const Tail& previous,
                                    absl::Span<ArchivedEntry> entries, const LogLabel& label) {
  ETCDD_CHECK(!entries.empty());
  WrittenLog log{.file = {}, .tail = previous};
  File& file = log.file;
  Position& end = log.tail.position;
  std::string records;
  const ArchivedEntry* before = nullptr;
  for (ArchivedEntry& one : entries) {
    ETCDD_CHECK(one.entry.index == end.index + 1);
    end.index = one.entry.index;
    end.digest = one.digest = NextDigest(end.digest, one.entry);
    end.time = one.time = std::max(end.time, WholeMicroseconds(one.time));
    AppendRecordHead(one, std::exchange(before, &one), &records);
    file.bytes += records.size() + one.entry.data.size();
    records.clear();
  }
  end.revision = std::max(end.revision, label.revision);
  UniqueEntry& unique = log.tail.unique_entry;
  for (size_t i = entries.size(); i-- > 0;) {
    if (!HasRequestId(entries[i].entry)) continue;
    unique = {entries[i].entry.index, i > 0 ? entries[i - 1].digest : previous.position.digest};
    break;
  }
  file.generation = previous.generation;
  file.end = end;
  file.previous_index = previous.position.index;
  file.previous_digest = previous.position.digest;
  file.level = label.level;
  file.tag = label.tag;
  std::vector<uint64_t> numbers = {unique.index, unique.digest_before};
  if (previous.keys.has_value()) numbers.push_back(*previous.keys);
  ETCDD_ASSIGN_OR_RETURN(const auto writer, store.NewWriter(file.Name()));
  // Merges are rare and run at a low priority. All files of a low rate get there.
  Compressor compressor(label.level == 0 ? kQuickEffort : kUsualEffort);
  // The file goes in pieces: memory for all of it would be fresh pages each time.
  std::string piece = EncodeHeader(file, numbers);
  before = nullptr;
  for (const ArchivedEntry& one : entries) {
    AppendRecordHead(one, std::exchange(before, &one), &records);
    const std::string_view data = one.entry.data.view();
    if (records.size() + data.size() < kRecordsPieceBytes && one.entry.index < end.index) {
      records += data;
      continue;
    }
    compressor.Add(records, &piece);
    compressor.Add(data, &piece);
    if (one.entry.index == end.index) compressor.Finish(&piece);
    ETCDD_RETURN_IF_ERROR(writer->Append(piece));
    file.stored_bytes += piece.size();
    records.clear();
    piece.clear();
  }
  ETCDD_RETURN_IF_ERROR(writer->Commit());
  return log;
}

absl::StatusOr<std::vector<ArchivedEntry>> UnpackLog(const File& file, std::string_view bytes) {
  ETCDD_RETURN_IF_ERROR(TakeHeader(file, kUniqueEntryNumbers, &bytes).status());
  ETCDD_ASSIGN_OR_RETURN(const std::string records, UnpackRecords(file, bytes));
  std::vector<ArchivedEntry> entries;
  ArchivedEntry one;
  one.entry.index = file.previous_index;
  one.digest = file.previous_digest;
  std::string_view rest = records;
  while (!rest.empty() && one.entry.index < file.end.index) {
    if (!TakeRecord(&rest, &one)) return Damaged(file, "it has a malformed entry");
    entries.push_back(one);
  }
  if (!rest.empty() || one.entry.index != file.end.index || one.digest != file.end.digest ||
      one.time != file.end.time) {
    return Damaged(file, "its entries are not those that its name says");
  }
  return entries;
}

absl::StatusOr<std::vector<ArchivedEntry>> ReadLog(objects::ObjectStore& store, const File& file) {
  // zstd lengthens what it cannot compress by less than this.
  const uint64_t bytes = std::min(file.bytes, kUnpackedBytesMax);
  ETCDD_ASSIGN_OR_RETURN(const std::string packed,
                         store.Get(file.Name(), bytes + bytes / 64 + 2 * kHeaderBytesMax));
  return UnpackLog(file, packed);
}

absl::StatusOr<Tail> ReadTail(objects::ObjectStore& store, const File& file) {
  ETCDD_ASSIGN_OR_RETURN(const std::vector<uint64_t> numbers,
                         ReadHeader(store, file, kUniqueEntryNumbers));
  if (numbers[0] > file.end.index) return Damaged(file, "its header is malformed");
  Tail tail{file.generation, file.end, {numbers[0], numbers[1]}};
  if (numbers.size() > kUniqueEntryNumbers) tail.keys = numbers[kUniqueEntryNumbers];
  return tail;
}

}  // namespace etcdd::archive
