#pragma once

// Reads and writes member/snap/etcdd.yielded. It records that the member has stopped for another
// cluster (membership/meeting.h), so that it does not serve after a restart either, when those
// peers may be down.
//
// Blocks.

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::server {

struct YieldMark {
  uint64_t listed_id = 0;  // under which the other cluster lists this member; 0: not known
  bool has_writes = true;
  std::string evidence;  // what the directory holds, and what it has met
};

std::string YieldMarkPath(const DataDir& dir);
// nullopt: there is no such file. One that cannot be read still counts, without its details.
std::optional<YieldMark> ReadYieldMark(base::FileSystem& fs, const DataDir& dir);
// Durable when it returns.
absl::Status WriteYieldMark(base::FileSystem& fs, const DataDir& dir, const YieldMark& mark);

}  // namespace etcdd::server
