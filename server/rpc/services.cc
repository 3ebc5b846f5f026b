#include "server/rpc/services.h"

#include "server/rpc/snapshot_stream.h"

namespace etcdd::rpc {

std::unique_ptr<ServiceDispatcher> MakeServices(const ServiceParts& parts) {
  auto dispatcher = std::make_unique<ServiceDispatcher>(parts.server);
  RegisterKv(parts.server, &parts.server->strand(), dispatcher.get());
  RegisterWatch(parts.server, dispatcher.get());
  RegisterLease(parts.server, dispatcher.get());
  RegisterMaintenance(parts.server, dispatcher.get());
  RegisterSnapshot({parts.server, parts.slow_reader, parts.clock}, dispatcher.get());
  RegisterCluster(parts.server, dispatcher.get());
  RegisterAuth(parts.server, dispatcher.get());
  RegisterLock(parts.server, dispatcher.get());
  RegisterElection(parts.server, dispatcher.get());
  return dispatcher;
}

}  // namespace etcdd::rpc
