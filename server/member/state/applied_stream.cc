#include "server/member/state/applied_stream.h"

#include <utility>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/member/state/apply_loop.h"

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
  lifetime_.End();
  loop_->streams_.erase(name_);
  loop_->parts_.raft->ReleaseEntries(name_);
}

absl::StatusOr<std::vector<raft::Entry>> AppliedStream::Next(uint64_t bytes_max) {
  consensus::RaftLoop& log = *loop_->parts_.raft;
  if (const absl::Status status = Fetch(bytes_max); raft::IsCompacted(status)) {
    log.ReleaseEntries(name_);
    return absl::OutOfRangeError(absl::StrCat("this member's log has entry ", next_, " no more"));
  }
  next_ += fetched_.size();
  if (!fetched_.empty()) log.HoldEntries(name_, next_);
  return std::exchange(fetched_, {});
}

void AppliedStream::MoveTo(uint64_t next) {
  ETCDD_CHECK(next > 0 && next <= loop_->index() + 1);
  next_ = next;
  fetched_.clear();
  loop_->parts_.raft->HoldEntries(name_, next_);
}

uint64_t AppliedStream::held_bytes() const { return loop_->parts_.raft->FileBytesFrom(next_); }

uint64_t AppliedStream::last_log_index() const { return loop_->parts_.raft->node().last_index(); }

absl::Status AppliedStream::Fetch(uint64_t bytes_max) {
  if (!fetched_.empty() || next_ > loop_->index()) return absl::OkStatus();
  consensus::RaftLoop& log = *loop_->parts_.raft;
  absl::Status status = log.ReadEntries(next_, loop_->index(), bytes_max, &fetched_);
  if (!raft::AreEntriesPending(status) || std::exchange(awaits_entries_, true)) return status;
  log.WhenEntriesMayBeRead(lifetime_.Guard([this, bytes_max] {
    awaits_entries_ = false;
    if (raft::AreEntriesPending(Fetch(bytes_max))) return;
    const std::function<void()> tell = loop_->streams_.at(name_);  // it may destroy the stream
    tell();
  }));
  return status;
}

}  // namespace etcdd::server
