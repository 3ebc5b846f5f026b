#pragma once

// What the tests of stores expect of a Status or a StatusOr.

#include <gmock/gmock.h>

#include <string>

#include "absl/status/statusor.h"

namespace etcdd::objects {

inline absl::Status StatusOf(const absl::Status& status) { return status; }
template <typename Value>
absl::Status StatusOf(const absl::StatusOr<Value>& result) {
  return result.status();
}

MATCHER(Succeeds, "") {
  *result_listener << StatusOf(arg);
  return StatusOf(arg).ok();
}

MATCHER_P2(FailsWith, code, text, "") {
  const absl::Status status = StatusOf(arg);
  *result_listener << status;
  return status.code() == code && std::string(status.message()).find(text) != std::string::npos;
}

inline constexpr uint64_t kAnySize = uint64_t{1} << 30;

// Bytes in which no piece equals another.
inline std::string Pattern(size_t size) {
  std::string bytes;
  while (bytes.size() < size) bytes += std::to_string(bytes.size()) + std::string(90, '-');
  bytes.resize(size);
  return bytes;
}

}  // namespace etcdd::objects
