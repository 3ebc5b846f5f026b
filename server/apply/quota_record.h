#pragma once

// One quota. It has a header of its own, so that few sources compile the generated code.

#include <cstdint>
#include <string>

#include "proto/usage.pb.h"
#include "server/apply/prefix_quotas.h"

namespace etcdd::apply {

struct PrefixQuota {
  std::string prefix;
  v1::QuotaRecord record = {};
  // Statistics of the requests that this member received and the quota refused. Not replicated.
  mutable uint64_t refusals = 0;
  mutable QuotaUse last_refusal = {};  // the use at that time; limit 0: nothing to report
  mutable int refusal_age = 0;         // how often last_refusal has been checked for a report
};

}  // namespace etcdd::apply
