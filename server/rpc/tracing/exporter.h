#pragma once

// Sends spans to a collector of OpenTelemetry: OTLP over gRPC, as etcd does.
//
// Spans wait in a queue of bounded size, and leave in batches on a thread of the exporter. What
// finds no room or no collector is dropped and counted.
//
// Thread-safe.

#include <map>
#include <memory>
#include <string>

#include "server/base/metrics.h"
#include "server/rpc/tracing/span.h"

namespace etcdd::tracing {

struct ExporterOptions {
  std::string address;  // HOST:PORT, or another target of gRPC
  std::map<std::string, std::string> resource;
  std::map<std::string, std::string> headers;  // secret; gRPC aborts at one that it cannot send
  bool gzip = false;
  bool tls = false;
  std::string ca_pem, certificate_pem, key_pem;  // empty: the system's CAs; no certificate
  // A span takes about 300 bytes, and 2 KiB at most. So a batch stays below gRPC's usual 4 MiB.
  int queued_spans_max = 8192;
  int batch_spans_max = 1024;
  int batch_delay_ms = 1000;
  int timeout_ms = 5000;    // of one attempt, with the wait for a connection
  int attributes_max = -1;  // of a span; negative: no limit, like the next
  int attribute_characters_max = -1;
};

// It connects with the first span. Its destructor sends what waits, for at most a second.
// `metrics` must outlive it.
std::unique_ptr<SpanSink> NewExporter(ExporterOptions options, base::Metrics* metrics);

}  // namespace etcdd::tracing
