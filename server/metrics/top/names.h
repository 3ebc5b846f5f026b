#pragma once

// Callers and keys as names in a sketch. Clients choose them, so all are cut to a limit.
//
// Free functions, thread-safe.

#include <cstddef>
#include <string>
#include <string_view>

#include "proto/top.pb.h"

namespace etcdd::top {

inline constexpr size_t kKeyBytesMax = 200;
inline constexpr size_t kUserBytesMax = 64;
inline constexpr size_t kAddressBytesMax = 56;
inline constexpr size_t kUserAgentBytesMax = 96;
inline constexpr size_t kNameBytesMax = 3 + kUserBytesMax + kAddressBytesMax + kUserAgentBytesMax;

// The part of a key that its names depend on. A slash after kKeyBytesMax makes a name that is cut.
inline std::string_view HeadOf(std::string_view key) { return key.substr(0, 2 * kKeyBytesMax); }
// "/a/b/c/" of "/a/b/c/d"; empty without a slash. Of a range: the longest that holds all of it.
std::string_view PrefixOf(std::string_view key, std::string_view range_end = {});
// "/a/b/" of "/a/b/c/d", and "a/b/" of "a/b/c/d"; the prefix of a key with fewer parts.
std::string_view GroupOf(std::string_view key);

std::string CallerName(std::string_view user, std::string_view address,
                       std::string_view user_agent);
std::string KeyName(std::string_view key, bool is_range = false);

// The other way. Both take any bytes.
v1::TopCaller CallerOfName(std::string_view name);
void SetKeyOfName(std::string_view name, v1::TopRow* row);

}  // namespace etcdd::top
