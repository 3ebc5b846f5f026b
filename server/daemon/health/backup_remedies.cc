#include "server/daemon/health/backup_remedies.h"

#include <unistd.h>

#include <climits>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/text/shell_word.h"
#include "server/health/advice.h"

namespace etcdd::server {
namespace {

std::string FromAnyDirectory(const std::string& path) {
  char current[PATH_MAX];
  if (path.starts_with('/') || getcwd(current, sizeof current) == nullptr) return path;
  return absl::StrCat(current, "/", path);
}

// Each of the `flags` follows a space.
std::string BackupCommand(const BackupConfig& config, const char* verb,
                          const std::string& flags = "") {
  std::string text = absl::StrCat("`etcddutl backup ", verb, " ", base::ShellWord(config.url));
  if (!config.key_file.empty()) {
    absl::StrAppend(&text, " --key-file ", base::ShellWord(FromAnyDirectory(config.key_file)));
  }
  return absl::StrCat(text, flags, "`");
}

std::string AcceptLossCommand(const BackupConfig& config, const archive::DryRun& found) {
  return BackupCommand(config, "accept-loss", " --keep-timeline " + found.timeline);
}

// doctor adds its own --endpoints and certificates to lost-writes.
std::string LostWritesRemedy(const BackupConfig& config, const archive::DryRun& found,
                             const std::vector<std::string>& timelines) {
  std::string forced;
  std::string restored;
  for (const std::string& timeline : timelines) {
    const std::string list = BackupCommand(config, "lost-writes", " --timeline " + timeline);
    if (found.restored_from.contains(timeline)) {
      absl::StrAppend(&restored, "A restore has left out the last writes of timeline ", timeline,
                      ". List them with ", list, ". ");
    } else {
      absl::StrAppend(&forced, "List the writes that this cluster lacks with ", list, ". ");
    }
  }
  if (!restored.empty()) {
    return absl::StrCat(
        forced, restored,
        "They include any mistake that the restore has undone, so fetch only prefixes that you "
        "have checked (docs/lost-writes.md). If the restore chose the wrong moment, stop all "
        "members, and restore again with that --timeline. If the data is right, end this warning "
        "on a member's machine with ",
        AcceptLossCommand(config, found), ".");
  }
  return absl::StrCat(
      forced,
      "If an old member's disk is left, it may hold later writes: fetch those first "
      "(docs/lost-writes.md). Read the list, because it includes deletions. If you went back to "
      "undo a mistake, fetch only a --prefix that it did not touch. Add --put-back to fetch them. "
      "Then give up the rest on a member's machine with ",
      AcceptLossCommand(config, found), ".");
}

std::string RivalRemedy(const BackupConfig& config, const archive::DryRun& found) {
  using enum archive::Rival::Kind;
  const archive::Rival& rival = *found.rival;
  if (rival.kind == kParent) {
    return "If this cluster replaces the other one, keep that one stopped. " +
           (found.repeats_revisions
                ? absl::StrCat("It uses that one's revisions again, so ", kRestartClients, ". ")
                : "") +
           LostWritesRemedy(config, found, {rival.timeline});
  }
  const std::string named = " --timeline " + rival.timeline;
  if (rival.kind == kSuccessor) {
    // Both have gone on, so only the operator knows which one counts.
    return absl::StrCat(
        "A failover has left this cluster. If clients use the failed-over member, stop this "
        "cluster's members, and keep their data directories (docs/sites.md). If it was a "
        "rehearsal or was given up, keep this cluster running: replace that member, ",
        kRestartClients, " if they have used it, and delete its timeline with ",
        BackupCommand(config, "delete-timeline", named), ".");
  }
  std::string text;
  if (rival.has_base) {
    text = absl::StrCat(
        "Save the other timeline's data with ",
        BackupCommand(config, "restore", absl::StrCat(named, " --to-file ", rival.timeline, ".db")),
        ". ");
  }
  if (rival.is_live) {
    return text +
           "Its cluster may still run. Stop one of the two clusters, or give it another "
           "--backup-url. Ask doctor again two minutes later.";
  }
  if (rival.kind == kEarlier && rival.has_base) {
    return absl::StrCat(text,
                        "If this cluster has lost its data and started empty, that is its real "
                        "backup: stop all members, and restore them with",
                        named,
                        " (docs/backup.md, \"A cluster has started empty\"). Otherwise give this "
                        "cluster a new --backup-url.");
  }
  return absl::StrCat(text,
                      "If a test system or a failed attempt wrote that timeline, delete it with ",
                      BackupCommand(config, "delete-timeline", named),
                      ". That command asks first, and refuses a timeline that you may still need.");
}

}  // namespace

std::string BackupRemedy(base::ConditionKind kind, const archive::DryRun& found,
                         const BackupConfig& config) {
  using enum base::ConditionKind;
  const std::string verify = BackupCommand(config, "verify");
  switch (kind) {
    case kBackupNotRestorable:
      return found.rival.has_value() ? RivalRemedy(config, found) : "";
    case kBackupLeftBehind:
      return LostWritesRemedy(config, found, found.left_timelines);
    case kBackupHasGap:
      return absl::StrCat(
          "Put files back from a copy. If there is none, delete the corrupt ones, and give those "
          "times up with ",
          AcceptLossCommand(config, found), ".");
    case kBackupDamaged:
      return absl::StrCat(
          "Take a backup with `etcdctl snapshot save backup.db`. Then fix the cause that the "
          "detail names. ",
          verify, " lists all damaged files; put them back from a copy.");
    case kBackupNotTested:
      if (!found.proof.has_value())
        return absl::StrCat("Wait for the first restore test, or make one with ", verify, ".");
      return absl::StrCat("Raise the memory limit, and restart the member. Until then, run ",
                          verify, " on another machine.");
    default:
      return "";
  }
}

}  // namespace etcdd::server
