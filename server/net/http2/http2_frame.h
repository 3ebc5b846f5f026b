#pragma once

// Frames of HTTP/2 as bytes (RFC 9113 section 4). The names of types, flags, settings and error
// codes are nghttp2's. Pure functions; FrameReader is confined to one loop.

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace etcdd::net {

inline constexpr size_t kFrameHeaderBytes = 9;

struct FrameHeader {
  uint32_t length = 0;  // of the payload
  uint8_t type = 0;
  uint8_t flags = 0;
  int32_t stream = 0;  // 0: the connection

  bool Has(uint8_t flag) const { return (flags & flag) != 0; }
};

// Requires: four readable or writable bytes.
uint32_t ReadBigEndian32(const char* in);
char* WriteBigEndian32(uint32_t value, char* out);

// Requires: kFrameHeaderBytes readable or writable bytes.
FrameHeader ReadFrameHeader(const char* in);
char* WriteFrameHeader(const FrameHeader& header, char* out);

// Whether a stream is to wait for itself, by the five bytes of a priority of old.
bool DependsOnItself(const FrameHeader& header, std::string_view priority);

// What DATA and HEADERS carry, without padding and the priority of old; nullopt when these do not
// fit into the frame, or make no sense.
std::optional<std::string_view> FrameContent(const FrameHeader& header, std::string_view payload);

// Cuts received bytes into frames. Frames that lie whole in the input are views into it. A long
// DATA frame that comes in pieces is handed out as several, so that nothing of it waits here.
class FrameReader {
 public:
  enum class Outcome { kFrame, kNeedMore, kTooLong };

  // Takes the next frame off `input`. kFrame: `payload` is valid until the next call and no longer
  // than `input`'s bytes. kNeedMore: `input` is empty. kTooLong: above kFrameBytesMax; nothing more
  // can be read.
  Outcome Next(std::string_view* input, FrameHeader* header, std::string_view* payload);
  // Held of a frame that is not complete.
  size_t partial_bytes() const { return delivered_ ? 0 : partial_.size(); }

 private:
  Outcome NextPieceOfData(std::string_view* input, FrameHeader* header, std::string_view* payload);
  // Fills partial_ up to `size` bytes; false when the input ends before.
  bool Fill(std::string_view* input, size_t size);

  FrameHeader data_;        // of such a DATA frame, with the length that is still to come
  std::string partial_;     // a frame that came in pieces
  bool delivered_ = false;  // the last payload was in partial_
};

}  // namespace etcdd::net
