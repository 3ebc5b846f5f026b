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

constexpr char kEachRestarts[] = "This restarts one member at a time, and stops if one fails:\n";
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
                    member.host.text, " sh ", member.name, "/", kInstallScript, package,
                    &member == &members.back() ? "\n" : " &&\n");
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

std::string InstallAgain(const std::string& dir, const std::vector<Member>& members) {
  if (members.empty()) return "";
  return "\nInstall the members' folders. A member restarts only if its settings have changed:\n" +
         InstallCommands(dir, members, /*with_package=*/false) +
         "If a machine is down, leave it out, and install its folder as soon as it is back.\n";
}

std::string HandOut(const Recipients& to, const std::string& files) {
  std::string text;
  if (!to.revoked.empty()) {
    text = absl::StrCat("Left out these revoked clients: ", absl::StrJoin(to.revoked, ", "), "\n");
  }
  for (const std::string& name : to.doubtful) {
    absl::StrAppend(&text, "Warning: an earlier certificate of ", name,
                    " is revoked. Unless it has got a new key since, run `etcddutl init revoke ",
                    name, "`.\n");
  }
  if (to.clients.empty()) return text;
  return absl::StrCat(text, "Give each of these clients the new ", files,
                      " from its folder: ", absl::StrJoin(to.clients, ", "), "\n");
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
      "When it has joined, or if the cluster has not formed yet, give the others the new list.\n",
      kEachRestarts, InstallCommands(dir, others, /*with_package=*/false),
      "Then check the cluster:\n", LoadCommand(dir, kAdminFolder), "  etcddutl doctor\n");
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

std::string StepsAfterRevoke(const std::string& dir, const std::string& name, size_t certificates,
                             const std::vector<Member>& members) {
  return absl::StrCat(
      "Revoked ", certificates, certificates == 1 ? " certificate" : " certificates", " of ", name,
      ". It keeps its access until every member has the new list.\n", InstallAgain(dir, members),
      "To give it a new key, run `etcddutl init client ", name, "`.\n");
}

std::string UnknownCertificates(const std::string& name) {
  return absl::StrCat(
      "Earlier certificates of ", name,
      " may be unknown, and those stay valid. The directory has no record of what "
      "release 1.2.0 or another tool issued, or of the time before a rebuild. To "
      "lock them out, rotate the CA with `etcddutl init rotate` (docs/security.md)");
}

std::string StepsAfterRenew(const std::string& dir, const Recipients& to, int days) {
  return absl::StrCat("Renewed the certificates for ", days, days == 1 ? " day" : " days",
                      ". The keys have not changed.\n", InstallAgain(dir, to.members),
                      HandOut(to, kClientCertificate));
}

std::string StepsAfterTrust(const std::string& dir, const Recipients& to) {
  return absl::StrCat("The folders trust the old CA and a new one.\n",
                      InstallAgain(dir, to.members), HandOut(to, kCaCertificate),
                      "When all members and clients use it, run `etcddutl init rotate issue`.\n");
}

std::string StepsAfterIssue(const std::string& dir, const Recipients& to) {
  return absl::StrCat(
      "The folders have new keys, and certificates of the new CA.\n", InstallAgain(dir, to.members),
      HandOut(to, absl::StrCat(kClientCertificate, " and ", kClientKey)),
      "Any other client needs a folder from `etcddutl init client`.\n",
      "When all members and clients use them, run `etcddutl init rotate finish`.\n");
}

std::string StepsAfterFinish(const std::string& dir, const Recipients& to) {
  return absl::StrCat(
      "The folders no longer trust the old CA. Installing them locks out all its "
      "certificates.\n",
      InstallAgain(dir, to.members), HandOut(to, kCaCertificate));
}

std::string StepsAfterRebuild(const std::string& dir, const Recipients& to) {
  return absl::StrCat(
      "Rebuilt ", dir, " with a new CA. The members also trust the old one, so the ",
      "clients keep their access.\n", InstallAgain(dir, to.members), HandOut(to, kCaCertificate),
      "Give every client that has no folder a new one from `etcddutl init client`.\n",
      "When all clients use their new files, run `etcddutl init rotate issue`.\n");
}

}  // namespace etcdd::utl::init
