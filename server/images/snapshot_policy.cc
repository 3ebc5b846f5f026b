#include "server/images/snapshot_policy.h"

#include <algorithm>
#include <utility>

#include "mvcc/backend/backend.h"
#include "raft/codec.h"
#include "server/base/check.h"
#include "server/base/failpoint.h"
#include "server/base/log.h"

namespace etcdd::server {

SnapshotPolicy::SnapshotPolicy(Parts parts, uint64_t count, uint64_t last_index)
    : parts_(std::move(parts)), count_(count), last_index_(last_index) {}

void SnapshotPolicy::Start(SnapshotPoint point) {
  ETCDD_CHECK(!running_);
  ETCDD_CHECK(point.index > last_index_);
  running_ = true;
  ETCDD_LOG(kInfo, "triggering snapshot",
            {{"local-member-applied-index", point.index},
             {"local-member-snapshot-index", last_index_},
             {"local-member-snapshot-count", count_},
             {"snapshot-forced", IsForced(point.index)}});
  parts_.background->Post([this, alive = lifetime_.token(), point = std::move(point)]() mutable {
    const auto postpone = [this, alive] {
      if (!alive) return;
      running_ = false;
      is_postponed_ = true;
    };
    if (parts_.flush_fits != nullptr && !parts_.flush_fits(*point.backend)) {
      return parts_.strand->Post(postpone);
    }
    ETCDD_FAILPOINT(backendBeforeFlush);
    absl::Status status = point.backend->Flush();
    ETCDD_FAILPOINT(backendAfterFlush);
    if (absl::IsResourceExhausted(status) && point.backend->Memtables().flush_awaits_space) {
      return parts_.strand->Post(postpone);
    }
    point.backend.reset();
    if (status.ok()) status = parts_.save_snapshot(point);
    parts_.strand->Post([this, alive, point = std::move(point), status]() mutable {
      if (alive) OnSaved(std::move(point), status);
    });
  });
}

void SnapshotPolicy::OnSaved(SnapshotPoint point, const absl::Status& status) {
  ETCDD_CHECK(running_);
  if (!status.ok()) {
    parts_.on_fatal(status);
    return;
  }
  wal::SnapshotRecord record{point.index, point.term, raft::EncodeConfState(point.conf_state)};
  const uint64_t index = point.index;
  auto on_marked = lifetime_.Guard([this, index] {
    last_index_ = std::max(last_index_, index);
    running_ = false;
    ETCDD_LOG(kInfo, "saved snapshot", {{"snapshot-index", index}});
    parts_.background->Post([f = parts_.purge, seq = loop_->first_segment_seq()] { f(seq); });
  });
  loop_->SaveSnapshotMark(std::move(record), std::move(point.conf_state), std::move(on_marked));
}

}  // namespace etcdd::server
