#pragma once

// An answer of top for people and for scripts. Free functions, thread-safe.

#include <string>

#include "proto/top.pb.h"

namespace etcdd::utl {

// Lines that are safe for a terminal.
std::string TopAsText(const v1::TopResponse& top, v1::TopRequest::Order order);
// One line.
std::string TopAsJson(const v1::TopResponse& top);

}  // namespace etcdd::utl
