#pragma once

// etcd's line about a unary request that took long (--warning-unary-request-duration): counts and
// sizes of what was asked and answered, and of the request what holds no value of a user's.
//
// Confined to the loop.

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "server/base/recent_clock.h"
#include "server/base/reply.h"
#include "server/rpc/call.h"

namespace etcdd::rpc {

class RequestStats {
 public:
  // `clock` must outlive this object.
  explicit RequestStats(const base::RecentClock* clock) : clock_(clock) {}

  // `reply` is empty for a request that failed.
  void Log(const Call& call, absl::Duration took, const base::Reply& reply);

 private:
  const base::RecentClock* const clock_;
};

// What the line says of the request: the keys of a Range, Put, DeleteRange or Txn. Values,
// passwords and tokens are in no line.
std::string LoggableRequest(std::string_view method, std::string_view request);

// Operations asked for and keys answered, as etcd counts them; -1: not counted for this method.
struct RequestCounts {
  int64_t request = -1;
  int64_t response = -1;
};
RequestCounts CountRequest(std::string_view method, std::string_view request,
                           const base::Reply& reply);

}  // namespace etcdd::rpc
