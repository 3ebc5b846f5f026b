#pragma once

// What each failpoint does, in the terms of gofail, so that chaos tools made for etcd work too.
//
// Terms: `panic` aborts the process at once; `sleep(200)`, in ms, or `sleep("2s")` holds up the
// calling thread; `return("text")` makes a status of that text; `off` does nothing. `3*panic`: the
// first three times; `1.5%panic`: with this probability. In a chain, `2*off->panic`, the first term
// whose turn it is acts.
//
// Thread-safe.

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "server/base/failpoint.h"

namespace etcdd::base {

inline constexpr size_t kFailpointCount = static_cast<size_t>(FailpointId::kCount);

struct FailpointState {
  std::string name;
  std::string terms;  // as given; empty: not armed
  uint64_t hits = 0;  // how often it was passed since it was armed last
};
// All of them, in the order of their names.
std::vector<FailpointState> ListFailpoints();

// NotFound: no such point. InvalidArgument: terms that cannot be read; nothing is changed then.
absl::Status ArmFailpoint(std::string_view name, std::string_view terms);
absl::Status DisarmFailpoint(std::string_view name);
// "name=terms;name=terms".
absl::Status ArmFailpoints(std::string_view list);

}  // namespace etcdd::base
