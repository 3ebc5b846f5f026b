#include "server/concurrency/claims.h"

#include <algorithm>
#include <utility>

namespace etcdd::concurrency {

Claim::Claim(std::shared_ptr<Claims> claims, std::string key)
    : claims_(std::move(claims)), key_(std::move(key)), use_(&claims_->uses_[key_]) {
  ++use_->claims;
  ++use_->live;
}

Claim::~Claim() {
  Leave();
  if (--use_->claims == 0) claims_->uses_.erase(key_);
}

void Claim::Grant(int64_t revision) {
  Leave();
  use_->granted = std::max(use_->granted, revision);
}

void Claim::Leave() {
  if (!std::exchange(live_, false)) return;
  --use_->live;
}

}  // namespace etcdd::concurrency
