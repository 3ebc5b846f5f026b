#include "cmd/etcddutl/init/next_steps.h"

#include <unistd.h>

#include <algorithm>
#include <set>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/init/layout.h"
#include "server/base/file_system.h"
#include "server/base/text/shell_word.h"

namespace etcdd::utl::init {
namespace {

constexpr char kWithPackage[] = " --package etcdd_*.deb";

// A command would read a leading dash as an option.
std::string PathWord(const std::string& path) {
  return base::ShellWord(path[0] == '-' ? "./" + path : path);
}

// It must work where this command has run, and `apply` can ask only on a terminal.
std::string ApplyCommand(const std::string& dir, const char* package = "") {
  return absl::StrCat("\nTo change the machines, run:\n\n  etcddutl cluster apply",
                      dir == kDefaultDirectory ? "" : " --dir " + PathWord(dir), package,
                      isatty(STDIN_FILENO) != 0 ? "" : " --yes", "\n\n");
}

const char* NoteOnBackup(const std::string& backup_url) {
  return backup_url.empty() ? "Note: without --backup-url, the cluster has no backup.\n"
                            : "You cannot restore the backup without the backup.key in it.\n";
}

std::string NoteOnVoters(const std::vector<Member>& members) {
  const auto voters = std::ranges::count(members, false, &Member::is_standby);
  if (voters < 3) return "Note: with fewer than three voters, the cluster stops if one fails.\n";
  if (voters % 2 == 1) return "";
  return absl::StrCat("Note: ", voters, " voters are no safer than ", voters - 1,
                      ". Use an odd number.\n");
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
  return absl::StrCat(
      "Wrote ", dir, ". Keep it safe, and off the members: it gives access to all data.\n",
      NoteOnBackup(backup_url), NoteOnVoters(members), ApplyCommand(dir, kWithPackage));
}

std::string StepsAfterAdopt(const std::string& dir, bool has_password,
                            const server::BackupConfig& backup, bool needs_downtime) {
  return absl::StrCat(
      "Wrote ", dir,
      ", and changed nothing on the machines. Keep it safe, and off the members: it gives access "
      "to all data",
      has_password ? ", and has the password" : "", ".\n",
      !backup.url.empty() && backup.key_file.empty() ? "" : NoteOnBackup(backup.url),
      ApplyCommand(dir,
                   absl::StrCat(kWithPackage, needs_downtime ? " --allow-downtime" : "").c_str()));
}

std::string StepsAfterAdd(const std::string& dir, const std::string& name,
                          const std::vector<Member>& members, bool is_rotating,
                          const std::vector<std::string>& own_files) {
  const std::set<std::string> paths(own_files.begin(), own_files.end());
  const std::string request = absl::StrCat(
      "Issue its certificates with your own CA, and put these files on its machine first: ",
      absl::StrJoin(paths, ", "), "\n");
  const std::string warning = absl::StrCat(
      "Warning: ", name, " has a certificate of the new CA. To connect to it, a client ",
      "needs the new ", kCaCertificate, " from its own folder.\n");
  return absl::StrCat("Wrote ", base::JoinPath(dir, name), ", and updated the other folders.\n",
                      is_rotating ? warning : "", paths.empty() ? "" : request,
                      NoteOnVoters(members), ApplyCommand(dir, kWithPackage));
}

std::string StepsAfterRemove(const std::string& dir, const std::string& name,
                             const std::string& aside, const std::vector<Member>& others) {
  return absl::StrCat("Removed ", name, " from the settings in ", dir, ".\n",
                      aside.empty() ? "" : "Its folder is now " + aside + ".\n",
                      NoteOnVoters(others), ApplyCommand(dir));
}

std::string StepsAfterClient(const std::string& dir, const std::string& name) {
  const std::string folder = base::JoinPath(dir, name);
  return absl::StrCat("Wrote ", folder, ". Copy it to the client's machine.\n", "The client needs ",
                      kCaCertificate, ", ", kClientCertificate, " and ", kClientKey,
                      ". For etcdctl, run:\n\n  . ",
                      PathWord(base::JoinPath(folder, kClientSettings)), "\n");
}

std::string StepsAfterRevoke(const std::string& dir, const std::string& name, size_t certificates) {
  return absl::StrCat(
      "Revoked ", certificates, certificates == 1 ? " certificate" : " certificates", " of ", name,
      ". It keeps its access until every member has the new list.\n",
      name == kAdminFolder ? "The next command needs a new key, so first run"
                           : "To give it a new key, run",
      " `etcddutl init client ", name, "`.\n",
      "If another copy of the directory has renewed it, also run `apply` with that copy.\n",
      ApplyCommand(dir));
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
                      ". The keys have not changed.\n", ApplyCommand(dir),
                      HandOut(to, kClientCertificate));
}

std::string StepsAfterTrust(const std::string& dir, const Recipients& to) {
  return absl::StrCat("The folders trust the old CA and a new one.\n", ApplyCommand(dir),
                      HandOut(to, kCaCertificate),
                      "When all members and clients use it, run `etcddutl init rotate issue`.\n");
}

std::string StepsAfterIssue(const std::string& dir, const Recipients& to) {
  return absl::StrCat(
      "The folders have new keys, and certificates of the new CA.\n", ApplyCommand(dir),
      HandOut(to, absl::StrCat(kClientCertificate, " and ", kClientKey)),
      "Any other client needs a folder from `etcddutl init client`.\n",
      "When all members and clients use them, run `etcddutl init rotate finish`.\n");
}

std::string StepsAfterFinish(const std::string& dir, const Recipients& to) {
  return absl::StrCat(
      "The folders no longer trust the old CA. Installing them locks out all its "
      "certificates.\n",
      ApplyCommand(dir), HandOut(to, kCaCertificate));
}

std::string StepsAfterRebuild(const std::string& dir, const Recipients& to) {
  return absl::StrCat(
      "Rebuilt ", dir, " with a new CA. The members also trust the old one, so the ",
      "clients keep their access.\n", ApplyCommand(dir), HandOut(to, kCaCertificate),
      "Give every client that has no folder a new one from `etcddutl init client`.\n",
      "When all clients use their new files, run `etcddutl init rotate issue`.\n");
}

}  // namespace etcdd::utl::init
