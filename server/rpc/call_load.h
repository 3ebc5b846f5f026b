#pragma once

// Counts calls and the messages of streams for top (server/metrics/top). Only one that the sampler
// draws is asked for its caller and its keys.
//
// Confined to the loop.

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "server/base/lifetime.h"
#include "server/metrics/top/sampler.h"
#include "server/rpc/call.h"

namespace etcdd::rpc {

class Authorizer;

// A Txn counts for so many of its first keys.
inline constexpr size_t kCountedKeysMax = 8;

class CallLoad {
 public:
  // `authorizer` must outlive this object.
  explicit CallLoad(const Authorizer* authorizer) : authorizer_(authorizer) {}

  // The one by which calls are timed. It outlives this object.
  void set_clock(const base::RecentClock* clock) { clock_ = clock; }

  // A unary call has ended.
  void CountCall(Call& call, std::string_view request, size_t reply_bytes, int64_t took_ns) {
    const size_t bytes = request.size() + reply_bytes;
    const double weight = sampler_.Draw(bytes, static_cast<uint64_t>(took_ns));
    if (weight != 0) Add(call, {request, true, bytes, took_ns, weight});
  }
  // A message from the client of a stream counts as a request.
  void CountReceived(CallContext& stream, std::string_view message) {
    const double weight = sampler_.Draw(message.size(), 0);
    if (weight != 0) Add(stream, {message, true, message.size(), 0, weight});
  }
  // One to the client counts by its bytes, also for the keys of `request`, which may be empty.
  void CountSent(CallContext& stream, std::string_view request, size_t bytes) {
    const double weight = sampler_.Draw(bytes, 0);
    if (weight != 0) Add(stream, {request, false, bytes, 0, weight});
  }

 private:
  struct Sample {
    std::string_view request;
    bool is_request;
    size_t bytes;
    int64_t took_ns;
    double weight;
  };

  void Add(CallContext& call, const Sample& sample);
  double MicrosecondsOf(int64_t took_ns) const;
  void EndPeriodLater();

  const Authorizer* const authorizer_;
  const base::RecentClock* clock_ = nullptr;
  top::Sampler sampler_;
  bool has_timer_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::rpc
