#include "tests/sim/quota_operator.h"

#include <iterator>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "server/member/requests/quota_changes.h"
#include "tests/sim/auth_model.h"
#include "tests/sim/client.h"
#include "tests/sim/sim_member.h"

namespace etcdd::sim {
namespace {

constexpr int kQuotaClient = 97;

void CountReserves(const apply::PrefixQuotas& quotas, Trace* trace) {
  for (const apply::PrefixQuota& quota : quotas.all()) {
    if (quota.record.has_bytes_reserve()) trace->Count("update passed a limit of bytes");
    if (quota.record.has_history_reserve()) trace->Count("update passed a limit of history");
  }
}

}  // namespace

QuotaOperator::QuotaOperator(uint64_t seed, const ClientWorld& world, Trace* trace)
    : sender_(kQuotaClient, seed, world), world_(world), trace_(trace) {
  ChangeAQuota();
  Update("k01", 0);
}

void QuotaOperator::ChangeAQuota() {
  sender_.Within(absl::Seconds(2), [this] { ChangeAQuota(); });
  SimMember* const through = (*world_.members)[random_->Uniform(world_.members->size())].get();
  if (!through->running()) return;
  constexpr const char* kNested[] = {"k", "k0", "k01", "k1"};
  v1::QuotaSetRequest set;
  set.set_prefix(kNested[random_->Uniform(std::size(kNested))]);
  const auto maybe = [this](uint64_t most) {
    return sender_.OneIn(2) ? 0 : 1 + random_->Uniform(most);
  };
  set.mutable_limits()->set_bytes(maybe(120));
  set.mutable_limits()->set_keys(maybe(12));
  set.mutable_limits()->set_history_bytes(maybe(400));
  set.mutable_limits()->set_warn_only(sender_.OneIn(8));
  set.set_raise_feature_level(sender_.OneIn(6));
  const bool sets = !sender_.OneIn(3) && apply::CheckQuota(set.prefix(), set.limits()).ok();
  through->strand().Post([through, set, sets, old = begins_without_reserves_, trace = trace_] {
    if (!through->running()) return;
    server::EtcdServer& server = through->server();
    if (old && server.cluster().feature_level() < apply::kQuotaFeatureLevel) {
      return server.versions().Require(apply::kQuotaFeatureLevel,
                                       [](const absl::Status&, const base::Reply&) {});
    }
    if (old && server.cluster().feature_level() == apply::kReserveFeatureLevel) {
      trace->Count("quotas got reserves later");
    }
    CountReserves(server.prefix_quotas(), trace);
    const auto done = [sets, trace](const absl::Status& status, const base::Reply&) {
      if (status.ok()) trace->Count(sets ? "quota of a prefix set" : "quota of a prefix removed");
    };
    const auth::AuthInfo root = server.auth().RootInfo();
    sets ? server.quota_changes().Set(set, done, root)
         : server.quota_changes().Remove(set.prefix(), done, root);
  });
}

void QuotaOperator::Update(const std::string& key, int64_t revision) {
  const std::string padding(sender_.OneIn(2) ? 0 : random_->Uniform(700), 'x');
  Operation update = Client::Put(key, absl::StrCat("q-", ++values_, padding));
  update.caller = {kRoot};
  etcdserverpb::Compare& compare = *update.request.add_compare();
  compare.set_key(key);
  compare.set_target(etcdserverpb::Compare::MOD);
  compare.set_mod_revision(revision);
  update.request.add_failure()->mutable_request_range()->set_key(key);
  sender_.Send(std::move(update), [this, key](const Operation& ended) {
    int64_t seen = 0;
    if (ended.result == Result::kOk && ended.response.succeeded()) {
      seen = ended.revision;
    } else if (ended.result == Result::kOk) {
      const auto& pairs = ended.response.responses(0).response_range().kvs();
      if (!pairs.empty()) seen = pairs[0].mod_revision();
    }
    sender_.Within(absl::Milliseconds(100), [this, key, seen] {
      sender_.OneIn(40) ? Update(absl::StrCat("k0", random_->Uniform(3)), 0) : Update(key, seen);
    });
  });
}

}  // namespace etcdd::sim
