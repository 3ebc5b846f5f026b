// What must hold of all leases, and all keys of one at once.

#include <string>
#include <vector>

#include "server/base/api_error.h"
#include "server/base/check.h"
#include "server/lease/lessor.h"

namespace etcdd::lease {

void Lessor::CheckInvariants() const {
  for (const auto& [id, lease] : leases_) {
    ETCDD_CHECK(lease->large() == large_.contains(id));
    ETCDD_CHECK(id == lease->id);
    ETCDD_CHECK(id != 0);
    ETCDD_CHECK(lease->ttl_seconds >= 1);
    ETCDD_CHECK(primary_ == (lease->expiry != absl::InfiniteDuration()));
    ETCDD_CHECK(!primary_ || lease->queued_at <= lease->expiry || lease->expiry <= clock_.Now());
  }
  if (!hides_changes()) return;
  for (const auto& [id, keys] : hidden_->keys) {
    ETCDD_CHECK(Exists(id));
    ETCDD_CHECK(keys.shown.keys + keys.attached.size() ==
                Find(id)->keys.size() + keys.detached.size());
  }
}

absl::StatusOr<std::vector<std::string>> Lessor::Keys(int64_t id) const {
  if (!Exists(id)) return base::ApiError(base::ErrorId::kLeaseNotFound);
  std::vector<std::string> keys;
  ForEachKey(id, "", [&keys](const std::string& key) {
    keys.push_back(key);
    return true;
  });
  return keys;
}

}  // namespace etcdd::lease
