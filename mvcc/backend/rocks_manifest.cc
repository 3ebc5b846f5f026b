#include "mvcc/backend/rocks_manifest.h"

#include <algorithm>
#include <cstring>

#include "mvcc/backend/rocks_directory.h"
#include "server/base/coding.h"
#include "server/base/crc32c.h"

namespace etcdd::mvcc {
namespace {

using base::AppendVarint;

// The log format: blocks, in them parts of records with a head of checksum, length and kind. What
// is too short for a head at the end of a block is zero.
constexpr size_t kBlockBytes = 32768;
constexpr size_t kHeadBytes = 7;
constexpr size_t kSectorBytes = 512;
enum Fragment : char { kWhole = 1, kFirst = 2, kMiddle = 3, kLast = 4 };

// Fields of a record, db/version_edit.h in RocksDB.
constexpr uint32_t kComparator = 1;
constexpr uint32_t kLogNumber = 2;
constexpr uint32_t kNextFileNumber = 3;
constexpr uint32_t kLastSequence = 4;
constexpr uint32_t kNewFile = 103;
constexpr uint32_t kFamily = 200;
constexpr uint32_t kAddFamily = 201;
constexpr uint32_t kAddBlobFile = 400;
// Of a new file.
constexpr uint32_t kEnd = 1;
constexpr uint32_t kOldestBlobFile = 4;

constexpr std::string_view kBytewise = "leveldb.BytewiseComparator";
// Above all that a store reaches.
constexpr uint64_t kHighFileNumber = uint64_t{1} << 40;
constexpr uint64_t kHighSequence = uint64_t{1} << 55;
// Of a blob file that is not values: its header and its footer.
constexpr uint64_t kBlobFrameBytes = 30 + 32;
// Longer than any key of ours would have to be to come behind it.
constexpr size_t kLastKeyBytes = 64;

uint32_t Checksum(std::string_view part) {
  const uint32_t crc = base::Crc32c(0, part);
  return ((crc >> 15) | (crc << 17)) + 0xa282ead8;
}

void AppendBytes(std::string_view bytes, std::string* out) {
  AppendVarint(bytes.size(), out);
  out->append(bytes);
}

void AppendField(uint32_t field, uint64_t value, std::string* out) {
  AppendVarint(field, out);
  AppendVarint(value, out);
}

void AppendRecord(std::string_view record, std::string* out) {
  for (bool first = true; first || !record.empty(); first = false) {
    size_t room = kBlockBytes - out->size() % kBlockBytes;
    if (room < kHeadBytes) {
      out->append(room, '\0');
      room = kBlockBytes;
    }
    const size_t size = std::min(record.size(), room - kHeadBytes);
    const bool last = size == record.size();
    std::string part(1, first ? (last ? kWhole : kFirst) : (last ? kLast : kMiddle));
    part.append(record.substr(0, size));
    record.remove_prefix(size);
    const uint32_t checksum = Checksum(part);
    out->append(reinterpret_cast<const char*>(&checksum), sizeof checksum);
    out->push_back(static_cast<char>(size));
    out->push_back(static_cast<char>(size >> 8));
    out->append(part);
  }
}

// Disks write sectors whole or not at all, and what was never written reads as zeros. Whether that
// is so up to the end of the file from some sector on.
bool LacksSector(std::string_view block, size_t from, ReadManifest read) {
  size_t written = 0;
  size_t size = 0;
  for (; !block.empty(); block = read(kBlockBytes)) {
    const size_t last = block.find_last_not_of('\0');
    if (last != std::string_view::npos) written = size + last + 1;
    size += block.size();
  }
  const size_t sector = (std::max(from, written) + kSectorBytes - 1) / kSectorBytes * kSectorBytes;
  return written <= from || sector < size;
}

// A key with its sequence number and kind, as they stand in the files.
std::string FirstKey() { return "\1\xff\xff\xff\xff\xff\xff\xff"; }
std::string LastKey() {
  std::string key(kLastKeyBytes + 8, '\0');
  key.replace(0, kLastKeyBytes, kLastKeyBytes, '\xff');
  key[kLastKeyBytes] = '\1';
  return key;
}

}  // namespace

std::optional<ManifestDamage> FindDamage(std::string_view manifest) {
  return FindDamage([&manifest](size_t bytes) {
    const std::string_view next = manifest.substr(0, bytes);
    manifest.remove_prefix(next.size());
    return next;
  });
}

std::optional<ManifestDamage> FindDamage(ReadManifest read) {
  uint64_t record = 0;  // where the one begins that `at` is in
  bool whole = true;
  std::string_view block = read(kBlockBytes);
  for (uint64_t offset = 0; !block.empty(); offset += kBlockBytes, block = read(kBlockBytes)) {
    for (size_t at = 0; at < block.size() && at + kHeadBytes <= kBlockBytes;) {
      if (whole) record = offset + at;
      const ManifestDamage torn{record, true};
      if (block.size() - at < kHeadBytes) return torn;
      uint32_t checksum;
      std::memcpy(&checksum, block.data() + at, sizeof checksum);
      const size_t size = static_cast<uint8_t>(block[at + 4]) |
                          static_cast<size_t>(static_cast<uint8_t>(block[at + 5])) << 8;
      const size_t end = at + kHeadBytes + size;
      if (end <= kBlockBytes && end > block.size()) return torn;
      if (end > kBlockBytes || Checksum(block.substr(at + kHeadBytes - 1, size + 1)) != checksum) {
        return ManifestDamage{record, LacksSector(block, at, read)};
      }
      const char part = block[at + kHeadBytes - 1];
      whole = part == kWhole || part == kLast;
      at = end;
    }
  }
  if (whole) return std::nullopt;
  return ManifestDamage{record, true};
}

std::string MakeManifest(const std::vector<TableFile>& tables, const std::vector<BlobFile>& blobs) {
  std::string manifest;
  std::string record;
  AppendVarint(kComparator, &record);
  AppendBytes(kBytewise, &record);
  AppendField(kLogNumber, 0, &record);
  AppendField(kNextFileNumber, kHighFileNumber, &record);
  AppendField(kLastSequence, kHighSequence, &record);
  AppendRecord(record, &manifest);

  record.clear();
  AppendVarint(kComparator, &record);
  AppendBytes(kBytewise, &record);
  AppendField(kLogNumber, 0, &record);
  AppendField(kFamily, kKeyFamilyId, &record);
  AppendVarint(kAddFamily, &record);
  AppendBytes(kKeyFamily, &record);
  AppendRecord(record, &manifest);

  // RocksDB drops blob files that are older than the oldest one which some table refers to.
  bool refers = false;
  uint64_t sequence = 1;
  for (const TableFile& table : tables) {
    record.clear();
    AppendVarint(kNewFile, &record);
    AppendVarint(0, &record);  // the level whose files may overlap
    AppendVarint(table.number, &record);
    AppendVarint(table.bytes, &record);
    AppendBytes(FirstKey(), &record);
    AppendBytes(LastKey(), &record);
    // Files of this level must not share sequence numbers; ingested ones have none.
    AppendVarint(table.ingested ? 0 : sequence++, &record);
    AppendVarint(table.ingested ? 0 : sequence++, &record);
    const bool first = table.family == kKeyFamilyId && !refers && !blobs.empty();
    if (first) {
      std::string oldest;
      AppendVarint(blobs.front().number, &oldest);
      AppendVarint(kOldestBlobFile, &record);
      AppendBytes(oldest, &record);
      refers = true;
    }
    AppendVarint(kEnd, &record);
    for (size_t i = 0; first && i < blobs.size(); ++i) {
      AppendField(kAddBlobFile, blobs[i].number, &record);
      AppendVarint(1, &record);  // values in it; only their garbage would be compared with this
      AppendVarint(blobs[i].bytes - std::min(blobs[i].bytes, kBlobFrameBytes), &record);
      AppendBytes({}, &record);  // no checksum of the whole file: its method, its value
      AppendBytes({}, &record);
      AppendVarint(0, &record);
    }
    AppendField(kFamily, table.family, &record);
    AppendRecord(record, &manifest);
  }
  return manifest;
}

}  // namespace etcdd::mvcc
