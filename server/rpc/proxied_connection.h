#pragma once

// With this metadata, the gRPC proxy tells its clients' connections apart. They divide the share of
// the proxy or of their user (consensus/writer_id.h), so a sender gains nothing by a false value.

namespace etcdd::rpc {

inline constexpr char kProxiedConnectionKey[] = "etcdd-proxied-connection";

}  // namespace etcdd::rpc
