#pragma once

// /debug/...: what raft knows, and where to look for profiles, since those of etcd are Go's.
//
// Confined to the loop.

#include <string_view>

#include "server/net/http1/http1.h"

namespace etcdd::server {
class LocalMember;
}

namespace etcdd::http {

// /debug/vars. Anybody who reaches the port may read it, so it has no `cmdline`, in which there may
// be passwords.
net::Http1Response VarsPage(const server::LocalMember& server, std::string_view method);

// The page at `path`, which begins with "/debug/".
net::Http1Response ProfilesPage(std::string_view path);

}  // namespace etcdd::http
