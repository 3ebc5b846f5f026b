#pragma once

// The services of etcd's API. Each handler checks the shape of a request, calls a part of the
// member and translates the answer; it decides nothing. Unary handlers get the parts of their
// service from RequestTo::Admit.
//
// Confined to the loop.

#include <memory>

#include "server/base/clock.h"
#include "server/base/strand.h"
#include "server/concurrency/store_calls.h"
#include "server/rpc/dispatch.h"

namespace etcdd::server {
class EtcdServer;
}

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

// --- Each function adds the handlers of one service, which work with the given parts. ---

struct KvParts {
  server::LocalMember* member;
  server::Reads* reads;
  server::Writes* writes;
  server::Maintenance* maintenance;
};
void RegisterKv(const KvParts& parts, ServiceDispatcher* dispatcher);

struct LeaseParts {
  server::LocalMember* member;
  server::Leases* leases;
};
void RegisterLease(const LeaseParts& parts, ServiceDispatcher* dispatcher);

struct MaintenanceParts {
  server::LocalMember* member;
  server::Maintenance* maintenance;
  server::Defragmenter* defragmenter;
  server::Versions* versions;
};
void RegisterMaintenance(const MaintenanceParts& parts, ServiceDispatcher* dispatcher);

struct ClusterParts {
  server::LocalMember* member;
  server::Members* members;
};
void RegisterCluster(const ClusterParts& parts, ServiceDispatcher* dispatcher);

struct AuthParts {
  server::LocalMember* member;
  server::Users* users;
};
void RegisterAuth(const AuthParts& parts, ServiceDispatcher* dispatcher);

struct UsageParts {
  server::LocalMember* member;
  server::KeyUsage* key_usage;
  server::QuotaChanges* quota_changes;
};
void RegisterUsage(const UsageParts& parts, ServiceDispatcher* dispatcher);

struct TopParts {
  server::Top* top;
};
void RegisterTop(const TopParts& parts, ServiceDispatcher* dispatcher);

struct OverviewParts {
  server::LocalMember* member;
  server::Overview* overview;
};
void RegisterOverview(const OverviewParts& parts, ServiceDispatcher* dispatcher);

void RegisterWatch(server::LocalMember* server, mvcc::WatchHub* hub, ServiceDispatcher* dispatcher);
void RegisterLock(const concurrency::Parts& parts, ServiceDispatcher* dispatcher);
void RegisterElection(const concurrency::Parts& parts, ServiceDispatcher* dispatcher);

}  // namespace etcdd::rpc
