#include "server/membership/listed_members.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"

namespace etcdd::membership {
namespace {

// 0: no member has exactly these URLs.
uint64_t IdWithUrls(const std::vector<Member>& members, const std::vector<std::string>& urls) {
  const auto found = std::ranges::find_if(members, [&urls](const Member& member) {
    return std::ranges::is_permutation(member.peer_urls, urls);
  });
  return found == members.end() ? 0 : found->id;
}

// Whether the cluster shows that it once had a member at these URLs.
bool HadUrls(const Cluster& cluster, std::vector<std::string> urls, const std::string& token) {
  // Without `auto`, a founder's id follows from its first URLs.
  const uint64_t founder = MakeMemberId(urls, token);
  if (cluster.IsRemoved(founder) || cluster.member(founder) != nullptr) return true;
  if (cluster.KeepsOut(urls)) return true;
  for (std::string& url : urls) absl::StrReplaceAll({{"http://", "https://"}}, &url);
  return IdWithUrls(cluster.members(), urls) != 0;  // it has moved to TLS
}

// --initial-cluster would merge members of one name.
bool HasDistinctNames(const std::vector<Member>& members) {
  std::set<std::string> names;
  for (const Member& member : members) names.insert(member.name);
  return names.size() == members.size();
}

}  // namespace

std::vector<Member> ListedMembers::All() const {
  std::vector<Member> all = others;
  all.push_back(self);
  return all;
}

ListMatch CompareList(const ListedMembers& listed, const Cluster& cluster, bool is_newest) {
  std::vector<uint64_t> ids;
  bool has_former_urls = false;
  for (const Member& entry : listed.All()) {
    if (const uint64_t id = IdWithUrls(cluster.members(), entry.peer_urls); id != 0) {
      ids.push_back(id);
    } else if (HadUrls(cluster, entry.peer_urls, listed.cluster_token)) {
      has_former_urls = true;
    } else {
      return ListMatch::kOther;
    }
  }
  const std::vector<Member> named = NamedMembers(cluster);
  std::vector<Member> unlisted = named;
  std::erase_if(unlisted, [&](const Member& one) { return std::ranges::count(ids, one.id) > 0; });
  if (!has_former_urls && unlisted.empty()) return ListMatch::kCurrent;
  if (IdWithUrls(named, listed.self.peer_urls) == 0 || !HasDistinctNames(named)) {
    return ListMatch::kOther;
  }
  const bool lists_founders = MakeClusterId(ids) == cluster.cluster_id();
  // Unlisted voters may have been removed after this state. A list of one asks for a cluster of
  // one.
  const bool has_grown =
      std::ranges::all_of(unlisted, &Member::is_learner) || (is_newest && !listed.others.empty());
  return has_former_urls || lists_founders || has_grown ? ListMatch::kOutdated : ListMatch::kOther;
}

std::vector<Member> NamedMembers(const Cluster& cluster) {
  std::vector<Member> members = cluster.members();
  std::erase_if(members, [](const Member& member) { return member.name.empty(); });
  return members;
}

std::vector<Member> WithRolesOf(const Cluster& cluster, std::vector<Member> members) {
  const std::vector<Member> known = NamedMembers(cluster);
  bool has_voter = false;
  for (Member& member : members) {
    auto found = std::ranges::find(known, member.name, &Member::name);
    if (found == known.end()) {
      found = std::ranges::find(known, IdWithUrls(known, member.peer_urls), &Member::id);
    }
    member.is_learner = found != known.end() && found->is_learner;
    has_voter |= found != known.end() && !found->is_learner;
  }
  for (Member& member : members) member.is_learner &= has_voter;
  return members;
}

std::string ListText(std::vector<Member> members) {
  std::ranges::sort(members, {}, &Member::name);
  std::string text;
  for (const Member& member : members) {
    for (const std::string& url : member.peer_urls) {
      absl::StrAppend(&text, text.empty() ? "" : ",", member.name, "=", url);
    }
  }
  return text;
}

}  // namespace etcdd::membership
