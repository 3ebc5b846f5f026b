#pragma once

// Sets and removes the quotas of prefixes through the log, and tells of their use in the log and in
// metrics. What they refuse: server/apply/prefix_quotas.h.
//
// Confined to the loop.

#include <deque>
#include <map>
#include <string>

#include "absl/time/time.h"
#include "server/apply/quota_record.h"
#include "server/base/clock.h"
#include "server/base/condition.h"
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

  // Raises the feature level first, as far as all members support it; from kQuotaFeatureLevel on
  // only if the request asks for that. Errors as Versions::Require and PrefixQuotas::Set.
  // FailedPrecondition also while this member measures its values. Requires: CheckQuota has passed.
  void Set(const v1::QuotaSetRequest& request, Done done, const auth::AuthInfo& who);
  // Requires: the member has caught up.
  void Remove(const std::string& prefix, Done done, const auth::AuthInfo& who);

  // Logs the prefixes that have reached a limit, or have left it.
  void OnTick();
  // A few of the quotas that are at a limit, or have just refused a write, as OnTick last saw them.
  void Report(base::Conditions* conditions) const;

 private:
  void AddMetrics();

  const Parts parts_;
  absl::Duration next_look_;
  std::map<std::string, absl::Duration> at_limit_;  // as logged, and when each was last seen so
  std::deque<std::string> details_;                 // those that refuse come first
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
