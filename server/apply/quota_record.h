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
  // Of requests to this member. Not replicated.
  mutable uint64_t refusals = 0;
  mutable QuotaUse last_refusal = {};  // without a limit: there is none to report
  mutable int refusal_age = 0;         // counted by whoever reports it
};

}  // namespace etcdd::apply
