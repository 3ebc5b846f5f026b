#pragma once

// The registry of v3 discovery (behaviour BOOT-020): keys of an etcd cluster.
//
//   /_etcd/registry/TOKEN/_config/size     how many members the cluster begins with, decimal
//   /_etcd/registry/TOKEN/members/ID       "name=url,name=url", ID is the member's in hex
//
// Confined to one thread at a time.

#include <memory>
#include <string>

#include "server/client/client.h"
#include "server/discovery/registry.h"

namespace etcdd::discovery {

// Requires: `token` is not empty.
std::unique_ptr<Registry> NewEtcdRegistry(std::unique_ptr<client::Client> client,
                                          const std::string& token);

}  // namespace etcdd::discovery
