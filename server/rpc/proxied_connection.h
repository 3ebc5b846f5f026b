#pragma once

// The metadata that the gRPC proxy adds to its clients' requests.

#include "server/base/retry_elsewhere.h"
#include "server/rpc/call.h"

namespace etcdd::rpc {

// With this key, the proxy tells its clients' connections apart. They divide the share of the proxy
// or of their user (consensus/writer_id.h), so a sender gains nothing by a false value.
inline constexpr char kProxiedConnectionKey[] = "etcdd-proxied-connection";

// With this value of base::kClientVersionKey, the proxy asks a member that cannot serve to refuse
// the request at once (ADR 0038). A member's metrics show it for a client without a version, too.
inline constexpr char kProxyClientVersion[] = "unknown";

// The proxy can repeat every method, and paces its own tries.
inline bool IsProxy(const CallContext& call) {
  return call.is_grpc() && call.metadata(base::kClientVersionKey) == kProxyClientVersion;
}

}  // namespace etcdd::rpc
