#include "mvcc/watch/watch_state.h"

#include <algorithm>
#include <utility>

#include "mvcc/watch/watch_codec.h"

namespace etcdd::mvcc {

WatchState::WatchState(WatchWorld the_world, const WatchHubOptions& the_options, int64_t revision)
    : world(std::move(the_world)),
      options(the_options),
      current_revision(revision),
      response_bytes_max(options.response_bytes_max),
      ring(options.ring_revisions_max, options.ring_bytes_max) {
  ring.Reset(revision + 1);
}

std::string WatchState::HeaderField(int64_t revision) const {
  return EncodeHeaderField(world.header(revision));
}

size_t WatchState::PartBytes() const {
  return std::max(options.history_read_bytes_max, options.fragment_bytes);
}

size_t WatchState::RevisionBytesMax(size_t copies) const {
  return std::max(response_bytes_max / copies, PartBytes());
}

}  // namespace etcdd::mvcc
