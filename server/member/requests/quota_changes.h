#pragma once

// Sets and removes the quotas of prefixes through the log, and tells of their use in the log and in
// metrics. What they refuse: server/apply/prefix_quotas.h.
//
// Confined to the loop.

#include <set>
#include <string>

#include "absl/time/time.h"
#include "server/apply/prefix_quotas.h"
#include "server/base/clock.h"
#include "server/base/lifetime.h"
#include "server/base/metrics.h"
#include "server/member/cluster/versions.h"
#include "server/member/member_core.h"

namespace etcdd::server {

class QuotaChanges {
 public:
  // Borrowed, outliving this.
  struct Parts {
    const base::Clock* clock = nullptr;
    const apply::PrefixQuotas* quotas = nullptr;
    const mvcc::Store* store = nullptr;
    const membership::Cluster* cluster = nullptr;
    Versions* versions = nullptr;
    MemberCore* member = nullptr;
    base::Metrics* registry = nullptr;
  };
  explicit QuotaChanges(const Parts& parts);

  // Raises the feature level first; errors as Versions::Require and PrefixQuotas::Set.
  // FailedPrecondition also while this member measures its values. Requires: CheckQuota has passed.
  void Set(const std::string& prefix, const apply::QuotaLimits& limits, Done done,
           const auth::AuthInfo& who);
  // Requires: the member has caught up.
  void Remove(const std::string& prefix, Done done, const auth::AuthInfo& who);

  // Logs the prefixes that have reached a limit, or have left it, every few seconds.
  void OnTick();

 private:
  void AddMetrics();

  const Parts parts_;
  absl::Duration next_look_;
  std::set<std::string> at_limit_;  // as last logged
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
