#pragma once

// The entries that a member has applied, each once and in order, for a reader with a pace of its
// own. A stream is a position in the log and buffers one reading: the log holds the entries from
// there on, under the stream's name (consensus/log_retention.h). A slow reader never holds up
// apply.
//
//   AppliedStream stream(&server.apply_loop(), "backup", base_index + 1, [&] { ...read soon... });
//   auto entries = stream.Next(1 << 20);
//   if (!entries.ok()) ...a gap: begin anew, from a copy of the whole state...
//
// Confined to the loop. Must not outlive the ApplyLoop.

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "raft/types.h"
#include "server/base/lifetime.h"

namespace etcdd::server {

class ApplyLoop;

class AppliedStream {
 public:
  // `on_applied` runs after each commit and each switch to an image. The member's state is then
  // exactly that of ApplyLoop::index(). It may read, and may destroy the stream.
  // Requires: no other stream has this name; 0 < first <= loop->index() + 1.
  AppliedStream(ApplyLoop* loop, std::string name, uint64_t first,
                std::function<void()> on_applied);
  ~AppliedStream();
  AppliedStream(const AppliedStream&) = delete;
  AppliedStream& operator=(const AppliedStream&) = delete;

  // The next entries: about `bytes_max` at most, but at least one; none when all were read, or
  // while old ones are read from the WAL's files: then `on_applied` runs when they have come.
  // OutOfRange: the log has lost the next one, to an image, a restart or the limit on held entries,
  // and the stream is at its end.
  absl::StatusOr<std::vector<raft::Entry>> Next(uint64_t bytes_max);
  uint64_t next_index() const { return next_; }
  // Goes on at another entry, and holds the log from there. Requires: as of `first` above.
  void MoveTo(uint64_t next);
  // Of the log from the next entry on, applied or not.
  uint64_t held_bytes() const;
  uint64_t last_log_index() const;

 private:
  absl::Status Fetch(uint64_t bytes_max);

  ApplyLoop* const loop_;
  const std::string name_;
  uint64_t next_;
  std::vector<raft::Entry> fetched_;  // from next_ on
  bool awaits_entries_ = false;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
