#include "server/base/client_memory.h"

#include <utility>

#include "server/base/log.h"

namespace etcdd::base {

void ClientMemory::CountUnread(const Bytes& record, int change) {
  const char* const address = record.view().data();
  const int replies = replies_of_record[address] += change;
  if (replies == 0) replies_of_record.erase(address);
  if (replies == 0 || replies == change) {
    unread_records.Add(change * static_cast<int64_t>(record.size()));
  }
}

absl::Status ClientMemory::Refuse() {
  ++refusals;
  if (!std::exchange(has_warned, true)) {
    ETCDD_LOG(kWarn,
              "no memory for more connections, streams and watches; new ones are refused; close "
              "some, or raise the memory limit (the container's, or --memory-limit-bytes)",
              {{"connections-bytes", open.bytes()},
               {"watches-bytes", watches.bytes()},
               {"bytes-max", open_bytes_max},
               {"new-connections-bytes", newcomers.bytes()},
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
