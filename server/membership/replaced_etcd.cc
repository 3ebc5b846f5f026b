#include "server/membership/replaced_etcd.h"

#include <algorithm>
#include <array>
#include <cstdint>

#include "absl/strings/str_cat.h"
#include "server/base/coding.h"

namespace etcdd::membership {
namespace {

constexpr uint32_t kFindingField = 1002;
constexpr uint32_t kCopyField = 1003;

// By ReplacedEtcd::Source.
constexpr std::array<const char*, 3> kSourceNames = {"assumed", "stated", "seen"};

// Patroni lists the members before it logs in, and Patroni 3.0 renews its lease with an expired
// token. Scripts ask for the status. The other open requests of etcd change the cluster, or show
// the IDs of leases, with which a stranger could keep them alive.
constexpr std::array<std::string_view, 3> kNeededMethods = {"MemberList", "LeaseKeepAlive",
                                                            "Status"};
constexpr absl::Span<const std::string_view> kAllButStatus(kNeededMethods.data(), 2);

}  // namespace

std::string RecordText(const ReplacedEtcd& replaced) {
  return absl::StrCat(ReleaseText(replaced.release), " ",
                      kSourceNames.at(static_cast<size_t>(replaced.source)));
}

std::optional<ReplacedEtcd> ParseRecord(std::string_view text) {
  const size_t space = text.find(' ');
  if (space == std::string_view::npos) return std::nullopt;
  const std::optional<Release> release = ParseExactRelease(text.substr(0, space));
  const auto* const name = std::ranges::find(kSourceNames, text.substr(space + 1));
  if (!release.has_value() || name == kSourceNames.end()) return std::nullopt;
  return ReplacedEtcd{*release, static_cast<ReplacedEtcd::Source>(name - kSourceNames.begin())};
}

bool Overrules(const ReplacedEtcdClaim& claim, const Cluster& cluster) {
  const std::optional<ReplacedEtcd> record = ParseRecord(cluster.replaced_etcd());
  if (!record.has_value() || claim.replaced.source > record->source) return true;
  if (claim.replaced.source < record->source) return false;
  // In any order of the claims, so that a member that has skipped one still agrees.
  if (record->source == ReplacedEtcd::Source::kAssumed) {
    return claim.replaced.release < record->release;
  }
  return !claim.is_copy && claim.replaced != *record;
}

std::optional<ReplacedEtcdClaim> ClaimOf(const Cluster& cluster,
                                         std::optional<ReplacedEtcd> found) {
  const std::optional<ReplacedEtcd> record = ParseRecord(cluster.replaced_etcd());
  if (found.has_value() && (found == record || Overrules({*found}, cluster))) {
    return ReplacedEtcdClaim{*found};
  }
  if (!record.has_value()) return std::nullopt;
  return ReplacedEtcdClaim{*record, /*is_copy=*/true};
}

std::optional<ReplacedEtcd> KnownReplacedEtcd(const Cluster& cluster,
                                              std::optional<ReplacedEtcd> found) {
  if (found.has_value() && Overrules({*found, /*is_copy=*/true}, cluster)) return found;
  return ParseRecord(cluster.replaced_etcd());
}

absl::Span<const std::string_view> MethodsWithoutLogin(const Release& replaced) {
  if (!IsLenient(replaced)) return {};
  return replaced.level == kEtcd36 ? kAllButStatus : absl::MakeConstSpan(kNeededMethods);
}

absl::Span<const std::string_view> MethodsOfEtcd34Clients() { return kAllButStatus; }

std::string MethodList(absl::Span<const std::string_view> methods) {
  std::string list;
  for (const std::string_view& method : methods) {
    if (!list.empty()) list += &method == &methods.back() ? " and " : ", ";
    list += method;
  }
  return list;
}

std::string ReplacedEtcdField(const ReplacedEtcdClaim& claim) {
  std::string field;
  base::AppendBytesField(claim.is_copy ? kCopyField : kFindingField, RecordText(claim.replaced),
                         &field);
  return field;
}

std::optional<ReplacedEtcdClaim> ReplacedEtcdIn(std::string_view request) {
  // The request has only numbers and strings.
  while (const std::optional<uint64_t> tag = base::TakeVarint(&request)) {
    const uint64_t value = base::TakeVarint(&request).value_or(0);
    if (*tag % 8 == 0) continue;
    if (*tag % 8 != 2 || value > request.size()) break;
    const bool is_copy = *tag == base::BytesTag(kCopyField);
    if (is_copy || *tag == base::BytesTag(kFindingField)) {
      const std::optional<ReplacedEtcd> replaced = ParseRecord(request.substr(0, value));
      if (replaced.has_value()) return ReplacedEtcdClaim{*replaced, is_copy};
    }
    request.remove_prefix(value);
  }
  return std::nullopt;
}

}  // namespace etcdd::membership
