#include "server/base/client_memory.h"

#include <utility>

#include "server/base/log.h"

namespace etcdd::base {

absl::Status ClientMemory::Refuse() {
  ++refusals;
  if (!std::exchange(has_warned, true)) {
    ETCDD_LOG(kWarn,
              "no memory for more connections, streams and watches; new ones are refused; close "
              "some, or raise the memory limit (the container's, or --memory-limit-bytes)",
              {{"connections-bytes", open_bytes},
               {"watches-bytes", watch_bytes},
               {"bytes-max", open_bytes_max},
               {"new-connections-bytes", newcomer_bytes},
               {"new-connections-bytes-max", newcomer_bytes_max}});
  }
  return absl::ResourceExhaustedError(
      "etcdserver: no memory for more connections and streams; close some, use another member, or "
      "raise this member's memory limit");
}

absl::Status TooManyUnfinishedError() {
  return absl::ResourceExhaustedError(
      "too many unfinished requests for the memory of this member; try again, or raise its memory "
      "limit");
}

}  // namespace etcdd::base
