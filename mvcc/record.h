#pragma once

// Records: encoded mvccpb.KeyValue with ascending fields, zero fields left out (MAINT-030):
// 1 key, 2 create_revision, 3 mod_revision, 4 version, 5 value, 6 lease. The same bytes are stored,
// kept in memory, sent in replies and in events, so nothing here makes protobuf objects.
//
// A record whose value was dropped from memory is a *stub*: in place of field 5 it has field 7,
// the length of the value. No client and no other member ever gets that field.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/base/bytes.h"

namespace etcdd::mvcc {

struct RecordFields {
  std::string_view key = {};
  int64_t create_revision = 0;
  int64_t mod_revision = 0;
  int64_t version = 0;
  std::string_view value = {};
  int64_t lease = 0;
};

base::Bytes EncodeRecord(const RecordFields& fields);

// What a record of so many bytes takes of the heap: with its block's head, in the steps in which
// jemalloc allocates (four between powers of two).
inline uint64_t HeapBytes(size_t record_bytes) {
  const uint64_t bytes = record_bytes + 8;
  if (bytes <= 128) return (bytes + 15) & ~uint64_t{15};
  const uint64_t step = uint64_t{1} << (61 - __builtin_clzll(bytes - 1));
  return (bytes + step - 1) & ~(step - 1);
}

// nullopt when the bytes are no KeyValue. Accepts any field order and skips unknown fields; the
// views point into `bytes`.
std::optional<RecordFields> DecodeRecord(std::string_view bytes);

// True when `bytes` is exactly what EncodeRecord would write for it, and has a key.
bool IsCanonicalRecord(std::string_view bytes, const RecordFields& fields);

// True when `bytes` is a stub of such a record, with or without the length of its value.
bool IsStub(std::string_view bytes);

// The functions below require a record of EncodeRecord with a key, or a stub of it.

inline std::string_view RecordKey(std::string_view record) {
  const auto first = static_cast<uint8_t>(record[1]);
  if (first < 0x80) return record.substr(2, first);
  size_t size = first & 0x7f;
  size_t at = 2;
  for (int shift = 7;; shift += 7, ++at) {
    const auto byte = static_cast<uint8_t>(record[at]);
    size |= static_cast<size_t>(byte & 0x7f) << shift;
    if (byte < 0x80) break;
  }
  return record.substr(at + 1, size);
}

// What the backend keeps of a deletion's record: the key alone, which is its front.
inline std::string_view StoredDeletion(std::string_view record) {
  const std::string_view key = RecordKey(record);
  return record.substr(0, static_cast<size_t>(key.data() + key.size() - record.data()));
}

int64_t RecordModRevision(std::string_view record);

// Fields 1 to 4: what a keys-only read answers (KV-021).
std::string_view RecordWithoutValueAndLease(std::string_view record);
// What is before and after the value, or its length.
struct SplitRecord {
  std::string_view before;
  std::string_view after;
  bool has_value = false;  // false: the record is its own stub
  uint32_t value_bytes = 0;
  // Of the stub.
  size_t size() const;
  void AppendStub(std::string* out) const;
};
SplitRecord SplitValue(std::string_view record);
// The record without the value and its length.
std::string RecordWithoutValue(std::string_view record);
base::Bytes MakeStub(const SplitRecord& split);
// What the stub would take of the heap.
inline uint64_t StubHeapBytes(std::string_view record) {
  return HeapBytes(SplitValue(record).size());
}

}  // namespace etcdd::mvcc
