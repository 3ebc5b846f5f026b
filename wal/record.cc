#include "wal/record.h"

#include <algorithm>
#include <cstring>

#include "server/base/check.h"
#include "server/base/coding.h"
#include "server/base/crc32c.h"
#include "server/base/strict_fields.h"

namespace etcdd::wal {
namespace {

using base::BytesTag;
using base::TakeFields;
using base::VarintTag;
using base::WriteVarint;

// Everything of a record but the payload: length field, three tags, type, crc, data length, the
// entry's own tags and numbers, padding.
constexpr size_t kRecordOverheadMax = 96;
// A payload of this size is cheaper to hand to the kernel than to copy.
constexpr size_t kBorrowBytesMin = 8 * 1024;
// A buffer that one big Save blew up is given back.
constexpr size_t kKeptBufferBytesMax = 4 * 1024 * 1024;

uint64_t LoadLittleEndian64(const char* in) {
  uint64_t value = 0;
  for (size_t i = 0; i < 8; ++i) {
    value |= static_cast<uint64_t>(static_cast<uint8_t>(in[i])) << (8 * i);
  }
  return value;
}

char* StoreLittleEndian64(uint64_t value, char* out) {
  for (size_t i = 0; i < 8; ++i) *out++ = static_cast<char>(value >> (8 * i));
  return out;
}

// Both take a field number below 16, whose tag is one byte.
char* WriteVarintField(uint32_t field, uint64_t value, char* out) {
  *out++ = static_cast<char>(VarintTag(field));
  return WriteVarint(value, out);
}
char* WriteBytesHeader(uint32_t field, uint64_t size, char* out) {
  *out++ = static_cast<char>(BytesTag(field));
  return WriteVarint(size, out);
}

// raftpb.EntryType has the values 0 to 2.
constexpr int32_t kEntryTypeMax = 2;

}  // namespace

std::optional<Frame> ParseFrame(const char* in) {
  const uint64_t length = LoadLittleEndian64(in);
  const uint64_t record_bytes = length & ((uint64_t{1} << 56) - 1);
  const uint64_t padding = (8 - record_bytes % 8) % 8;
  const uint64_t top = padding == 0 ? 0 : 0x80 | padding;
  if (record_bytes == 0 || (length >> 56) != top) return std::nullopt;
  return Frame{record_bytes, padding};
}

std::optional<Record> ParseRecord(std::string_view bytes) {
  Record record{};
  uint64_t type = 0;
  if (!TakeFields(bytes, {&type, &record.crc, &record.data})) return std::nullopt;
  record.type = static_cast<RecordType>(type);
  return record;
}

std::optional<EntryView> ParseEntry(std::string_view data) {
  EntryView entry;
  uint32_t type = 0;
  if (!TakeFields(data, {&type, &entry.term, &entry.index, &entry.data})) return std::nullopt;
  entry.type = static_cast<int32_t>(type);
  if (!IsPlausible(entry)) return std::nullopt;
  return entry;
}

std::optional<HardState> ParseHardState(std::string_view data) {
  HardState state;
  if (!TakeFields(data, {&state.term, &state.vote, &state.commit})) return std::nullopt;
  if (!IsPlausible(state)) return std::nullopt;
  return state;
}

std::optional<SnapshotRecord> ParseSnapshot(std::string_view data) {
  SnapshotRecord snapshot;
  std::string_view conf_state;
  if (!TakeFields(data, {&snapshot.index, &snapshot.term, &conf_state})) return std::nullopt;
  snapshot.conf_state = conf_state;
  return snapshot;
}

bool IsPlausible(const EntryView& entry) {
  return entry.index != 0 && entry.type >= 0 && entry.type <= kEntryTypeMax &&
         (entry.type == 0 || !entry.data.empty());
}

bool IsPlausible(const HardState& state) { return state.term != 0 || state.empty(); }

bool StartsWithIntactRecord(std::string_view bytes, uint32_t crc) {
  Record record{};
  uint64_t type = 0;
  // Data is the last field written, so the record ends with it.
  while (record.data.data() == nullptr) {
    if (!base::TakeField(&bytes, {&type, &record.crc, &record.data})) return false;
  }
  return record.crc == base::Crc32c(crc, record.data);
}

void RecordEncoder::Reserve(size_t more) {
  if (capacity_ - used_ >= more) return;
  const size_t capacity = std::max(used_ + more, 2 * capacity_);
  std::unique_ptr<char[]> buffer(new char[capacity]);  // uninitialised on purpose
  if (used_ > 0) std::memcpy(buffer.get(), buffer_.get(), used_);
  buffer_ = std::move(buffer);
  capacity_ = capacity;
}

void RecordEncoder::Append(RecordType type, std::string_view head, std::string_view body) {
  crc_ = base::Crc32c(base::Crc32c(crc_, head), body);
  const size_t data_bytes = head.size() + body.size();

  char prefix[32];
  char* end = WriteVarintField(1, static_cast<uint64_t>(type), prefix);
  end = WriteVarintField(2, crc_, end);
  if (type != RecordType::kCrc) end = WriteBytesHeader(3, data_bytes, end);
  const auto prefix_bytes = static_cast<size_t>(end - prefix);

  const size_t record_bytes = prefix_bytes + data_bytes;
  const size_t padding = (8 - record_bytes % 8) % 8;
  const uint64_t top = padding == 0 ? 0 : 0x80 | padding;

  const bool borrow = body.size() >= kBorrowBytesMin;
  char* const begin = buffer_.get() + used_;
  char* out = StoreLittleEndian64(record_bytes | (top << 56), begin);
  std::memcpy(out, prefix, prefix_bytes);
  out += prefix_bytes;
  if (!head.empty()) std::memcpy(out, head.data(), head.size());
  out += head.size();
  if (borrow) {
    borrowed_.push_back({used_ + static_cast<size_t>(out - begin), body});
    borrowed_bytes_ += body.size();
  } else if (!body.empty()) {
    std::memcpy(out, body.data(), body.size());
    out += body.size();
  }
  std::memset(out, 0, padding);
  out += padding;
  used_ += static_cast<size_t>(out - begin);
  ETCDD_CHECK(used_ <= capacity_);
}

void RecordEncoder::AddCrc() {
  Reserve(kRecordOverheadMax);
  Append(RecordType::kCrc, {}, {});
}

void RecordEncoder::AddMetadata(std::string_view metadata) {
  Reserve(kRecordOverheadMax + metadata.size());
  // As head, so that it is copied: the caller's bytes need not outlive the call.
  Append(RecordType::kMetadata, metadata, {});
}

void RecordEncoder::AddEntries(absl::Span<const EntryView> entries) {
  size_t bytes = 0;
  for (const EntryView& entry : entries) {
    bytes += kRecordOverheadMax;
    if (entry.data.size() < kBorrowBytesMin) bytes += entry.data.size();
  }
  Reserve(bytes);
  for (const EntryView& entry : entries) {
    char head[48];
    char* end = WriteVarintField(1, static_cast<uint64_t>(entry.type), head);
    end = WriteVarintField(2, entry.term, end);
    end = WriteVarintField(3, entry.index, end);
    if (!entry.data.empty()) end = WriteBytesHeader(4, entry.data.size(), end);
    Append(RecordType::kEntry, {head, static_cast<size_t>(end - head)}, entry.data);
  }
}

void RecordEncoder::AddState(const HardState& state) {
  Reserve(kRecordOverheadMax);
  char data[40];
  char* end = WriteVarintField(1, state.term, data);
  end = WriteVarintField(2, state.vote, end);
  end = WriteVarintField(3, state.commit, end);
  Append(RecordType::kState, {data, static_cast<size_t>(end - data)}, {});
}

void RecordEncoder::AddSnapshot(const SnapshotRecord& snapshot) {
  std::string data;
  char numbers[32];
  char* end = WriteVarintField(1, snapshot.index, numbers);
  end = WriteVarintField(2, snapshot.term, end);
  data.assign(numbers, static_cast<size_t>(end - numbers));
  if (!snapshot.conf_state.empty()) base::AppendBytesField(3, snapshot.conf_state, &data);
  Reserve(kRecordOverheadMax + data.size());
  Append(RecordType::kSnapshot, data, {});
}

absl::Span<const std::string_view> RecordEncoder::Pieces() {
  pieces_.clear();
  size_t done = 0;
  for (const Borrowed& borrowed : borrowed_) {
    pieces_.emplace_back(buffer_.get() + done, borrowed.before - done);
    pieces_.push_back(borrowed.data);
    done = borrowed.before;
  }
  if (used_ > done) pieces_.emplace_back(buffer_.get() + done, used_ - done);
  return pieces_;
}

void RecordEncoder::Clear() {
  used_ = 0;
  borrowed_.clear();
  borrowed_bytes_ = 0;
  if (capacity_ > kKeptBufferBytesMax) {
    buffer_.reset();
    capacity_ = 0;
  }
}

}  // namespace etcdd::wal
