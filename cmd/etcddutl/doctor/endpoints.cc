#include "cmd/etcddutl/doctor/endpoints.h"

#include <algorithm>
#include <future>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/health/cut_off.h"
#include "server/health/diagnosis.h"
#include "server/health/remedies.h"
#include "server/health/summary.h"
#include "server/membership/meeting.h"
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

// A member of 1.4.0 or earlier tells nothing of its origin.
std::optional<membership::MeetingSide> SideOf(const Findings& findings) {
  for (const v1::MemberOverview& member : findings.overview.members()) {
    if (member.id() != findings.member_id) continue;
    const auto identity = membership::ParsePeerIdentity(member.vitals().peer_identity());
    if (identity.has_value()) return membership::SideOf(*identity);
  }
  return std::nullopt;
}

membership::Meeting MeetingOf(const Findings& own, const Findings& other, bool has_same_past) {
  return {.own = SideOf(own).value_or(membership::MeetingSide()),
          .other = SideOf(other).value_or(membership::MeetingSide()),
          .has_same_past = has_same_past};
}

// A failover keeps a part of the bootstrap id, and removes the others. It has replaced their
// cluster unless that still has a leader, or its member would not yield.
bool HasReplaced(const Findings& one, const Findings& other) {
  const bool has_same_past =
      ((one.bootstrap_id ^ other.bootstrap_id) & membership::kBootstrapLineageMask) == 0;
  return has_same_past && Lists(other, one.member_id) && !Lists(one, other.member_id) &&
         one.overview.leader() != 0 && other.overview.leader() == 0 &&
         DecideMeeting(MeetingOf(other, one, has_same_past)) != membership::Verdict::kServe;
}

// In all other cases, only the members know who has served where, and one that must yield stops
// by itself.
std::string OrderText(const Findings& a, const Findings& b) {
  if (std::min(a.source, b.source) < Findings::Source::kEachMember) return "";
  if (HasReplaced(a, b)) return "; the newer one is at " + a.endpoint;
  if (HasReplaced(b, a)) return "; the newer one is at " + b.endpoint;
  return "; each may have writes that the other lacks";
}

std::string SidesText(const Findings& a, const Findings& b) {
  if (!SideOf(a).has_value() || !SideOf(b).has_value()) return "";
  return absl::StrCat("; at ", a.endpoint, ", ",
                      DescribeSides(MeetingOf(a, b, /*has_same_past=*/false)));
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

// The report is that of the endpoint that knows most. The advised commands go to that endpoint, so
// it should have a leader.
auto Knowledge(const Findings& findings) {
  const v1::OverviewResponse& overview = findings.overview;
  const bool has_quorum = !server::HasCondition(overview, kNoQuorum);
  return std::tuple(findings.source >= Findings::Source::kMetrics && has_quorum, findings.source,
                    has_quorum && overview.leader() != 0,
                    std::ranges::count_if(overview.members(), &v1::MemberOverview::has_vitals),
                    findings.bootstrap_id != 0);
}

// Members that wait for disk space have all their data, and come back by themselves.
void AdviseSpaceFirst(server::ConditionList* conditions) {
  for (v1::Condition& each : *conditions) {
    if (!server::IsKind(each, kNoQuorum)) continue;
    each.set_remedy(
        "Do not fail over. Free disk space for the members that member_waits names, and then run "
        "doctor again.");
  }
}

Findings Combine(const std::vector<Findings>& all) {
  Findings report = *std::ranges::max_element(all, {}, Knowledge);
  server::ConditionList& conditions = *report.overview.mutable_conditions();
  std::map<uint64_t, v1::OverviewResponse> own_cluster;
  std::vector<v1::OverviewResponse> other_clusters;
  const auto is_silent = [](const Findings& each) { return each.member_id == 0; };
  // Unreachable members explain as many silent endpoints.
  const bool is_silence_explained =
      std::ranges::count_if(all, is_silent) <=
      std::ranges::count(conditions, "member_unreachable", &v1::Condition::name);
  for (const Findings& other : all) {
    if (other.endpoint == report.endpoint) continue;
    if (is_silent(other)) {
      for (const v1::Condition& each : other.overview.conditions()) {
        if (is_silent(report) || other.waits_for_disk_space) {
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
                                    : "",
                                SidesText(report, other)),
                   &conditions);
      other_clusters.push_back(other.overview);
    } else {
      own_cluster.emplace(other.member_id, other.overview);
    }
  }
  if (report.overview.leader() != 0 && server::HasCondition(report.overview, kNoQuorum)) {
    absl::StrAppend(&report.note, report.note.empty() ? "" : " ", report.endpoint,
                    " still has a leader, so the others may run at other addresses. Before a "
                    "failover, run doctor again with the endpoints of all members.");
  }
  server::MergeCutOffMembers(own_cluster, &report.overview);
  if (std::ranges::any_of(all, &Findings::waits_for_disk_space)) AdviseSpaceFirst(&conditions);
  server::AddSteps(other_clusters, &report.overview);
  if (!conditions.empty()) server::Summarize(&report.overview);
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
