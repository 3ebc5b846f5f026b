#include "cmd/etcddutl/init/next_steps.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/init/layout.h"
#include "server/base/file_system.h"
#include "server/base/text/shell_word.h"

namespace etcdd::utl::init {
namespace {

constexpr char kEachRestarts[] = "Each command restarts one member, so stop if one fails:\n";
constexpr char kWithoutPackage[] =
    "If a machine has the service etcdd already, leave out the package.\n";

// scp reads a leading dash as an option, and the text before a colon as a host.
std::string PathWord(const std::string& dir, const std::string& relative) {
  const bool is_ambiguous = dir[0] == '-' || (dir[0] != '/' && absl::StrContains(dir, ':'));
  return base::ShellWord((is_ambiguous ? "./" : "") + base::JoinPath(dir, relative));
}

std::string InstallCommands(const std::string& dir, const std::vector<Member>& members,
                            bool with_package) {
  const char* const package = with_package ? " etcdd_*.deb" : "";
  std::string text = "\n";
  for (const Member& member : members) {
    absl::StrAppend(&text, "  scp -r ", PathWord(dir, member.name), package, " ",
                    base::ShellWord("root@" + member.host.InUrl() + ":"), " && ssh root@",
                    member.host.text, " sh ", member.name, "/", kInstallScript, package, "\n");
  }
  return text + "\n";
}

std::string LoadCommand(const std::string& dir, const std::string& client) {
  return "\n  . " + PathWord(dir, base::JoinPath(client, kClientSettings)) + "\n";
}

std::string NoteOnVoters(const std::vector<Member>& members) {
  const auto voters = std::ranges::count(members, false, &Member::is_standby);
  if (voters < 3) return "Note: with fewer than three voters, the cluster stops if one fails.\n";
  if (voters % 2 == 1) return "";
  return absl::StrCat("Note: ", voters, " voters are no safer than ", voters - 1,
                      ". Use an odd number.\n");
}

}  // namespace

std::string StepsAfterCreate(const std::string& dir, const std::vector<Member>& members,
                             const std::string& backup_url) {
  std::string text = absl::StrCat(
      "Wrote ", dir, ". Keep it safe, and off the members: it gives access to all data.\n",
      backup_url.empty() ? "Note: without --backup-url, the cluster has no backup.\n"
                         : "You cannot restore the backup without the backup.key in it.\n",
      NoteOnVoters(members));
  if (backup_url.starts_with("file:")) {
    text += "First prepare the backup's directory on all machines, as docs/tls-cluster.md shows.\n";
  }
  return absl::StrCat(text, "\nCopy each member's folder to its machine, and install it:\n",
                      InstallCommands(dir, members, /*with_package=*/true), kWithoutPackage,
                      "The cluster forms when all members run. Then check it:\n",
                      LoadCommand(dir, kAdminFolder), "  etcddutl doctor\n");
}

std::string StepsAfterAdd(const std::string& dir, const Member& added,
                          const std::vector<Member>& others) {
  std::vector<Member> all = others;
  all.push_back(added);
  return absl::StrCat(
      "Wrote ", base::JoinPath(dir, added.name), ", and updated the other folders.\n",
      NoteOnVoters(all), "\nInstall the new member. It joins by itself:\n",
      InstallCommands(dir, {added}, /*with_package=*/true), kWithoutPackage,
      "When it has joined, give the others the new list.\n", kEachRestarts,
      InstallCommands(dir, others, /*with_package=*/false), "Then check the cluster:\n",
      LoadCommand(dir, kAdminFolder), "  etcddutl doctor\n");
}

std::string StepsAfterRemove(const std::string& dir, const std::string& name,
                             const std::string& aside, const std::vector<Member>& others) {
  return absl::StrCat(
      "Removed ", name, " from the settings in ", dir, ".\n",
      aside.empty() ? "" : "Its folder is now " + aside + ".\n", NoteOnVoters(others),
      "\nRemove it from the running cluster, and then stop its service:\n",
      LoadCommand(dir, kAdminFolder), "  etcdctl member remove $(etcdctl member list | awk -F', ' ",
      "'$3 == \"", name, "\" {print $1}')\n\n", "Give the others the new list.\n", kEachRestarts,
      InstallCommands(dir, others, /*with_package=*/false));
}

std::string StepsAfterClient(const std::string& dir, const std::string& name) {
  return absl::StrCat("Wrote ", base::JoinPath(dir, name), ". Copy it to the client's machine.\n",
                      "The client needs ", kCaCertificate, ", ", kClientCertificate, " and ",
                      kClientKey, ". For etcdctl, run:\n", LoadCommand(dir, name));
}

std::string StepsAfterRenew(const std::string& dir, const std::vector<Member>& members,
                            const std::vector<std::string>& clients, int days) {
  std::string text = absl::StrCat("Renewed the certificates for ", days,
                                  days == 1 ? " day" : " days", ". The keys have not changed.\n");
  if (!members.empty()) {
    absl::StrAppend(&text, "\nInstall the members' certificates. That needs no restart:\n",
                    InstallCommands(dir, members, /*with_package=*/false));
  }
  if (!clients.empty()) {
    absl::StrAppend(&text, "Give each of these clients the new ", kClientCertificate,
                    " from its folder: ", absl::StrJoin(clients, ", "), "\n");
  }
  return text;
}

}  // namespace etcdd::utl::init
