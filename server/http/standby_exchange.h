#pragma once

// Delays the gateway's errors on a standby that is cut off, full or corrupt, until the request
// timeout. Clients such as Patroni stay with a member for as long as it answers in time, even with
// errors. The delay makes them move to a voter, as they do when a member of etcd is cut off.
//
// Confined to the loop.

#include <memory>

#include "server/net/http1/http1.h"

namespace etcdd::server {
class LocalMember;
}  // namespace etcdd::server

namespace etcdd::http {

// Returns `exchange` itself if the member is no standby, or if the request sets a deadline or
// requires a leader. `member` must outlive the handler of the request.
std::shared_ptr<net::Http1Exchange> DelayStandbyErrors(
    server::LocalMember* member, std::shared_ptr<net::Http1Exchange> exchange);

}  // namespace etcdd::http
