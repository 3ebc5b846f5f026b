#include "cmd/etcddutl/doctor/endpoints.h"

#include <algorithm>
#include <future>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/health/diagnosis.h"
#include "server/health/remedies.h"
#include "server/health/summary.h"
#include "server/membership/data_order.h"
#include "server/membership/peer_identity.h"

namespace etcdd::utl {
namespace {

using enum base::ConditionKind;
using server::AddCondition;

bool Lists(const Findings& findings, uint64_t member_id) {
  return std::ranges::count(findings.overview.members(), member_id, &v1::MemberOverview::id) > 0;
}

// Whether `other` names a member or a leader that the cluster of `one` does not have.
bool IsStranger(const Findings& one, const Findings& other) {
  if (one.source < Findings::Source::kEachMember || one.overview.leader() == 0) return false;
  const uint64_t leader = other.overview.leader();
  return !Lists(one, leader != 0 ? leader : other.member_id);
}

// A failover keeps a part of the bootstrap id, and removes the others. It has replaced their
// cluster unless that still has a leader.
membership::DataCopy DataBeside(const Findings& one, const Findings& other) {
  membership::DataCopy data{one.bootstrap_id};
  const bool has_same_past =
      ((one.bootstrap_id ^ other.bootstrap_id) & membership::kBootstrapLineageMask) == 0;
  if (has_same_past && Lists(other, one.member_id) && !Lists(one, other.member_id) &&
      one.overview.leader() != 0 && other.overview.leader() == 0) {
    data.replaced = {other.bootstrap_id};
  }
  return data;
}

std::string OrderText(const Findings& a, const Findings& b) {
  if (std::min(a.source, b.source) < Findings::Source::kEachMember) return "";
  const membership::DataOrder order = CompareData(DataBeside(a, b), DataBeside(b, a));
  if (order == membership::DataOrder::kUnordered)
    return "; each may have writes that the other lacks";
  return "; the newer one is at " + (order == membership::DataOrder::kNewer ? a : b).endpoint;
}

// Why the two are not of one cluster; empty if they are.
std::string Difference(const Findings& a, const Findings& b) {
  if (a.cluster_id != 0 && b.cluster_id != 0 && a.cluster_id != b.cluster_id) {
    return absl::StrCat("the cluster IDs ", base::LogId(a.cluster_id), " and ",
                        base::LogId(b.cluster_id));
  }
  if (a.bootstrap_id != 0 && b.bootstrap_id != 0) {
    if (a.bootstrap_id != b.bootstrap_id)
      return "different histories: one was forced, restored or started empty" + OrderText(a, b);
    const bool is_copy =
        a.member_id == b.member_id && a.run_id != 0 && b.run_id != 0 && a.run_id != b.run_id;
    return is_copy ? "copies of one member's data" : "";
  }
  return IsStranger(a, b) || IsStranger(b, a) ? "different members" : "";
}

// The report is that of the endpoint that knows most.
auto Knowledge(const Findings& findings) {
  const v1::OverviewResponse& overview = findings.overview;
  const bool has_quorum = !server::HasCondition(overview, kNoQuorum);
  return std::tuple(findings.source >= Findings::Source::kMetrics && has_quorum, findings.source,
                    std::ranges::count_if(overview.members(), &v1::MemberOverview::has_vitals),
                    findings.bootstrap_id != 0);
}

// A member that is cut off blames all others, so only what it says of itself counts.
void AddOwnConditions(const Findings& other, v1::OverviewResponse* report) {
  for (const v1::MemberOverview& member : report->members()) {
    if (member.id() == other.member_id && member.vitals().time_ms() != 0) return;
  }
  for (v1::Condition& each : *report->mutable_conditions()) {
    if (each.member_id() != other.member_id || !server::IsKind(each, kMemberUnreachable)) continue;
    each.set_remedy(
        "It runs and answers doctor, so do not fail over. Check the network, names and peer "
        "certificates between the members." +
        server::FirewallRemedy(*report, other.member_id));
  }
  for (const v1::Condition& each : other.overview.conditions()) {
    if (each.member_id() != other.member_id) continue;
    server::MergeCondition(each, report->mutable_conditions());
  }
}

Findings Combine(const std::vector<Findings>& all) {
  Findings report = *std::ranges::max_element(all, {}, Knowledge);
  server::ConditionList& conditions = *report.overview.mutable_conditions();
  const int found = conditions.size();
  const auto is_silent = [](const Findings& each) { return each.member_id == 0; };
  // Unreachable members explain as many silent endpoints.
  const bool is_silence_explained =
      std::ranges::count_if(all, is_silent) <=
      std::ranges::count(conditions, "member_unreachable", &v1::Condition::name);
  for (const Findings& other : all) {
    if (other.endpoint == report.endpoint) continue;
    if (is_silent(other)) {
      for (const v1::Condition& each : other.overview.conditions()) {
        if (is_silent(report)) {
          server::MergeCondition(each, &conditions);
        } else if (!is_silence_explained) {
          AddCondition(kEndpointUnreachable, 0, each.detail(), &conditions);
        }
      }
    } else if (const std::string difference = Difference(report, other); !difference.empty()) {
      AddCondition(kTwoClusters, 0,
                   absl::StrCat(report.endpoint, " and ", other.endpoint, " have ", difference,
                                server::HasCondition(other.overview, kNoQuorum)
                                    ? "; " + other.endpoint + " has no quorum"
                                    : ""),
                   &conditions);
    } else {
      AddOwnConditions(other, &report.overview);
    }
  }
  if (conditions.size() != found) server::Summarize(&report.overview);
  return report;
}

}  // namespace

absl::StatusOr<Findings> ExamineAll(const client::ClientOptions& options) {
  if (options.endpoints.empty()) return absl::InvalidArgumentError("no endpoints are given");
  std::vector<std::future<absl::StatusOr<Findings>>> answers;
  std::set<std::string> asked;
  for (const std::string& endpoint : options.endpoints) {
    if (!asked.insert(endpoint).second) continue;
    answers.push_back(std::async(std::launch::async, Examine, options, endpoint));
  }
  std::vector<Findings> all;
  for (auto& answer : answers) {
    ETCDD_ASSIGN_OR_RETURN(all.emplace_back(), answer.get());
  }
  return Combine(all);
}

}  // namespace etcdd::utl
