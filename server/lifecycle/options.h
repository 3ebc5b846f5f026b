#pragma once

// From a Config to the options of the log and of EtcdServer.

#include <memory>

#include "absl/status/statusor.h"
#include "server/auth/token_provider.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/metrics.h"
#include "server/base/random.h"
#include "server/config/config.h"
#include "server/member/etcd_server_options.h"
#include "server/start/bootstrap.h"

namespace etcdd::server {

EtcdServerOptions ServerOptions(const Config& config, const MemoryBudget& memory);
// `metrics` outlives the log.
BootstrapOptions LogOptions(const Config& config, const MemoryBudget& memory,
                            ServerMetrics* metrics);

// One gauge for each feature gate, 1 when it is on.
void AddFeatureGauges(const FeatureGates& on, base::Metrics* metrics);

// For --auth-token. Reads key files; the rest outlives the provider. Errors: options and keys that
// cannot be used, in etcd's words.
absl::StatusOr<std::unique_ptr<auth::TokenProvider>> NewTokenProvider(const Config& config,
                                                                      base::FileSystem& fs,
                                                                      const base::Clock& clock,
                                                                      base::Random& random);

}  // namespace etcdd::server
