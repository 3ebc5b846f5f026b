#pragma once

// The versions this build answers with.

#include <string_view>

namespace etcdd::server {

// The etcd release whose API and behaviour is spoken. Clients parse it, so it is a plain number:
// Status.version, GET /version and the first line of `etcdd --version`.
inline constexpr std::string_view kEtcdVersion = "3.7.5";

// The older releases of etcd whose members this one was tested with in one cluster
// (membership/etcd_release.h).
inline constexpr std::string_view kTestedEtcd34 = "3.4.23";
inline constexpr std::string_view kTestedOldEtcd35 = "3.5.16";
inline constexpr std::string_view kTestedEtcd35 = "3.5.36";
inline constexpr std::string_view kTestedOldEtcd36 = "3.6.4";
inline constexpr std::string_view kTestedEtcd36 = "3.6.17";

// The key under which members of etcdd give their own version at GET /version among peers.
inline constexpr std::string_view kEtcddKey = "etcdd";

// etcdd's own version: "1.0.0", or "1.0.0+COMMIT" between releases (cmake/version.cmake).
extern const std::string_view kEtcddVersion;

}  // namespace etcdd::server
