#pragma once

// Operators' requests about the store: compactions, alarms and hashes.
//
// Confined to the loop. Hashes read the whole store, so they run on a reader.

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "mvcc/store/store.h"
#include "server/base/clock.h"
#include "server/base/strand.h"
#include "server/member/member_core.h"
#include "server/metrics/server_metrics.h"

namespace etcdd::server {

class Maintenance {
 public:
  // Borrowed, outliving this.
  struct Parts {
    base::Strand* strand = nullptr;
    base::Executor* hasher = nullptr;
    const base::Clock* clock = nullptr;
    ServerMetrics* metrics = nullptr;
    mvcc::Store* store = nullptr;
    const std::shared_ptr<mvcc::Backend>* backend = nullptr;  // an installed image replaces it
    MemberCore* member = nullptr;
    std::function<void(absl::AnyInvocable<void(absl::Status)>)> when_stored;  // as ApplyLoop's
  };
  explicit Maintenance(Parts parts) : parts_(std::move(parts)) {}

  // `body` is the serialized request; it must stay valid until these return.
  ProposalId Compact(std::string_view body, Done done, const auth::AuthInfo& who = auth::kNobody);
  ProposalId Alarm(std::string_view body, Done done, const auth::AuthInfo& who = auth::kNobody);

  using HashDone = absl::AnyInvocable<void(absl::StatusOr<uint32_t>)>;
  void Hash(HashDone done);
  using HashKvDone = absl::AnyInvocable<void(absl::StatusOr<mvcc::HashKvResult>)>;
  void HashKv(int64_t revision, HashKvDone done);

 private:
  template <typename Work, typename Answer>
  void RunOnHasher(base::Histogram* seconds, Work work, Answer done);

  const Parts parts_;
};

}  // namespace etcdd::server
