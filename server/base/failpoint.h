#pragma once

// Named points where a test may stop, delay or fail a member, under etcd's names.
//
//   ETCDD_FAILPOINT(raftBeforeSave);
//   ETCDD_RETURN_IF_ERROR(ETCDD_FAILPOINT_STATUS(walBeforeSync));  // can be made to fail as well
//
// Code that can kill a member or drop its syncs from outside must not run where somebody's data is.
// So the two functions behind the points are weak symbols that only tests/failpoints defines. In
// the released programs the linker makes them null, and a point is one branch that is never taken.
//
// Thread-safe.

#include <cstddef>
#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace etcdd::base {

enum class FailpointId : size_t {
#define ETCDD_FAILPOINT_NAME(name) name,
#include "server/base/failpoint.inc"
#undef ETCDD_FAILPOINT_NAME
  kCount
};

// Hidden, so that no shared library can supply them at run time.
[[gnu::weak, gnu::visibility("hidden")]] absl::Status ActAtFailpoint(FailpointId id);
// Arms the points that the environment names, and serves their port while the result lives.
[[gnu::weak, gnu::visibility("hidden")]] absl::StatusOr<std::shared_ptr<void>> StartFailpoints();

inline bool HasFailpoints() { return __builtin_expect(&ActAtFailpoint != nullptr, 0); }

}  // namespace etcdd::base

#define ETCDD_FAILPOINT_STATUS(name)                                     \
  (::etcdd::base::HasFailpoints()                                        \
       ? ::etcdd::base::ActAtFailpoint(::etcdd::base::FailpointId::name) \
       : ::absl::OkStatus())
#define ETCDD_FAILPOINT(name) ETCDD_FAILPOINT_STATUS(name).IgnoreError()
