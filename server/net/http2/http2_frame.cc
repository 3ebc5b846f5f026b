#include "server/net/http2/http2_frame.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <cstring>

#include "server/net/limits.h"

namespace etcdd::net {
namespace {

constexpr size_t kPriorityBytes = 5;
constexpr uint32_t kStreamMask = 0x7fffffff;

}  // namespace

uint32_t ReadBigEndian32(const char* in) {
  const auto byte = [in](int i) { return static_cast<uint32_t>(static_cast<uint8_t>(in[i])); };
  return byte(0) << 24 | byte(1) << 16 | byte(2) << 8 | byte(3);
}

char* WriteBigEndian32(uint32_t value, char* out) {
  value = __builtin_bswap32(value);
  std::memcpy(out, &value, sizeof value);
  return out + sizeof value;
}

FrameHeader ReadFrameHeader(const char* in) {
  FrameHeader header;
  header.length = ReadBigEndian32(in) >> 8;
  header.type = static_cast<uint8_t>(in[3]);
  header.flags = static_cast<uint8_t>(in[4]);
  header.stream = static_cast<int32_t>(ReadBigEndian32(in + 5) & kStreamMask);
  return header;
}

char* WriteFrameHeader(const FrameHeader& header, char* out) {
  out = WriteBigEndian32(header.length << 8 | header.type, out);
  *out++ = static_cast<char>(header.flags);
  return WriteBigEndian32(static_cast<uint32_t>(header.stream), out);
}

bool DependsOnItself(const FrameHeader& header, std::string_view priority) {
  return static_cast<int32_t>(ReadBigEndian32(priority.data()) & kStreamMask) == header.stream;
}

std::optional<std::string_view> FrameContent(const FrameHeader& header, std::string_view payload) {
  size_t padding = 0;
  if (header.Has(NGHTTP2_FLAG_PADDED)) {
    if (payload.empty()) return std::nullopt;
    padding = static_cast<uint8_t>(payload.front());
    payload.remove_prefix(1);
  }
  if (header.type == NGHTTP2_HEADERS && header.Has(NGHTTP2_FLAG_PRIORITY)) {
    if (payload.size() < kPriorityBytes || DependsOnItself(header, payload)) return std::nullopt;
    payload.remove_prefix(kPriorityBytes);
  }
  if (padding > payload.size()) return std::nullopt;
  payload.remove_suffix(padding);
  return payload;
}

FrameReader::Outcome FrameReader::Next(std::string_view* input, FrameHeader* header,
                                       std::string_view* payload) {
  if (delivered_) {
    delivered_ = false;
    partial_.clear();
    if (partial_.capacity() > kPooledStringBytesMax) partial_.shrink_to_fit();
  }
  if (data_.length > 0) return NextPieceOfData(input, header, payload);
  if (partial_.empty() && input->size() >= kFrameHeaderBytes) {
    *header = ReadFrameHeader(input->data());
    if (header->length > kFrameBytesMax) return Outcome::kTooLong;
    if (input->size() >= kFrameHeaderBytes + header->length) {
      *payload = input->substr(kFrameHeaderBytes, header->length);
      input->remove_prefix(kFrameHeaderBytes + header->length);
      return Outcome::kFrame;
    }
  }
  if (!Fill(input, kFrameHeaderBytes)) return Outcome::kNeedMore;
  *header = ReadFrameHeader(partial_.data());
  if (header->length > kFrameBytesMax) return Outcome::kTooLong;
  if (header->type == NGHTTP2_DATA && header->length > kPooledStringBytesMax &&
      !header->Has(NGHTTP2_FLAG_PADDED)) {
    data_ = *header;
    partial_.clear();
    return NextPieceOfData(input, header, payload);
  }
  if (!Fill(input, kFrameHeaderBytes + header->length)) return Outcome::kNeedMore;
  delivered_ = true;
  *payload = std::string_view(partial_).substr(kFrameHeaderBytes);
  return Outcome::kFrame;
}

FrameReader::Outcome FrameReader::NextPieceOfData(std::string_view* input, FrameHeader* header,
                                                  std::string_view* payload) {
  if (input->empty()) return Outcome::kNeedMore;
  *payload = input->substr(0, data_.length);
  input->remove_prefix(payload->size());
  *header = data_;
  header->length = static_cast<uint32_t>(payload->size());
  data_.length -= header->length;
  if (data_.length > 0) header->flags = NGHTTP2_FLAG_NONE;
  return Outcome::kFrame;
}

bool FrameReader::Fill(std::string_view* input, size_t size) {
  if (partial_.size() >= size) return true;
  const size_t count = std::min(size - partial_.size(), input->size());
  partial_.append(input->substr(0, count));
  input->remove_prefix(count);
  return partial_.size() == size;
}

}  // namespace etcdd::net
