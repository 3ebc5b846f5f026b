#pragma once

// Counts calls and the messages of streams for top (server/metrics/top). Only one that the sampler
// draws is asked for its caller and its keys.
//
// Confined to the loop.

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "server/base/lifetime.h"
#include "server/metrics/top/sampler.h"
#include "server/rpc/call.h"

namespace etcdd::rpc {

class Authorizer;

class CallLoad {
 public:
  // `authorizer` must outlive this object.
  explicit CallLoad(const Authorizer* authorizer) : authorizer_(authorizer) {}

  // The one by which calls are timed. It outlives this object.
  void set_clock(const base::RecentClock* clock) { clock_ = clock; }
  int64_t now_ns() const { return clock_ == nullptr ? 0 : clock_->recent_ns(); }

  // A unary call, or one message of a stream.
  struct Sample {
    size_t bytes = 0;
    bool is_request = false;
    std::string_view request = {};  // or the one that a stream answers; may be empty
    const base::Reply* reply = nullptr;
    std::array<std::string_view, 2> pieces = {};  // in place of `reply`
    int64_t took_ns = -1;                         // negative: it is not timed
  };
  void Count(CallContext& call, const Sample& sample) {
    const double weight = sampler_.Draw(sample.bytes, std::max<int64_t>(sample.took_ns, 0));
    if (weight != 0) Add(call, sample, weight);
  }

 private:
  void Add(CallContext& call, const Sample& sample, double weight);
  double MicrosecondsOf(int64_t took_ns) const;
  void EndPeriodLater();

  const Authorizer* const authorizer_;
  const base::RecentClock* clock_ = nullptr;
  top::Sampler sampler_;
  bool has_timer_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::rpc
