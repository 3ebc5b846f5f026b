#include "server/member/applied_stream.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/member/apply_loop.h"

namespace etcdd::server {

AppliedStream::AppliedStream(ApplyLoop* loop, std::string name, uint64_t first,
                             std::function<void()> on_applied)
    : loop_(loop), name_(std::move(name)), next_(first) {
  ETCDD_CHECK(first > 0 && first <= loop_->index() + 1);
  const bool is_new = loop_->streams_.emplace(name_, std::move(on_applied)).second;
  ETCDD_CHECK_MSG(is_new, absl::StrCat("two streams are named ", name_));
  loop_->parts_.raft->HoldEntries(name_, next_);
}

AppliedStream::~AppliedStream() {
  loop_->streams_.erase(name_);
  loop_->parts_.raft->ReleaseEntries(name_);
}

absl::StatusOr<std::vector<raft::Entry>> AppliedStream::Next(uint64_t bytes_max) {
  std::vector<raft::Entry> entries;
  if (next_ > loop_->index()) return entries;
  consensus::RaftLoop& log = *loop_->parts_.raft;
  if (!log.ReadEntries(next_, loop_->index(), bytes_max, &entries).ok()) {
    log.ReleaseEntries(name_);
    return absl::OutOfRangeError(absl::StrCat("this member's log has entry ", next_, " no more"));
  }
  next_ += entries.size();
  log.HoldEntries(name_, next_);
  return entries;
}

}  // namespace etcdd::server
