#pragma once

// The limits of a quota, to and from their message.

#include "proto/usage.pb.h"
#include "server/apply/prefix_quotas.h"

namespace etcdd::apply {

inline QuotaLimits FromMessage(const v1::QuotaLimits& limits) {
  return {limits.bytes(), limits.keys(), limits.history_bytes(), limits.warn_only()};
}

inline v1::QuotaLimits ToMessage(const QuotaLimits& limits) {
  v1::QuotaLimits message;
  message.set_bytes(limits.bytes);
  message.set_keys(limits.keys);
  message.set_history_bytes(limits.history_bytes);
  message.set_warn_only(limits.warn_only);
  return message;
}

}  // namespace etcdd::apply
