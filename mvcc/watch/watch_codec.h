#pragma once

// WatchResponse on the wire, written by hand: a response is a head of its own (fields 1 to 7)
// followed by event bytes that are shared (field 11, repeated). Field numbers: proto-messages.tsv.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace etcdd::mvcc {

// One element of WatchResponse.events with its tag and length, Event{type, kv, prev_kv}, is what
// WriteBeforeKv writes and the record. Unless `prev_bytes` is 0, what WriteBeforePrevKv writes and
// the previous record follow. Each writes kEventHeadBytesMax at most, and returns where it ended.
inline constexpr size_t kEventHeadBytesMax = 24;
size_t WatchEventBytes(bool is_delete, size_t kv_bytes, size_t prev_bytes);
char* WriteBeforeKv(bool is_delete, size_t kv_bytes, size_t prev_bytes, char* out);
char* WriteBeforePrevKv(size_t prev_bytes, char* out);

// Field 1 of a WatchResponse, made of an encoded ResponseHeader.
std::string EncodeHeaderField(std::string_view header);

// Fields 2 to 7.
struct WatchHead {
  int64_t watch_id = 0;
  bool created = false;
  bool canceled = false;
  int64_t compact_revision = 0;
  std::string_view cancel_reason = {};
  bool fragment = false;
};

// Writes field 2 alone, which is all that most responses have, and returns where it ended.
inline constexpr size_t kWatchIdBytesMax = 11;
char* WriteWatchId(int64_t watch_id, char* out);

// `header_field` is EncodeHeaderField's.
std::string EncodeWatchHead(std::string_view header_field, const WatchHead& head);

}  // namespace etcdd::mvcc
