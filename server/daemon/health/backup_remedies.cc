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

std::string KeyFile(const BackupConfig& config) {
  return config.key_file.empty() ? "" : FromAnyDirectory(config.key_file);
}

std::string Steps(Remedy remedy, const BackupConfig& config, const std::string& timeline) {
  return Advice(
      remedy, {.backup_url = config.url, .backup_key_file = KeyFile(config), .timeline = timeline});
}

std::string VerifyCommand(const BackupConfig& config) {
  const std::string key = KeyFile(config);
  return absl::StrCat("`etcddutl backup verify ", base::ShellWord(config.url),
                      key.empty() ? "" : " --key-file " + base::ShellWord(key), "`");
}

// doctor adds its own --endpoints and certificates to lost-writes.
std::string LostWritesRemedy(const BackupConfig& config, const archive::DryRun& found,
                             const std::vector<std::string>& timelines) {
  std::string forced;
  std::string restored;
  for (const std::string& timeline : timelines) {
    const std::string list = Steps(Remedy::kListLostWrites, config, timeline);
    if (found.restored_from.contains(timeline)) {
      absl::StrAppend(&restored, "A restore has left out the last writes of timeline ", timeline,
                      ". To list them, ", list, ". ");
    } else {
      absl::StrAppend(&forced, "To list the writes that this cluster lacks, ", list, ". ");
    }
  }
  const std::string accept = Steps(Remedy::kAcceptLoss, config, found.timeline);
  if (!restored.empty()) {
    return absl::StrCat(
        forced, restored,
        "They include any mistake that the restore has undone, so fetch only prefixes that you "
        "have checked (",
        kPageOnLostWrites, "). If the restore chose the wrong moment, see ", kPageOnRestoringAgain,
        ". If the data is right, end this warning on a member's machine: ", accept, ".");
  }
  return absl::StrCat(
      forced,
      "Read the list, because it includes deletions. If an old member's disk is left, or if you "
      "went back to undo a mistake, first see ",
      kPageOnLostWrites, ". To fetch the writes, ", Advice(Remedy::kPutBack, {}),
      ". Then give up the rest on a member's machine: ", accept, ".");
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
  if (rival.kind == kOriginal) {
    return absl::StrCat("If this cluster replaces the other one, keep that one stopped, and ",
                        Steps(Remedy::kAcceptLoss, config, found.timeline),
                        " on a member's machine. If it is a clone, see ", kPageOnTimelines, ".");
  }
  if (rival.kind == kSuccessor) {
    // Both have gone on, so only the operator knows which one counts.
    return absl::StrCat(
        "A failover has left this cluster. If clients use the failed-over member, see ",
        kPageOnFailingBack,
        ". If it was a rehearsal or was given up, keep this cluster running, and see ",
        kPageOnRehearsals, ". If they have used that member, ", kRestartClients, ".");
  }
  const auto steps = [&](Remedy remedy) { return Steps(remedy, config, rival.timeline); };
  const std::string save =
      rival.has_base ? "To save the other timeline's data, " + steps(Remedy::kSaveTimeline) + ". "
                     : "";
  if (rival.is_live) {
    return absl::StrCat(save, "Its cluster may still run: see ", kPageOnTimelines,
                        ". Ask doctor again two minutes after that cluster has stopped.");
  }
  if (rival.kind == kEarlier && rival.has_base) {
    return absl::StrCat(save,
                        "If this cluster has lost its data and started empty, that is its real "
                        "backup: ",
                        steps(Remedy::kRestoreTimeline), ". Otherwise see ", kPageOnTimelines, ".");
  }
  return absl::StrCat(save, "If a test system or a failed attempt wrote that timeline, ",
                      steps(Remedy::kDeleteTimeline),
                      ". That command asks first, and refuses a timeline that you may still need.");
}

}  // namespace

std::string BackupRemedy(base::ConditionKind kind, const archive::DryRun& found,
                         const BackupConfig& config) {
  using enum base::ConditionKind;
  const std::string verify = VerifyCommand(config);
  switch (kind) {
    case kBackupNotRestorable:
      return found.rival.has_value() ? RivalRemedy(config, found) : "";
    case kBackupLeftBehind:
      return LostWritesRemedy(config, found, found.left_timelines);
    case kBackupHasGap:
      return absl::StrCat(
          "Put files back from a copy. If there is none, delete the corrupt ones, and give those "
          "times up: ",
          Steps(Remedy::kAcceptLoss, config, found.timeline), ".");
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
