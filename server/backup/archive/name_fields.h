#pragma once

// Reads the fields of one part of a file's name, which have "-" between them.
//
// A field that is missing or malformed reads as 0. The caller formats the name again and compares.

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_split.h"
#include "absl/time/time.h"
#include "server/backup/archive/names.h"
#include "server/base/abseil.h"

namespace etcdd::archive {

inline constexpr char kTimelineTime[] = "%E4Y%m%dT%H%M%E6SZ";

class NameFields {
 public:
  explicit NameFields(std::string_view part) : fields_(absl::StrSplit(Abseil(part), '-')) {}

  std::string_view Text() { return next_ < fields_.size() ? fields_[next_++] : std::string_view(); }
  template <typename Number>
  Number Take(int base) {
    const std::string_view text = Text();
    Number number = 0;
    std::from_chars(text.data(), text.data() + text.size(), number, base);
    return number;
  }
  // The remaining decimal numbers, up to the first that is 0.
  template <typename Number>
  std::vector<Number> Rest() {
    std::vector<Number> numbers;
    while (const Number number = Take<Number>(10)) numbers.push_back(number);
    return numbers;
  }
  absl::Time Time() { return absl::FromUnixMicros(Take<int64_t>(10)); }
  template <typename Enum, size_t kCount>
  Enum Named(const std::string_view (&names)[kCount]) {
    const auto found = std::find(names, names + kCount, Text());
    return static_cast<Enum>(found == names + kCount ? 0 : found - names);
  }
  // Takes three fields.
  TimelineId Timeline() {
    TimelineId id;
    absl::Time began;
    if (absl::ParseTime(kTimelineTime, Abseil(Text()), &began, nullptr)) {
      id.began = WholeMicroseconds(began);
    }
    id.cluster_id = Take<uint64_t>(16);
    id.tag = Take<uint32_t>(16);
    return id;
  }

 private:
  const std::vector<std::string> fields_;
  size_t next_ = 0;
};

}  // namespace etcdd::archive
