#include "cmd/etcddutl/restore_options.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_replace.h"
#include "cmd/etcddutl/terminal.h"
#include "server/base/status_macros.h"
#include "server/config/config.h"
#include "server/membership/listed_members.h"
#include "server/start/join.h"

namespace etcdd::utl {
namespace {

using MemberList = std::vector<membership::Member>;

// Quoted for a shell, if the names need that.
std::string InitialClusterFlag(const MemberList& members) {
  const std::string list = membership::ListText(members);
  const bool is_plain = std::ranges::all_of(
      list, [](char c) { return absl::ascii_isalnum(c) || absl::StrContains("=,:/._-[]", c); });
  if (is_plain) return "--initial-cluster " + list;
  return absl::StrCat("--initial-cluster '", absl::StrReplaceAll(list, {{"'", R"('"'"')"}}), "'");
}

// Whether another machine with the same list would use the backup's members instead.
bool IsOutdatedForOthers(membership::ListedMembers listed, const membership::Cluster& backup,
                         bool is_newest) {
  for (membership::Member& other : listed.others) {
    std::swap(listed.self, other);
    if (CompareList(listed, backup, is_newest) == membership::ListMatch::kOutdated) return true;
  }
  return false;
}

// `list_check`: whether the settings could start a new cluster as they are.
absl::StatusOr<MemberList> MembersBySettings(const membership::ListedMembers& listed,
                                             const absl::Status& list_check,
                                             const membership::Cluster& backup, bool is_newest,
                                             std::vector<std::string>* warnings) {
  const membership::ListMatch match = CompareList(listed, backup, is_newest);
  MemberList recorded = NamedMembers(backup);
  if (match == membership::ListMatch::kOutdated) {
    warnings->push_back(absl::StrCat(
        "the initial cluster in the settings is out of date, so the restore has used the backup's "
        "members. To use the settings' list instead, restore all members with ",
        InitialClusterFlag(listed.All())));
    return recorded;
  }
  if (IsOutdatedForOthers(listed, backup, is_newest)) {
    return absl::FailedPreconditionError(absl::StrCat(
        "the backup has no member at this member's peer URLs, so this restore could start a second "
        "cluster. Restore the backup's members (",
        ForTerminal(membership::ListText(recorded)),
        "), and add this one afterwards. Or restore all members with ",
        ForTerminal(InitialClusterFlag(listed.All()))));
  }
  if (match == membership::ListMatch::kOther || listed.All().size() != recorded.size()) {
    ETCDD_RETURN_IF_ERROR(list_check);
  }
  if (listed.others.empty()) {
    warnings->emplace_back(
        "the settings list no other member, so this one becomes a cluster of one. For a larger "
        "cluster, give --initial-cluster");
  }
  if (match == membership::ListMatch::kOther && !recorded.empty() &&
      (recorded.size() > 1 || !listed.others.empty())) {
    warnings->push_back(absl::StrCat(
        "the backup has other members than the settings, whose list the restore has used. Each "
        "member that the backup lacks becomes a voter, even a standby. If "
        "that list is out of date, restore all members with ",
        InitialClusterFlag(recorded)));
  }
  return listed.All();
}

auto MemberChoice(const RestoreFlags& flags, const backup::RestoreOptions& options,
                  const absl::Status& list_check, ChosenMembers* chosen) {
  const membership::ListedMembers listed{
      {0, options.name, options.peer_urls, {}}, options.others, options.cluster_token};
  return [listed, list_check, chosen, by_settings = flags.is_list_from_settings,
          has_settings = flags.is_for_service](const membership::Cluster& backup,
                                               bool is_newest) -> absl::StatusOr<MemberList> {
    MemberList members = listed.All();
    if (by_settings) {
      ETCDD_ASSIGN_OR_RETURN(
          members, MembersBySettings(listed, list_check, backup, is_newest, &chosen->warnings));
    }
    // The settings of the other machines may lead to other members.
    if (has_settings && (members.size() > 1 || !listed.others.empty())) {
      chosen->flag = InitialClusterFlag(members);
    }
    members = WithRolesOf(backup, members);
    chosen->list = membership::ListText(members);
    for (const membership::Member& member : members) {
      if (!member.is_learner) continue;
      chosen->warnings.push_back(member.name +
                                 " is a standby or another learner in the backup, and stays one");
    }
    return members;
  };
}

}  // namespace

absl::StatusOr<backup::RestoreOptions> OptionsOf(const RestoreFlags& flags, ChosenMembers* chosen) {
  server::Config config;
  config.name = flags.name;
  ETCDD_ASSIGN_OR_RETURN(config.initial_advertise_peer_urls, server::ParseUrlList(flags.peer_urls));
  ETCDD_ASSIGN_OR_RETURN(config.initial_cluster,
                         server::ParseInitialCluster(flags.initial_cluster));
  absl::Status list_check = server::CheckInitialCluster(config);
  if (!list_check.ok() && flags.is_for_service) {
    list_check = absl::Status(
        list_check.code(),
        absl::StrCat(list_check.message(), ". Restore all members with one --initial-cluster that ",
                     "has the current peer URLs of each"));
  }
  // The backup may correct a list from the settings.
  if (!flags.is_list_from_settings) ETCDD_RETURN_IF_ERROR(list_check);

  backup::RestoreOptions options;
  options.backup_path = flags.path;
  options.skip_hash_check = flags.skip_hash_check;
  options.name = flags.name;
  options.peer_urls = server::UrlTexts(config.initial_advertise_peer_urls);
  options.others = server::OtherMembers(config);
  options.cluster_token = flags.initial_cluster_token;
  options.bump_revisions = flags.bump_revision;
  if (chosen != nullptr) options.choose_members = MemberChoice(flags, options, list_check, chosen);
  return options;
}

}  // namespace etcdd::utl
