#include "server/health/remedies.h"

#include <algorithm>
#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/strip.h"
#include "server/base/text/host_port.h"
#include "server/config/config.h"
#include "server/health/diagnosis.h"
#include "server/health/report_texts.h"

namespace etcdd::server {
namespace {

// From this share of history on, a compaction is the first remedy.
constexpr uint32_t kHistoryPercentMin = 15;
// Fewer old versions fill no memory, whatever their share.
constexpr uint64_t kOldVersionsMin = 500;
constexpr char kCompactionHazard[] = "That discards all old revisions; undo then needs the backup.";

struct PeerAddress {
  std::string host;
  std::string port;
};

// Both parts are safe in a shell.
std::optional<PeerAddress> PeerAddressOf(const v1::MemberOverview& member) {
  if (member.peer_urls().empty()) return std::nullopt;
  absl::string_view url = member.peer_urls(0);
  const bool is_tcp = absl::ConsumePrefix(&url, "http://") || absl::ConsumePrefix(&url, "https://");
  const base::HostPort parts =
      base::SplitHostPort({url.data(), url.size()}, base::PortIs::kExpected);
  if (!is_tcp || !parts.port.has_value()) return std::nullopt;
  PeerAddress address{std::string(base::WithoutBrackets(parts.host)), std::string(*parts.port)};
  const auto is_plain = [](char c) {
    return absl::ascii_isalnum(static_cast<unsigned char>(c)) || absl::StrContains("-_.:", c);
  };
  if (!std::ranges::all_of(address.host + address.port, is_plain)) return std::nullopt;
  return address;
}

std::string CompactCommand(int64_t revision) {
  return absl::StrCat("`etcdctl compact ", revision, "`");
}

std::string FullDatabaseRemedy(const v1::KeyHistory& history) {
  const std::string share = absl::StrCat(history.percent_of_bytes(), " % of the data is history. ");
  const std::string compact = CompactCommand(history.revision());
  const bool can_compact = history.revision() > history.compact_revision();
  if (can_compact && history.percent_of_bytes() >= kHistoryPercentMin) {
    return absl::StrCat(
        share, "Free it with ", compact, ". ", kCompactionHazard,
        " To keep less history, give all members a short --auto-compaction-retention.");
  }
  return absl::StrCat(
      share,
      "Raise --quota-backend-bytes on all members, or delete keys and compact: find their prefix "
      "with `etcddutl du --depth 3`, and delete them with `etcdctl del --prefix PREFIX`. Then run "
      "doctor again: it prints how to compact.",
      can_compact && history.old_versions() > 0
          ? absl::StrCat(" If you have deleted enough, run ", compact, ". ", kCompactionHazard)
          : "");
}

// A compaction keeps the deletions of its own revision, because a watch may begin there.
std::string FullMemoryRemedy(const v1::KeyHistory& history, const std::string& general) {
  if (history.old_versions() == 0) return general;
  std::string text =
      absl::StrCat(history.old_versions(), " old versions and deleted keys take memory. ");
  if (history.revision() > history.compact_revision()) {
    absl::StrAppend(&text, "Free them with ", CompactCommand(history.revision()), ". ",
                    kCompactionHazard,
                    " Then run doctor again: the keys of the last delete need one more write.");
  } else {
    absl::StrAppend(&text,
                    "A compaction frees deleted keys only after one more write. Rewrite any "
                    "existing key with `etcdctl put --ignore-value --ignore-lease KEY`, or delete "
                    "one if puts fail. Then compact again with ",
                    CompactCommand(history.revision() + 1), ".");
  }
  const bool are_many = history.old_versions() >=
                        std::max(kOldVersionsMin, history.live_keys() * kHistoryPercentMin / 100);
  return are_many ? text + " More memory helps too (docs/memory.md)." : general + " " + text;
}

bool MemberHas(const v1::OverviewResponse& overview, uint64_t id, base::ConditionKind kind) {
  return std::ranges::any_of(overview.conditions(), [&](const v1::Condition& each) {
    return each.member_id() == id && IsKind(each, kind);
  });
}

// The quota is not the only cause of NOSPACE.
bool QuotaExplainsAlarm(const v1::OverviewResponse& overview, const v1::MemberOverview& member) {
  using enum base::ConditionKind;
  const v1::Vitals& vitals = member.vitals();
  return vitals.quota_bytes() > 0 && vitals.size_bytes() > vitals.quota_bytes() / 2 &&
         !MemberHas(overview, member.id(), kDiskFull) &&
         !MemberHas(overview, member.id(), kKeyMemoryFull);
}

std::string CompletedRemedy(const v1::OverviewResponse& overview, const v1::MemberOverview& member,
                            const v1::Condition& condition, const v1::KeyHistory& history) {
  using enum base::ConditionKind;
  const auto is = [&condition](base::ConditionKind kind) { return IsKind(condition, kind); };
  std::string remedy = condition.remedy();
  if (is(kPeerConnectFails)) return remedy + FirewallRemedy(overview, member.id());
  if (is(kPeerLinkDown)) {
    for (const v1::Link& link : member.vitals().links()) {
      if (link.error().empty() || MemberHas(overview, link.member_id(), kMemberUnreachable))
        continue;
      remedy += FirewallRemedy(overview, link.member_id());
    }
  }
  if (is(kMemberUnreachable) && HasCondition(overview, kNoQuorum)) {
    return remedy + " If you cannot bring a quorum back, follow the remedy of no_quorum.";
  }
  if ((is(kCertificateExpired) || is(kCertificateExpiresSoon)) &&
      MemberHas(overview, member.id(), kClockSkew)) {
    return "Its clock is wrong, so first follow the remedy of clock_skew. " + remedy;
  }
  if (history.revision() == 0) return remedy;  // earlier releases do not tell it
  // A compaction frees no leases and no users.
  if ((is(kKeyMemoryFull) || is(kKeyMemoryAlmostFull)) && KeysTakeMostMemory(condition)) {
    return FullMemoryRemedy(history, remedy);
  }
  if (is(kDatabaseAlmostFull)) return FullDatabaseRemedy(history);
  if (is(kNoSpaceAlarm) && QuotaExplainsAlarm(overview, member)) {
    return FullDatabaseRemedy(history) +
           " The alarm ends by itself when the space is free. If it stays, run `etcdctl alarm "
           "disarm`.";
  }
  return remedy;
}

// Returns a sentence after a space.
std::string StepsText(const std::string& where, Remedy remedy, const v1::MemberOverview& member) {
  const v1::MemberSetup& told = member.setup();
  const Setup setup{.peer_urls = absl::StrJoin(told.peer_urls(), ","),
                    .is_auto = told.is_auto(),
                    .lists_others = told.lists_others(),
                    .is_service = told.is_service(),
                    .listed_id = member.id()};
  return absl::StrCat(" ", where, ", ", Advice(remedy, setup), ".");
}

// Only the steps for such a member need none of its paths.
bool JoinsByItself(const v1::MemberOverview& member) {
  return member.setup().is_service() && member.setup().is_auto() && member.setup().lists_others();
}

// The operator chooses among the survivors, whose setups may differ.
std::string FailoverSteps(const v1::OverviewResponse& overview) {
  std::map<bool, std::vector<const v1::MemberOverview*>> by_is_service;
  bool have_all_told = true;
  for (const v1::MemberOverview& member : overview.members()) {
    if (!member.is_reachable()) continue;
    have_all_told &= member.has_setup();
    if (member.has_setup()) by_is_service[member.setup().is_service()].push_back(&member);
  }
  const auto add_name = [&overview](std::string* out, const v1::MemberOverview* member) {
    *out += NameIn(overview, member->id());
  };
  std::string text;
  for (const auto& [is_service, members] : by_is_service) {
    const std::string where =
        have_all_told && by_is_service.size() == 1
            ? "On that member's machine"
            : "If you choose " + absl::StrJoin(members, " or ", add_name) + ", on its machine";
    text += StepsText(AsDetail(where), Remedy::kFailOver, *members.front());
  }
  return text;
}

// Either cluster may be the wrong one, so the steps must fit all members that answer.
std::string JoinSteps(const v1::OverviewResponse& overview,
                      absl::Span<const v1::OverviewResponse> other_clusters) {
  const auto all_join = [](const v1::OverviewResponse& cluster) {
    return std::ranges::any_of(cluster.members(), JoinsByItself) &&
           std::ranges::all_of(cluster.members(), [](const v1::MemberOverview& member) {
             return JoinsByItself(member) || (!member.is_reachable() && !member.has_setup());
           });
  };
  if (!all_join(overview) || !std::ranges::all_of(other_clusters, all_join)) return "";
  return StepsText("On the machine of each member that you replace", Remedy::kJoinAgain,
                   *std::ranges::find_if(overview.members(), JoinsByItself));
}

std::string StepsFor(const v1::Condition& condition, const v1::OverviewResponse& overview,
                     absl::Span<const v1::OverviewResponse> other_clusters) {
  using enum base::ConditionKind;
  const auto is = [&condition](base::ConditionKind kind) { return IsKind(condition, kind); };
  // A member that has a leader may only fail to dial the others, while the cluster takes writes.
  if (is(kNoQuorum)) return overview.leader() == 0 ? FailoverSteps(overview) : "";
  if (is(kTwoClusters)) return JoinSteps(overview, other_clusters);
  const auto member =
      std::ranges::find(overview.members(), condition.member_id(), &v1::MemberOverview::id);
  if (member == overview.members().end()) return "";
  if (is(kAddressChanged) && !member->setup().peer_urls().empty() &&
      !HasCondition(overview, kNoQuorum)) {
    return StepsText("To list the new one", Remedy::kUpdateAddress, *member);
  }
  if (!JoinsByItself(*member)) return "";
  if (is(kMemberUnreachable)) {
    return StepsText("With or without its data, on its machine", Remedy::kStartMember, *member);
  }
  return is(kStandbyCorrupt) ? StepsText("On its machine", Remedy::kJoinAgain, *member) : "";
}

}  // namespace

void CompleteRemedies(v1::OverviewResponse* overview) {
  // One member's figures serve for all, so that a shared fault has one remedy.
  v1::KeyHistory newest;
  const auto& members = overview->members();
  for (const v1::MemberOverview& member : members) {
    const v1::KeyHistory& own = member.vitals().key_history();
    if (own.revision() > newest.revision() || own.compact_revision() > newest.compact_revision())
      newest = own;
  }
  for (v1::Condition& each : *overview->mutable_conditions()) {
    const auto member = std::ranges::find(members, each.member_id(), &v1::MemberOverview::id);
    if (member != members.end()) each.set_remedy(CompletedRemedy(*overview, *member, each, newest));
  }
}

v1::MemberSetup SetupToTell(const Config& config) {
  const Setup setup = SetupOf(config);
  v1::MemberSetup told;
  told.set_is_service(setup.is_service);
  told.set_is_auto(setup.is_auto);
  told.set_lists_others(setup.lists_others);
  // After the first start, the flag may be left out.
  const std::vector<std::string> urls = UrlTexts(config.initial_advertise_peer_urls);
  if (urls != UrlTexts(Config().initial_advertise_peer_urls)) {
    told.mutable_peer_urls()->Add(urls.begin(), urls.end());
  }
  return told;
}

void AddSteps(absl::Span<const v1::OverviewResponse> other_clusters,
              v1::OverviewResponse* overview) {
  for (v1::Condition& each : *overview->mutable_conditions()) {
    // Steps continue the general remedy, and would not fit one that has replaced it.
    if (KindOfRemedy(each) != RemedyKind::kGeneral) continue;
    *each.mutable_remedy() += StepsFor(each, *overview, other_clusters);
  }
}

std::string FirewallRemedy(const v1::OverviewResponse& overview, uint64_t member_id) {
  PeerAddress target;
  std::set<std::string> sources;
  for (const v1::MemberOverview& member : overview.members()) {
    const std::optional<PeerAddress> address = PeerAddressOf(member);
    if (!address.has_value()) return "";
    if (member.id() == member_id) {
      target = *address;
    } else {
      sources.insert(address->host);
    }
  }
  return absl::StrCat(" If a firewall on ", target.host, " is the cause, open TCP port ",
                      target.port, " to the other members. With iptables, run `",
                      absl::StrContains(target.host, ':') ? "ip6tables" : "iptables",
                      " -I INPUT -p tcp -s ", absl::StrJoin(sources, ","), " --dport ", target.port,
                      " -j ACCEPT` there, and add that rule to the firewall's configuration.");
}

}  // namespace etcdd::server
