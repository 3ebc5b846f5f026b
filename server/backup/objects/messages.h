#pragma once

// Functions that build the error messages of all object stores. Thread-safe.

#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "server/base/abseil.h"

namespace etcdd::objects {

inline constexpr char kColdStoragePayload[] = "etcdd/cold-storage";
inline constexpr char kKmsKeyPayload[] = "etcdd/kms-key";

// Truncates and escapes untrusted text, such as an object's name, for use in a message.
inline std::string Printable(std::string_view text) {
  constexpr size_t kBytesMax = 300;
  return absl::CHexEscape(Abseil(text.substr(0, kBytesMax)));
}

inline absl::Status CancelledCall() {
  return absl::CancelledError("the call to the store was cancelled");
}

// `status` with `context` before its text.
inline absl::Status Within(std::string_view context, const absl::Status& status) {
  if (status.ok()) return status;
  absl::Status within(status.code(), absl::StrCat(Abseil(context), ": ", status.message()));
  status.ForEachPayload([&within](auto url, const auto& value) { within.SetPayload(url, value); });
  return within;
}

}  // namespace etcdd::objects
