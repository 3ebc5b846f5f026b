#pragma once

// The error of a read that has outgrown ReadLimits::bytes_max. It says how much the read would
// take, so that the caller can get the memory and read again.

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/cord.h"
#include "absl/strings/numbers.h"

namespace etcdd::mvcc {

inline constexpr char kBytesNeededPayload[] = "etcdd/bytes-needed";

inline absl::Status TooLong(uint64_t bytes_needed) {
  absl::Status status = absl::ResourceExhaustedError("mvcc: the answer is too long");
  status.SetPayload(kBytesNeededPayload, absl::Cord(std::to_string(bytes_needed)));
  return status;
}

// An estimate from the pairs that were read. 0 for any other status.
inline uint64_t BytesNeeded(const absl::Status& status) {
  const auto payload = status.GetPayload(kBytesNeededPayload);
  uint64_t bytes = 0;
  return payload && absl::SimpleAtoi(std::string(*payload), &bytes) ? bytes : 0;
}

}  // namespace etcdd::mvcc
