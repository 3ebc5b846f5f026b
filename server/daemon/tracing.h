#pragma once

// The tracer and its exporter, if the flags ask for them, set up by the variables OTEL_* that take
// effect in etcd (docs/reference/monitoring.md). It must outlive the member and its calls.
//
// Confined to the loop.

#include <memory>
#include <optional>

#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/metrics.h"
#include "server/config/config.h"
#include "server/rpc/dispatch.h"
#include "server/rpc/tracing/tracer.h"

namespace etcdd::server {

class DaemonTracing {
 public:
  // `clock` and `metrics` must outlive this.
  DaemonTracing(const Config& config, base::FileSystem& fs, const base::Clock* clock,
                base::Metrics* metrics);

  // For the member. Null: tracing is off.
  consensus::ProgressObserver* observer() { return tracer_ ? tracer_->observer() : nullptr; }
  void Attach(rpc::ServiceDispatcher* dispatcher);

 private:
  const TracingConfig config_;
  std::unique_ptr<tracing::SpanSink> exporter_;
  std::optional<tracing::Tracer> tracer_;
};

}  // namespace etcdd::server
