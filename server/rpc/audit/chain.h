#pragma once

// Events as lines of JSON. A line begins with its number and ends with its hash:
//
//   {"seq":7,"time":...,"hash":"HEX"}
//
// HEX is the SHA-256 of the HEX of the line before, followed by this line up to `,"hash"`. Before
// the first line of all, HEX is 64 zeros.
//
// Not thread-safe.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/rpc/audit/event.h"

struct evp_md_st;
struct evp_md_ctx_st;

namespace etcdd::audit {

inline constexpr size_t kHashDigits = 64;
inline constexpr std::string_view kLineBegin = R"({"seq":)";

// Methods of the lines about the log itself. Each file begins with one of the first two, whose
// detail `previous` is the hash before it.
inline constexpr std::string_view kStartMethod = "audit/start";
inline constexpr std::string_view kRotationMethod = "audit/rotation";
inline constexpr std::string_view kDroppedMethod = "audit/dropped";
inline constexpr std::string_view kOmittedMethod = "audit/omitted";
inline constexpr std::string_view kGapMethod = "audit/gap";
inline constexpr std::string_view kStopMethod = "audit/stop";

// A place in the chain: behind the line with this number and hash.
struct Link {
  uint64_t seq = 0;
  std::string hash = std::string(kHashDigits, '0');
};

// A line without its line end. The views point into it.
struct Line {
  // The text of the first field or detail with this name, as it is written; empty without one.
  // Clients cannot forge one, since the quotes in their texts are escaped.
  std::string_view Field(std::string_view name) const;

  uint64_t seq = 0;
  std::string_view hashed;
  std::string_view hash;
};
// Looks only at the line's two ends.
std::optional<Line> ParseLine(std::string_view text);

class Chain {
 public:
  explicit Chain(Link last = {});
  ~Chain();
  Chain(const Chain&) = delete;
  Chain& operator=(const Chain&) = delete;

  // Appends the body of a line: all from the comma after its number up to `,"hash"`.
  void Format(const Event& event, std::string* out);
  // Appends the next line, with its line end.
  void Append(std::string_view body, std::string* out);
  // Whether `line` is the next one. If so, it becomes the last.
  bool Accept(const Line& line);

  const Link& last() const { return last_; }
  void set_last(Link last) { last_ = std::move(last); }

 private:
  // Writes kHashDigits characters.
  void Hash(std::string_view hashed, char* digits);
  void AppendTime(int64_t unix_micros, std::string* out);

  evp_md_st* const sha256_;
  evp_md_ctx_st* const context_;
  Link last_;
  int64_t second_ = INT64_MIN;
  std::string second_text_;
};

}  // namespace etcdd::audit
