#pragma once

// Server reflection, grpc.reflection v1 and v1alpha: tools learn from the server which services and
// messages it has.
//
// Confined to the loop.

#include "server/rpc/dispatch.h"

namespace etcdd::rpc {

void RegisterReflection(ServiceDispatcher* dispatcher);

}  // namespace etcdd::rpc
