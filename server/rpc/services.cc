#include "server/rpc/services.h"

#include "server/rpc/snapshot_stream.h"

namespace etcdd::rpc {

std::unique_ptr<ServiceDispatcher> MakeServices(const ServiceParts& parts) {
  auto dispatcher = std::make_unique<ServiceDispatcher>(parts.server);
  RegisterKv(parts.server, dispatcher.get());
  RegisterWatch(parts.server, dispatcher.get());
  RegisterLease(dispatcher.get());
  RegisterMaintenance(dispatcher.get());
  RegisterSnapshot({parts.server, parts.slow_reader, parts.clock}, dispatcher.get());
  RegisterCluster(dispatcher.get());
  RegisterAuth(dispatcher.get());
  RegisterUsage(dispatcher.get());
  RegisterTop(dispatcher.get());
  RegisterOverview(dispatcher.get());
  const auto claims = std::make_shared<concurrency::Claims>();
  RegisterLock(claims, dispatcher.get());
  RegisterElection(parts.server, claims, dispatcher.get());
  return dispatcher;
}

}  // namespace etcdd::rpc
