#pragma once

// Commands of etcd's tools that make no sense on etcdd's data: each ends with a sentence that says
// what to use.

#include <string>
#include <vector>

#include "absl/status/status.h"

namespace etcdd::utl {

// An error if `words` begin with `bbolt`, or with `backup` of etcdutl up to 3.5. The parser must
// not see these: it would take `bbolt check` for our `check`.
absl::Status RefuseForeignCommand(const std::vector<std::string>& words);

}  // namespace etcdd::utl
