#pragma once

// The services of etcd's API. Each handler checks the shape of a request, calls the server and
// translates the answer; it decides nothing. Unary handlers get the server from Request::Admit.
//
// Confined to the loop.

#include <memory>

#include "server/base/clock.h"
#include "server/base/strand.h"
#include "server/concurrency/claims.h"
#include "server/member/etcd_server.h"
#include "server/rpc/dispatch.h"

namespace etcdd::rpc {

// Borrowed, outliving the dispatcher.
struct ServiceParts {
  server::EtcdServer* server = nullptr;
  // Reads backups, in steps of some ten milliseconds. Nobody may wait behind them.
  base::Executor* slow_reader = nullptr;
  const base::Clock* clock = nullptr;
};

// A dispatcher with all services below.
std::unique_ptr<ServiceDispatcher> MakeServices(const ServiceParts& parts);

// Each adds the handlers of one service. `server` is for streams (authorized_stream.h).
void RegisterKv(server::EtcdServer* server, ServiceDispatcher* dispatcher);
void RegisterWatch(server::EtcdServer* server, ServiceDispatcher* dispatcher);
void RegisterLease(ServiceDispatcher* dispatcher);
void RegisterMaintenance(ServiceDispatcher* dispatcher);
void RegisterCluster(ServiceDispatcher* dispatcher);
void RegisterAuth(ServiceDispatcher* dispatcher);
void RegisterUsage(ServiceDispatcher* dispatcher);
void RegisterTop(ServiceDispatcher* dispatcher);
void RegisterOverview(ServiceDispatcher* dispatcher);
// A lock and an election of one name are the same queue, so they share `claims`.
void RegisterLock(const std::shared_ptr<concurrency::Claims>& claims,
                  ServiceDispatcher* dispatcher);
void RegisterElection(server::EtcdServer* server,
                      const std::shared_ptr<concurrency::Claims>& claims,
                      ServiceDispatcher* dispatcher);

}  // namespace etcdd::rpc
