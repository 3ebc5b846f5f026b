#pragma once

// Extracts the body of an HTTP/1.1 request: Content-Length bytes, or chunks by the rules of Go's
// net/http, as etcd reads them. Extensions and trailers are skipped; white space may follow a
// chunk's size. Lines between chunks end in CRLF and nothing else, or proxies on the way could see
// another end than we do.
//
// Confined to its session.

#include <cstdint>
#include <string>
#include <string_view>

namespace etcdd::net {

class Http1BodyReader {
 public:
  // An empty body.
  Http1BodyReader() = default;
  static Http1BodyReader OfLength(uint64_t bytes);
  static Http1BodyReader OfChunks();

  bool done() const { return state_ == State::kDone; }
  // Bytes that are announced and not read.
  uint64_t left() const { return left_; }
  // Moves what belongs to the body from the front of `input` to the end of `body`. False: it is
  // malformed, and nothing more can be read from the connection.
  bool Read(std::string* input, std::string* body);

 private:
  enum class State { kDone, kData, kSize, kEndOfChunk, kTrailer };

  // One step at `input`; false when that needs more bytes, or is malformed (malformed_).
  bool Step(std::string_view* input, std::string* body);
  bool ReadSize(std::string_view* input);
  bool ReadTrailer(std::string_view* input);
  bool Refuse();

  State state_ = State::kDone;
  bool chunked_ = false;
  bool malformed_ = false;
  uint64_t left_ = 0;  // of the chunk or the body, bytes
};

}  // namespace etcdd::net
