#include "mvcc/watch/watch_codec.h"

#include "server/base/check.h"
#include "server/base/coding.h"

namespace etcdd::mvcc {
namespace {

constexpr uint32_t kResponseHeader = 1;
constexpr uint32_t kResponseWatchId = 2;
constexpr uint32_t kResponseCreated = 3;
constexpr uint32_t kResponseCanceled = 4;
constexpr uint32_t kResponseCompactRevision = 5;
constexpr uint32_t kResponseCancelReason = 6;
constexpr uint32_t kResponseFragment = 7;
constexpr uint32_t kResponseEvents = 11;

constexpr uint32_t kEventType = 1;
constexpr uint32_t kEventKv = 2;
constexpr uint32_t kEventPrevKv = 3;
constexpr char kTypeDelete = 1;

// All tags of the two messages are below 16 and so one byte long.
static_assert(base::BytesTag(kResponseEvents) < 0x80);

size_t BytesFieldSize(size_t content) { return 1 + base::VarintSize(content) + content; }

size_t EventContentSize(bool is_delete, size_t kv_bytes, size_t prev_bytes) {
  return (is_delete ? 2 : 0) + BytesFieldSize(kv_bytes) +
         (prev_bytes == 0 ? 0 : BytesFieldSize(prev_bytes));
}

char* WriteFieldHead(uint32_t field, size_t content, char* out) {
  *out++ = static_cast<char>(base::BytesTag(field));
  return base::WriteVarint(content, out);
}

}  // namespace

size_t WatchEventBytes(bool is_delete, size_t kv_bytes, size_t prev_bytes) {
  return BytesFieldSize(EventContentSize(is_delete, kv_bytes, prev_bytes));
}

char* WriteBeforeKv(bool is_delete, size_t kv_bytes, size_t prev_bytes, char* out) {
  ETCDD_CHECK(kv_bytes > 0);
  out = WriteFieldHead(kResponseEvents, EventContentSize(is_delete, kv_bytes, prev_bytes), out);
  if (is_delete) {
    *out++ = static_cast<char>(base::VarintTag(kEventType));
    *out++ = kTypeDelete;
  }
  return WriteFieldHead(kEventKv, kv_bytes, out);
}

char* WriteBeforePrevKv(size_t prev_bytes, char* out) {
  return WriteFieldHead(kEventPrevKv, prev_bytes, out);
}

std::string EncodeHeaderField(std::string_view header) {
  std::string field;
  base::AppendBytesField(kResponseHeader, header, &field);
  return field;
}

char* WriteWatchId(int64_t watch_id, char* out) {
  if (watch_id == 0) return out;
  *out++ = static_cast<char>(base::VarintTag(kResponseWatchId));
  return base::WriteVarint(static_cast<uint64_t>(watch_id), out);
}

std::string EncodeWatchHead(std::string_view header_field, const WatchHead& head) {
  std::string out(header_field);
  base::AppendVarintField(kResponseWatchId, static_cast<uint64_t>(head.watch_id), &out);
  base::AppendVarintField(kResponseCreated, head.created ? 1 : 0, &out);
  base::AppendVarintField(kResponseCanceled, head.canceled ? 1 : 0, &out);
  base::AppendVarintField(kResponseCompactRevision, static_cast<uint64_t>(head.compact_revision),
                          &out);
  if (!head.cancel_reason.empty()) {
    base::AppendBytesField(kResponseCancelReason, head.cancel_reason, &out);
  }
  base::AppendVarintField(kResponseFragment, head.fragment ? 1 : 0, &out);
  return out;
}

}  // namespace etcdd::mvcc
