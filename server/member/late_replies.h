#pragma once

// Replies of writes that take long to read. The change is applied already; a thread reads the
// ranges and previous values that it asked for, while other requests go on.
//
// Confined to the loop.

#include <atomic>
#include <functional>
#include <memory>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "server/apply/applier.h"
#include "server/base/lifetime.h"
#include "server/member/member_core.h"
#include "server/member/read_gate.h"
#include "server/metrics/server_metrics.h"

namespace etcdd::server {

class LateReplies {
 public:
  // Borrowed, outliving this.
  struct Parts {
    base::Strand* strand = nullptr;
    base::Executor* readers = nullptr;
    ReadGate* gate = nullptr;
    ServerMetrics* metrics = nullptr;
    std::function<void()> on_read;                        // a reader holds up compactions no longer
    std::function<void(const absl::Status&)> on_failure;  // of the storage
  };
  explicit LateReplies(Parts parts) : parts_(std::move(parts)) {}

  using Reader = decltype(apply::ApplyResult::read_reply);
  void Read(ProposalId id, Reader read, Done done);
  // The client has given up. Does nothing if no reply is being read for `id`.
  void Cancel(ProposalId id);
  // Answers all waiting clients with `status`. Requires: the gate has stopped.
  void Stop(const absl::Status& status);

 private:
  struct Waiting {
    Done done;
    std::shared_ptr<std::atomic<bool>> cancelled;
  };
  void Finish(ProposalId id, absl::StatusOr<base::Reply> reply);

  const Parts parts_;
  absl::flat_hash_map<ProposalId, Waiting> waiting_;
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
