#include "cmd/etcddutl/doctor/examine.h"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/doctor/checked_overview.h"
#include "cmd/etcddutl/migrate/migration_facts.h"
#include "proto/rpc.grpc.pb.h"
#include "server/base/status_macros.h"
#include "server/client/byte_stream.h"
#include "server/health/condition_texts.h"
#include "server/health/diagnosis.h"
#include "server/health/summary.h"
#include "server/membership/waiting_answers.h"

namespace etcdd::utl {
namespace {

using enum base::ConditionKind;
using server::AddCondition;

// etcd refuses writes when it is so many entries behind.
constexpr uint64_t kUnappliedEntriesMax = 5000;
constexpr double kMeanSyncSecondsMax = 0.1;

// A line of a page of metrics.
struct MetricLine {
  // A value with a quote is cut there.
  std::string Label(const std::string& name) const {
    const size_t found = text.find(name + "=\"");
    if (found == std::string::npos) return "";
    const size_t begin = found + name.size() + 2;
    return text.substr(begin, text.find('"', begin) - begin);
  }
  uint64_t Id(const std::string& name) const {
    return std::strtoull(Label(name).c_str(), nullptr, /*base=*/16);
  }

  std::string text;
  double value = 0;
};

std::vector<MetricLine> LinesOf(const std::string& page, const std::string& name) {
  std::vector<MetricLine> lines;
  for (const absl::string_view line : absl::StrSplit(page, '\n')) {
    if (line.substr(0, line.find_first_of("{ ")) != name) continue;
    const std::string value(line.substr(line.rfind(' ') + 1));
    lines.push_back({std::string(line), std::strtod(value.c_str(), nullptr)});
  }
  return lines;
}

std::optional<double> ValueOf(const std::string& page, const std::string& name) {
  const std::vector<MetricLine> lines = LinesOf(page, name);
  return lines.empty() ? std::nullopt : std::optional(lines.front().value);
}

absl::StatusOr<server::PeerReply> GetClientPage(const client::ClientOptions& options,
                                                const char* path) {
  MemberClient::Options how;
  how.client_tls.cert_file = options.tls.cert_file;
  how.client_tls.key_file = options.tls.key_file;
  how.client_tls.trusted_ca_file = options.tls.ca_file;
  how.client_tls.skip_server_verification = options.tls.skip_verify;
  ETCDD_ASSIGN_OR_RETURN(const auto http, MemberClient::Create(how));
  membership::Member member;
  for (const std::string& endpoint : options.endpoints) {
    const char* const scheme = options.IsSecureByDefault() ? "https://" : "http://";
    member.client_urls.push_back(absl::StrContains(endpoint, "://") ? endpoint : scheme + endpoint);
  }
  const auto endpoints = static_cast<int64_t>(options.endpoints.size());
  return http->GetPage(member, path, endpoints * options.dial_timeout);
}

// A process without a server answers every path but /livez with 503 and its reason
// (server/daemon/probe_server.h).
bool IsWaiting(const client::ClientOptions& options, const server::PeerReply& metrics) {
  return metrics.status == 503 &&
         GetClientPage(options, "/livez").value_or(server::PeerReply()).status == 200;
}

// Says whose certificate has ended the handshake. Null: the error has another cause.
const char* ExpiredCertificate(const absl::Status& error) {
  const client::Expired expired = client::ExpiredIn(error);
  if (expired == client::Expired::kNone) return nullptr;
  return expired == client::Expired::kServerCertificate
             ? "its certificate has expired or is not yet valid, by this machine's clock"
             : "doctor's client certificate has expired, by the member's clock";
}

Findings FromMetrics(const client::ClientOptions& options, const absl::Status& refusal) {
  Findings findings{{}, absl::StrCat("The request failed: ", refusal.message())};
  v1::OverviewResponse& overview = findings.overview;
  server::ConditionList& conditions = *overview.mutable_conditions();
  const auto metrics = GetClientPage(options, "/metrics").value_or(server::PeerReply());
  const std::string page = metrics.status == 200 ? metrics.body : "";
  for (const MetricLine& line : LinesOf(page, "etcd_server_id")) {
    findings.source = Findings::Source::kOwnId;
    findings.member_id = line.Id("server_id");
  }
  for (const MetricLine& line : LinesOf(page, "etcdd_cluster_info")) {
    findings.cluster_id = line.Id("cluster_id");
    findings.bootstrap_id = line.Id("bootstrap_id");
  }
  const auto texts = server::ConditionTexts();
  for (const MetricLine& line : LinesOf(page, "etcdd_condition_since_timestamp_seconds")) {
    const std::string name = line.Label("condition");
    const auto* const text = std::ranges::find(texts, name, &server::ConditionText::name);
    const auto kind = text == texts.end() ? kMemberUnknown
                                          : static_cast<base::ConditionKind>(text - texts.begin());
    AddCondition(kind, line.Id("member"), text == texts.end() ? name : "", &conditions);
    conditions.rbegin()->set_since(static_cast<int64_t>(line.value));
    if (line.Label("severity") == "warning")
      conditions.rbegin()->set_severity(v1::Condition::WARNING);
    v1::MemberOverview& member = *overview.add_members();
    member.set_id(line.Id("member"));
    member.set_name(line.Label("name"));
  }
  if (const auto tolerated = ValueOf(page, "etcdd_failures_tolerated")) {
    overview.set_failures_tolerated(static_cast<uint32_t>(*tolerated));
    findings.source = Findings::Source::kMetrics;
    findings.note += ". The conditions are those of /metrics, which has no details.";
    if (server::HasCondition(overview, kNoQuorum)) {
      findings.note += " The member's log says why it does not reach the others.";
    }
  } else if (IsWaiting(options, metrics)) {
    AddCondition(
        kMemberWaits, 0,
        absl::StrCat(options.endpoints.front(), ": ", absl::StripAsciiWhitespace(metrics.body)),
        &conditions);
    findings.note.clear();
    findings.waits_for_disk_space =
        metrics.body.starts_with(membership::kWaitsForDiskSpaceSentence);
  } else if (ValueOf(page, "etcd_server_has_leader") == 0) {
    AddCondition(kNoLeader, findings.member_id, "", &conditions);
  } else if (const char* const expired = ExpiredCertificate(refusal)) {
    AddCondition(kCertificateExpired, 0, absl::StrCat(options.endpoints.front(), ": ", expired),
                 &conditions);
    findings.note.clear();
  } else {
    AddCondition(kNoAnswer, 0, std::exchange(findings.note, ""), &conditions);
  }
  server::Summarize(&overview);
  return findings;
}

// `error` is etcd's text in the answer to Status, such as "memberID:12 alarm:NOSPACE".
etcdserverpb::AlarmMember AlarmIn(const std::string& error) {
  etcdserverpb::AlarmMember alarm;
  alarm.set_memberid(std::strtoull(error.c_str() + error.find(':') + 1, nullptr, /*base=*/10));
  if (absl::StrContains(error, "alarm:NOSPACE")) alarm.set_alarm(etcdserverpb::NOSPACE);
  if (absl::StrContains(error, "alarm:CORRUPT")) alarm.set_alarm(etcdserverpb::CORRUPT);
  return alarm;
}

// Fills in `member` as if it had sent its vitals, and adds the alarms that it knows.
absl::Status AskOlderMember(const client::ClientOptions& options, const base::Clock& clock,
                            v1::MemberOverview* member, v1::OverviewResponse* overview) {
  ETCDD_ASSIGN_OR_RETURN(const auto client, client::Client::Make(options, clock));
  etcdserverpb::StatusResponse status;
  const absl::Status asked =
      client->Call(&etcdserverpb::Maintenance::Stub::Status, etcdserverpb::StatusRequest(), &status,
                   options.dial_timeout);
  member->set_is_reachable(!absl::IsUnavailable(asked) && !absl::IsDeadlineExceeded(asked));
  ETCDD_RETURN_IF_ERROR(asked);
  if (status.header().member_id() != member->id()) {
    return absl::FailedPreconditionError(client->endpoint() + " leads to another member");
  }
  v1::Vitals& vitals = *member->mutable_vitals();
  vitals.set_commit_index(status.raftindex());
  vitals.set_applied_index(status.raftappliedindex());
  vitals.set_size_bytes(static_cast<uint64_t>(status.dbsize()));
  if (member->id() == overview->header().member_id()) overview->set_leader(status.leader());
  if (status.leader() == 0) AddCondition(kNoLeader, member->id(), "", vitals.mutable_conditions());
  // The list of alarms would need a quorum.
  for (const std::string& error : status.errors()) *overview->add_alarms() = AlarmIn(error);

  ETCDD_ASSIGN_OR_RETURN(const server::PeerReply metrics, GetClientPage(options, "/metrics"));
  if (metrics.status != 200) {
    return absl::UnavailableError(absl::StrCat("/metrics has the status ", metrics.status));
  }
  const std::string& page = metrics.body;
  vitals.set_time_ms(absl::ToUnixMillis(clock.Wall()));
  const double quota = ValueOf(page, "etcd_server_quota_backend_bytes").value_or(0);
  vitals.set_quota_bytes(static_cast<uint64_t>(std::max(quota, 0.0)));
  for (const MetricLine& line : LinesOf(page, "etcd_network_active_peers")) {
    v1::Link& link = *vitals.add_links();
    link.set_member_id(line.Id("Remote"));
    if (line.value == 0) link.set_error("raft has no connection");
  }
  const double syncs = ValueOf(page, "etcd_disk_wal_fsync_duration_seconds_count").value_or(0);
  const double seconds = ValueOf(page, "etcd_disk_wal_fsync_duration_seconds_sum").value_or(0);
  if (seconds > syncs * kMeanSyncSecondsMax) {
    AddCondition(kDiskSlow, member->id(),
                 absl::StrCat("since its start, a sync takes ", seconds / syncs, " s on average"),
                 vitals.mutable_conditions());
  }
  return absl::OkStatus();
}

Findings FromEachMember(const etcdserverpb::MemberListResponse& listed,
                        client::ClientOptions options, const base::Clock& clock) {
  Findings findings{{},
                    "The member runs etcd or an earlier etcdd. Free disk space, memory, "
                    "certificates, clocks, settings and backups were not checked."};
  v1::OverviewResponse& overview = findings.overview;
  findings.source = Findings::Source::kEachMember;
  *overview.mutable_header() = listed.header();
  uint64_t committed = kUnappliedEntriesMax;
  for (const etcdserverpb::Member& each : listed.members()) {
    v1::MemberOverview& member = *overview.add_members();
    member.set_id(each.id());
    member.set_name(each.name());
    member.set_is_learner(each.islearner());
    options.endpoints.assign(each.clienturls().begin(), each.clienturls().end());
    const absl::Status asked = options.endpoints.empty()
                                   ? absl::UnavailableError("it has no client URL")
                                   : AskOlderMember(options, clock, &member, &overview);
    member.set_error(server::AsDetail(std::string(asked.message())));
    committed = std::max(committed, member.vitals().commit_index());
  }
  server::Diagnose(committed - kUnappliedEntriesMax, &overview);
  if (overview.conditions().empty()) {
    overview.set_summary(
        absl::StrCat("Status and metrics show no problem.",
                     overview.failures_tolerated() == 0 ? " No member may fail." : ""));
  }
  return findings;
}

absl::StatusOr<Findings> Ask(const client::ClientOptions& options) {
  const std::unique_ptr<base::Clock> clock = base::NewSystemClock();
  ETCDD_ASSIGN_OR_RETURN(const auto client, client::Client::Make(options, *clock));
  Findings findings{{}, "", Findings::Source::kOverview};
  absl::Status status = GetCheckedOverview(*client, *clock, &findings.overview);
  if (status.ok() && !findings.overview.summary().empty()) {
    server::Summarize(&findings.overview);
    return findings;
  }
  etcdserverpb::MemberListResponse listed;
  if (status.ok() || absl::IsUnimplemented(status)) {
    status = client->Call(&etcdserverpb::Cluster::Stub::MemberList,
                          etcdserverpb::MemberListRequest(), &listed);
  }
  return status.ok() ? FromEachMember(listed, options, *clock) : FromMetrics(options, status);
}

}  // namespace

absl::StatusOr<Findings> Examine(client::ClientOptions options, const std::string& endpoint) {
  options.endpoints = {endpoint};
  ETCDD_ASSIGN_OR_RETURN(Findings findings, Ask(options));
  findings.endpoint = endpoint;
  if (!findings.overview.has_header()) return findings;
  findings.member_id = findings.overview.header().member_id();
  findings.cluster_id = findings.overview.header().cluster_id();
  for (const v1::MemberOverview& member : findings.overview.members()) {
    if (member.id() != findings.member_id) continue;
    findings.bootstrap_id = member.vitals().bootstrap_id();
    findings.run_id = member.vitals().run_id();
  }
  return findings;
}

}  // namespace etcdd::utl
