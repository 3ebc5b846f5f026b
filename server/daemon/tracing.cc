#include "server/daemon/tracing.h"

#include "server/base/log.h"
#include "server/base/random.h"
#include "server/rpc/tracing/exporter.h"

namespace etcdd::server {

DaemonTracing::DaemonTracing(const TracingConfig& config, const base::Clock* clock,
                             base::Metrics* metrics)
    : config_(config) {
  if (!config.enabled) return;
  exporter_ =
      tracing::NewExporter({config.address, config.service_name, config.instance_id}, metrics);
  // Ids need not be secret, and each call may draw a number.
  tracer_.emplace(clock, base::NewSeededRandom(base::NewSystemRandom()->Next()), exporter_.get(),
                  static_cast<uint64_t>(config.samples_per_million));
}

void DaemonTracing::Attach(rpc::ServiceDispatcher* dispatcher) {
  if (!tracer_.has_value()) return;
  dispatcher->Trace([tracer = &*tracer_](const auto& call) { return tracer->Begin(call); });
  ETCDD_LOG(kInfo, "distributed tracing setup enabled",
            {{"address", config_.address},
             {"service-name", config_.service_name},
             {"service-instance-id", config_.instance_id},
             {"sampling-rate", config_.samples_per_million}});
}

}  // namespace etcdd::server
