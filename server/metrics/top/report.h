#pragma once

// A summary as clients get it. Free functions, thread-safe.

#include <cstdint>

#include "proto/top.pb.h"
#include "server/metrics/top/summary.h"

namespace etcdd::top {

inline constexpr uint32_t kDefaultSeconds = 300;
inline constexpr uint32_t kDefaultRows = 10;
inline constexpr uint32_t kRowsMax = kHeavyNames;

v1::TopAmount Rounded(const Amount& amount);

// Sets all but the header and the members. Requires: the request's order is a known one.
void Report(const Summary& summary, const v1::TopRequest& request, v1::TopResponse* response);

}  // namespace etcdd::top
