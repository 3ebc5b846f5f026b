#pragma once

// Chooses the calls to trace, and makes their spans:
//
//   etcdserverpb.KV/Put          the call
//     put                        etcd's span (operations.h)
//       queue sync quorum apply  what it waited for (progress.h)
//
// Confined to the loop.

#include <cstdint>
#include <memory>
#include <vector>

#include "server/base/clock.h"
#include "server/base/random.h"
#include "server/rpc/call.h"
#include "server/rpc/tracing/progress.h"
#include "server/rpc/tracing/span.h"

namespace etcdd::tracing {

class Tracer {
 public:
  // `clock` and `sink` must outlive the tracer, and the tracer the end of its calls.
  // `member`: attributes for the span of each call.
  Tracer(const base::Clock* clock, std::unique_ptr<base::Random> random, SpanSink* sink,
         uint64_t samples_per_million, std::vector<Attribute> member = {});

  // The caller's `traceparent` decides; without one, chance does. Null: the call is not traced.
  std::shared_ptr<rpc::CallTrace> Begin(const rpc::CallContext& call);

  // For the member.
  consensus::ProgressObserver* observer() { return &tracker_; }

 private:
  class Trace;

  // Never 0.
  uint64_t NewId();

  const base::Clock* const clock_;
  const std::unique_ptr<base::Random> random_;
  SpanSink* const sink_;
  const uint64_t samples_per_million_;
  const std::vector<Attribute> member_;
  ProgressTracker tracker_;
};

}  // namespace etcdd::tracing
