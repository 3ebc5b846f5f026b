#include "server/base/reply_pieces.h"

#include <cstring>

#include "server/base/coding.h"

namespace etcdd::base {
namespace {

size_t FieldSize(uint32_t field, std::string_view content) {
  return VarintSize(BytesTag(field)) + VarintSize(content.size()) + content.size();
}

char* WriteField(uint32_t field, std::string_view content, char* out) {
  out = WriteVarint(content.size(), WriteVarint(BytesTag(field), out));
  std::memcpy(out, content.data(), content.size());
  return out + content.size();
}

}  // namespace

void AppendRecords(uint32_t field, absl::Span<const ReplyRecord> records, Reply* reply) {
  while (!records.empty()) {
    size_t count = 0;
    size_t size = 0;
    for (; count < records.size() && records[count].is_short(); ++count) {
      const size_t more = FieldSize(field, records[count].wanted);
      if (count > 0 && size + more > kReplyPieceBytesMax) break;
      size += more;
    }
    if (count == 0) {
      reply->AppendField(field, records[0].record);
      records.remove_prefix(1);
      continue;
    }
    const absl::Span<const ReplyRecord> together = records.first(count);
    records.remove_prefix(count);
    if (reply->text().size() + size <= kReplyTextBytesMax) {
      for (const ReplyRecord& each : together) AppendBytesField(field, each.wanted, &reply->text());
      continue;
    }
    reply->AppendPiece(Bytes::Build(size, [&](char* out) {
      for (const ReplyRecord& each : together) out = WriteField(field, each.wanted, out);
    }));
  }
}

}  // namespace etcdd::base
