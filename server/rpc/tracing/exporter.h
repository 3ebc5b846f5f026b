#pragma once

// Sends spans to a collector of OpenTelemetry: OTLP over gRPC without TLS, as etcd does.
//
// Spans wait in a queue of bounded size, and leave in batches on a thread of the exporter. What
// finds no room or no collector is dropped and counted.
//
// Thread-safe.

#include <memory>
#include <string>

#include "server/base/metrics.h"
#include "server/rpc/tracing/span.h"

namespace etcdd::tracing {

struct ExporterOptions {
  std::string address;  // HOST:PORT, or another target of gRPC
  std::string service_name;
  std::string instance_id;  // empty: none
};

// It connects with the first span. Its destructor sends what waits, for at most a second.
// `metrics` must outlive it.
std::unique_ptr<SpanSink> NewExporter(ExporterOptions options, base::Metrics* metrics);

}  // namespace etcdd::tracing
