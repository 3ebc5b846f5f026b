#pragma once

// The header of an HTTP/1.1 request, read by the rules of Go's net/http. Boost.Beast's parser
// refuses values that etcd takes, and takes lengths that etcd refuses.
//
// Confined to its session.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "server/net/http1/http1.h"

namespace etcdd::net {

class Http1HeadParser {
 public:
  enum class Outcome { kNeedMore, kDone, kMalformed, kTooLong };

  // Takes the complete lines of the header off the front of `input`, and is called again with the
  // rest and what has come since. Requires: !done().
  Outcome Read(std::string* input);
  bool done() const { return done_; }
  size_t bytes() const { return bytes_; }  // taken
  // A field of three bytes takes twenty times as much.
  size_t memory_bytes() const {
    return bytes_ + head_.headers.capacity() * sizeof(Http1Headers::value_type);
  }

  // Method, target and fields, as far as they have come.
  const Http1Request& head() const { return head_; }
  int version() const { return version_; }  // 10 or 11
  size_t Count(std::string_view name) const;

  // Once done.
  uint64_t content_length() const { return content_length_; }
  bool keep_alive() const;
  bool expects_continue() const { return HasWord("Expect", ", \t", "100-continue"); }
  // Why the request must be refused. Status 0: it need not.
  struct Refusal {
    int status = 0;
    std::string_view text;
  };
  Refusal Fault() const;

 private:
  // False: it is malformed.
  bool TakeLine(std::string_view line);
  bool TakeRequestLine(std::string_view line);
  bool ReadContentLength();
  bool HasWord(std::string_view name, std::string_view separators, std::string_view word) const;

  Http1Request head_;
  int version_ = 11;
  uint64_t content_length_ = 0;
  size_t bytes_ = 0;
  size_t searched_ = 0;  // bytes of the rest that hold no end of a line
  bool done_ = false;
};

}  // namespace etcdd::net
