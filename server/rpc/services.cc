#include "server/rpc/services.h"

#include "server/member/etcd_server.h"
#include "server/rpc/snapshot_stream.h"

namespace etcdd::rpc {

std::unique_ptr<ServiceDispatcher> MakeServices(const ServiceParts& parts) {
  server::EtcdServer* const server = parts.server;
  auto services = std::make_unique<ServiceDispatcher>(server);
  RegisterKv({server, &server->reads(), &server->writes(), &server->maintenance()}, services.get());
  RegisterWatch(server, &server->watch_hub(), services.get());
  RegisterLease({server, &server->leases()}, services.get());
  RegisterMaintenance(
      {server, &server->maintenance(), &server->defragmenter(), &server->versions()},
      services.get());
  RegisterSnapshot({server, &server->read_admission(), parts.slow_reader, parts.clock},
                   services.get());
  RegisterCluster({server, &server->members()}, services.get());
  RegisterAuth({server, &server->users()}, services.get());
  RegisterUsage({server, &server->key_usage(), &server->quota_changes()}, services.get());
  RegisterTop({&server->top()}, services.get());
  RegisterOverview({server, &server->overview()}, services.get());
  const concurrency::Parts recipes{server,
                                   &server->leases(),
                                   &server->reads(),
                                   &server->writes(),
                                   &server->watch_hub(),
                                   std::make_shared<concurrency::Claims>()};
  RegisterLock(recipes, services.get());
  RegisterElection(recipes, services.get());
  return services;
}

}  // namespace etcdd::rpc
