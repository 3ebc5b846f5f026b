#include "server/net/tls/policies.h"

#include <algorithm>
#include <cstdint>
#include <set>

#include "absl/strings/string_view.h"

namespace etcdd::net {
namespace {

constexpr absl::string_view kAnyPolicy("\x55\x1d\x20\x00", 4);

// One level of the RFC's tree. Nobody asks which policy holds, so the levels above are not kept.
using PolicySet = std::set<absl::string_view>;

// The policies that hold for a certificate which asserts `asserted`, if its issuer `expects` those.
PolicySet HoldingPolicies(const PolicySet& expects, const std::vector<absl::string_view>& asserted,
                          bool any_counts) {
  PolicySet holding;
  for (const absl::string_view policy : asserted) {
    if (policy == kAnyPolicy) {
      if (any_counts) holding.insert(expects.begin(), expects.end());
    } else if (expects.contains(policy) || expects.contains(kAnyPolicy)) {
      holding.insert(policy);
    }
  }
  return holding;
}

// What an authority expects of the next certificate. A mapped policy gives way to those that stand
// for it, or to none where mapping is inhibited.
PolicySet ExpectedPolicies(const PolicySet& holding, const Extensions& authority, bool may_map) {
  PolicySet expects = holding;
  for (const auto& mapping : authority.policy_mappings) expects.erase(mapping.first);
  if (!may_map) return expects;
  for (const auto& [issuers, subjects] : authority.policy_mappings) {
    if (holding.contains(issuers) || holding.contains(kAnyPolicy)) expects.insert(subjects);
  }
  return expects;
}

bool MapsAnyPolicy(const Extensions& authority) {
  return std::any_of(authority.policy_mappings.begin(), authority.policy_mappings.end(),
                     [](const auto& mapping) {
                       return mapping.first == kAnyPolicy || mapping.second == kAnyPolicy;
                     });
}

// Certificates that may still follow before a rule holds.
struct PolicyCountdown {
  int64_t left = INT64_MAX;

  bool over() const { return left == 0; }
  void Pass(bool self_issued, int64_t demanded) {
    if (!self_issued && left > 0) --left;
    if (demanded >= 0) left = std::min(left, demanded);
  }
};

}  // namespace

bool PoliciesStand(const std::vector<const Certificate*>& chain) {
  if (chain.size() == 1) return true;
  PolicyCountdown until_required;
  PolicyCountdown until_no_mapping;
  PolicyCountdown until_no_any;
  PolicySet expects = {kAnyPolicy};
  bool all_assert = true;
  for (size_t i = chain.size() - 2; i > 0; --i) {
    const Extensions& authority = chain[i]->extensions;
    const bool self_issued = chain[i]->issuer == chain[i]->subject;
    all_assert = all_assert && !authority.policies.empty();
    if (all_assert && !until_no_mapping.over() && MapsAnyPolicy(authority)) return false;
    const PolicySet holding =
        HoldingPolicies(expects, authority.policies, self_issued || !until_no_any.over());
    expects = ExpectedPolicies(holding, authority, !until_no_mapping.over());
    until_required.Pass(self_issued, authority.require_explicit_policy);
    until_no_mapping.Pass(self_issued, authority.inhibit_policy_mapping);
    until_no_any.Pass(self_issued, authority.inhibit_any_policy);
  }
  const Extensions& leaf = chain.front()->extensions;
  until_required.Pass(false, leaf.require_explicit_policy);
  return !until_required.over() ||
         !HoldingPolicies(expects, leaf.policies, !until_no_any.over()).empty();
}

}  // namespace etcdd::net
