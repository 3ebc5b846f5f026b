#pragma once

// What a proxy serves over HTTP: whether the cluster answers (/health, /proxy/health), the metrics
// of a member (/metrics) and its own (/proxy/metrics).
//
// Confined to the loop.

#include <memory>

#include "server/base/metrics.h"
#include "server/net/dialer.h"
#include "server/net/http1/http1.h"
#include "server/os/process_metrics.h"
#include "server/proxy/upstream.h"

namespace etcdd::proxy {

class Pages {
 public:
  // All must outlive the pages.
  Pages(Upstream* upstream, net::Dialer* dialer, const base::Metrics* metrics)
      : upstream_(upstream), dialer_(dialer), metrics_(metrics), process_(&dialer->loop()) {}

  void Serve(std::shared_ptr<net::Http1Exchange> exchange);

 private:
  void ServeHealth(std::shared_ptr<net::Http1Exchange> exchange);
  void ServeMemberMetrics(std::shared_ptr<net::Http1Exchange> exchange);

  Upstream* const upstream_;
  net::Dialer* const dialer_;
  const base::Metrics* const metrics_;
  os::ProcessSampler process_;
};

}  // namespace etcdd::proxy
