#include "server/rpc/call_load.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "server/member/status/top.h"
#include "server/metrics/top/names.h"
#include "server/rpc/caller.h"
#include "server/rpc/request.h"
#include "server/rpc/request_keys.h"

namespace etcdd::rpc {
namespace {

using Names = std::vector<std::string>;

void AddOnce(std::string name, Names* names) {
  if (std::find(names->begin(), names->end(), name) == names->end()) {
    names->push_back(std::move(name));
  }
}

// Each name has the request, and a share of its bytes and time.
void Share(const Names& names, top::Amount amount, double weight, top::Sketch* table) {
  if (names.empty()) return;
  amount[top::kBytes] /= static_cast<double>(names.size());
  amount[top::kMicroseconds] /= static_cast<double>(names.size());
  for (const std::string& name : names) table->Add(name, amount, weight);
}

void AddKeys(const Method& method, std::string_view request, const top::Amount& amount,
             double weight, top::Summary* summary) {
  Names keys;
  Names prefixes;
  Names groups;
  ForEachKey(method, request, [&](const KeyUse& use) {
    if (keys.size() == kCountedKeysMax) return;
    AddOnce(top::KeyName(use.key, !use.range_end.empty()), &keys);
    if (top::PrefixOf(use.key).empty()) return;
    AddOnce(top::KeyName(top::PrefixOf(use.key)), &prefixes);
    AddOnce(top::KeyName(top::GroupOf(use.key)), &groups);
  });
  Share(keys, amount, weight, &summary->tables[top::kKeys]);
  Share(prefixes, amount, weight, &summary->tables[top::kPrefixes]);
  Share(groups, amount, weight, &summary->tables[top::kGroups]);
}

}  // namespace

void CallLoad::Add(CallContext& call, const Sample& sample) {
  EndPeriodLater();
  const Route& route = *call.admission().route;
  if (!route.is_stream) authorizer_->LearnName(call);
  const bool is_timed =
      !route.is_stream && route.method->permission != Permission::kReadQueueWriteOwn;
  const top::Amount amount = {sample.is_request ? 1.0 : 0.0, static_cast<double>(sample.bytes),
                              is_timed ? MicrosecondsOf(sample.took_ns) : 0};
  top::Summary& summary = authorizer_->server()->top().Present();
  for (size_t m = 0; m < top::kMeasures; ++m) summary.total[m] += sample.weight * amount[m];
  summary.is_sampled |= !sampler_.draws_all();
  const auto [user, address, agent] = FactsOf(call);
  summary.tables[top::kCallers].Add(top::CallerName(user, top::WithoutPort(address), agent), amount,
                                    sample.weight);
  summary.tables[top::kConnections].Add(top::CallerName(user, address, agent), amount,
                                        sample.weight);
  AddKeys(*route.method, sample.request, amount, sample.weight, &summary);
}

// `took_ns` ends at the clock's last reading, so it lacks the work of a read on the loop.
double CallLoad::MicrosecondsOf(int64_t took_ns) const {
  if (clock_ == nullptr) return 0;
  const int64_t last_ns = clock_->recent_ns();
  const int64_t since_ns = absl::ToInt64Nanoseconds(clock_->Monotonic()) - last_ns;
  return static_cast<double>(took_ns + std::max<int64_t>(since_ns, 0)) / 1000;
}

// An idle member has no timer.
void CallLoad::EndPeriodLater() {
  if (std::exchange(has_timer_, true)) return;
  authorizer_->server()->strand().PostAfter(top::kSamplerPeriod, lifetime_.Guard([this] {
    has_timer_ = false;
    sampler_.EndPeriod();
    if (!sampler_.draws_all()) EndPeriodLater();
  }));
}

}  // namespace etcdd::rpc
