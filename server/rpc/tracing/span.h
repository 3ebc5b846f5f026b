#pragma once

// A finished piece of a trace, and the caller's place in it. Plain values.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "absl/time/time.h"

namespace etcdd::tracing {

inline constexpr size_t kTextBytesMax = 512;

// Never all zero.
struct TraceId {
  uint64_t high = 0;
  uint64_t low = 0;
};

struct Attribute {
  const char* name = "";                           // outlives it
  std::variant<std::string, int64_t, bool> value;  // text is UTF-8
};

struct Span {
  std::string name;
  std::vector<Attribute> attributes = {};
  TraceId trace = {};
  uint64_t id = 0;
  uint64_t parent = 0;  // 0: none
  std::string trace_state = {};
  absl::Time begin = {};
  absl::Time end = {};
  bool is_server = false;  // the span of the whole call
  std::string error = {};  // empty: it has not failed
};

class SpanSink {
 public:
  virtual ~SpanSink() = default;
  // Does not block.
  virtual void Add(Span span) = 0;
};

// Any bytes as UTF-8 of at most kTextBytesMax. Control characters and bytes that are not UTF-8
// become \xNN; a collector would refuse the whole batch for one of the latter.
std::string AsText(std::string_view bytes);

struct Parent {
  TraceId trace;
  uint64_t span = 0;
  bool sampled = false;
};

// The header `traceparent` of W3C Trace Context. Nothing when it is not valid.
std::optional<Parent> ParseTraceParent(std::string_view header);

}  // namespace etcdd::tracing
