#include "tests/sim/quota_operator.h"

#include <iterator>
#include <string>

#include "server/member/requests/quota_changes.h"
#include "tests/sim/sim_member.h"

namespace etcdd::sim {

QuotaOperator::QuotaOperator(uint64_t seed, const ClientWorld& world, Trace* trace)
    : random_(base::NewSeededRandom(seed)), world_(world), trace_(trace) {
  Later();
}

void QuotaOperator::Later() {
  world_.strand->PostAfter(absl::Milliseconds(random_->Uniform(2000)) * world_.pace, [this] {
    if (stopped_) return;
    ChangeAQuota();
    Later();
  });
}

void QuotaOperator::ChangeAQuota() {
  SimMember* const through = (*world_.members)[random_->Uniform(world_.members->size())].get();
  if (!through->running()) return;
  constexpr const char* kNested[] = {"k", "k0", "k01", "k1"};
  const std::string prefix = kNested[random_->Uniform(std::size(kNested))];
  const auto maybe = [this](uint64_t most) {
    return random_->Uniform(2) == 0 ? 0 : 1 + random_->Uniform(most);
  };
  const apply::QuotaLimits limits{maybe(120), maybe(12), maybe(400), random_->Uniform(8) == 0};
  const bool sets = random_->Uniform(3) != 0 && apply::CheckQuota(prefix, limits).ok();
  through->strand().Post([through, prefix, limits, sets, trace = trace_] {
    if (!through->running()) return;
    const auto done = [sets, trace](const absl::Status& status, const base::Reply&) {
      if (status.ok()) trace->Count(sets ? "quota of a prefix set" : "quota of a prefix removed");
    };
    server::QuotaChanges& changes = through->server().quota_changes();
    const auth::AuthInfo root = through->server().auth().RootInfo();
    sets ? changes.Set(prefix, limits, done, root) : changes.Remove(prefix, done, root);
  });
}

}  // namespace etcdd::sim
