#pragma once

// What the clients of an etcd may notice once etcdd has replaced it.
//
// A pure function; thread-safe.

#include <string>
#include <string_view>
#include <vector>

namespace etcdd::membership {

// Returns sentences for the operator, to be printed before a migration from `etcd_release`, such as
// "3.5.16". Each stands alone. Empty: the text is no release of etcd 3.4 or later.
std::vector<std::string> DifferencesFromEtcd(std::string_view etcd_release);

}  // namespace etcdd::membership
