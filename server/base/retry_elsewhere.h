#pragma once

// The answer that makes a client repeat its request at another member (ADR 0038). Clients repeat
// even a write after it, so it is only for a request that was never proposed.
//
// etcd's Go client knows the text. HTTP/2 gives other gRPC clients REFUSED_STREAM instead, and the
// JSON gateway closes the connection.
//
// Thread-safe.

#include <string_view>

#include "absl/status/status.h"

namespace etcdd::base {

// Only etcd's Go client sends this metadata.
inline constexpr std::string_view kClientVersionKey = "client-api-version";
// With this metadata, etcddutl and the console ask why a member cannot serve them.
inline constexpr char kWantsReasonKey[] = "etcdd-wants-reason";
inline constexpr char kRetryElsewhereText[] = "there is no connection available";

inline bool IsRepeatedByGoClient(std::string_view method) {
  return !method.ends_with("/RangeStream") && !method.ends_with("/Observe");
}

inline absl::Status RetryElsewhere() { return absl::UnavailableError(kRetryElsewhereText); }
inline bool IsRetryElsewhere(const absl::Status& status) {
  return absl::IsUnavailable(status) && status.message() == kRetryElsewhereText;
}

}  // namespace etcdd::base
