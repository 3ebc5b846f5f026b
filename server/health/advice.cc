#include "server/health/advice.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "server/base/log.h"
#include "server/base/text/shell_word.h"
#include "server/config/config.h"

namespace etcdd::server {
namespace {

using base::ShellWord;

constexpr char kServiceSettings[] = " --env-file /etc/default/etcdd";

std::string FlagIfSet(const char* name, const std::string& value) {
  return value.empty() ? "" : absl::StrCat(" --", name, " ", ShellWord(value));
}

template <typename... Words>
std::string RunText(const Words&... words) {
  return absl::StrCat("run `", words..., "`");
}

// The settings change before the data goes. In the other order, a supervisor could start a member
// that is empty and lists only itself, and that member would create a second cluster.
std::vector<RemedyStep> StepsToJoin(const Setup& setup, bool is_added_by_hand) {
  using enum RemedyStep;
  std::vector<RemedyStep> steps = {kStop};
  if (is_added_by_hand && setup.listed_id.has_value()) steps.push_back(kRemoveMember);
  if (is_added_by_hand) steps.push_back(kAddMember);
  // The variables would turn `auto` off.
  if (!setup.is_auto) steps.push_back(kTakeVariables);
  if (setup.is_auto && !setup.lists_others) steps.push_back(kListMembers);
  if (setup.has_data) steps.push_back(kSetAside);
  steps.push_back(kStart);
  if (!setup.is_auto) steps.push_back(kPromoteMember);
  return steps;
}

const char* CredentialsText(const Setup& setup) {
  return setup.backup_url.starts_with("s3:") ? " with the member's AWS_* variables" : "";
}

// The list has only this member, whatever its settings still list.
std::string RestoreText(const Setup& setup) {
  const std::string list = FlagIfSet(
      "initial-cluster",
      setup.name + "=" + absl::StrReplaceAll(setup.peer_urls, {{",", "," + setup.name + "="}}));
  if (setup.is_service) return RunText("etcddutl restore", kServiceSettings, list);
  return RunText("etcddutl restore ", ShellWord(setup.backup_url),
                 FlagIfSet("key-file", setup.backup_key_file),
                 FlagIfSet("data-dir", setup.data_dir), FlagIfSet("wal-dir", setup.wal_dir),
                 FlagIfSet("name", setup.name),
                 FlagIfSet("initial-advertise-peer-urls", setup.peer_urls), list) +
         CredentialsText(setup);
}

// Each of the `flags` follows a space.
template <typename... Flags>
std::string ArchiveText(const char* verb, const Setup& setup, const Flags&... flags) {
  return RunText("etcddutl backup ", verb, " ", ShellWord(setup.backup_url),
                 FlagIfSet("key-file", setup.backup_key_file), flags...) +
         CredentialsText(setup);
}

std::string StepText(RemedyStep step, const Setup& setup) {
  const std::string wal = FlagIfSet("wal-dir", setup.wal_dir);
  const char* const settings = setup.is_service ? kServiceSettings : " -- FLAGS";
  const std::string timeline = FlagIfSet("timeline", setup.timeline);
  const uint64_t id = setup.listed_id.value_or(0);
  const std::string id_word = id == 0 ? "ID" : base::LogId(id);
  const char* const which_id = id == 0 ? " with the ID that is listed for it" : "";
  switch (step) {
    case RemedyStep::kStop:
      return setup.is_service ? RunText("systemctl stop etcdd") : "stop the member";
    case RemedyStep::kRemoveMember:
      return RunText("etcdctl member remove ", id_word) +
             (id == 0 ? which_id : " unless it is removed already");
    case RemedyStep::kAddMember:
      return RunText("etcdctl member add ", ShellWord(setup.name),
                     " --learner --peer-urls=", ShellWord(setup.peer_urls));
    case RemedyStep::kPromoteMember:  // by default, a cluster takes one learner at a time
      return RunText("etcdctl member promote ID") +
             " with its new ID until that succeeds, before you add another member";
    case RemedyStep::kUpdateAddress:
      return RunText("etcdctl member update ", id_word,
                     " --peer-urls=", ShellWord(setup.peer_urls)) +
             which_id;
    case RemedyStep::kTakeVariables:
      return "put the variables that it prints into the member's settings";
    case RemedyStep::kListMembers:
      return "list all members in its --initial-cluster";
    case RemedyStep::kSetAside:
      return RunText("etcddutl set-aside", setup.data_dir.empty()
                                               ? kServiceSettings
                                               : FlagIfSet("data-dir", setup.data_dir) + wal);
    case RemedyStep::kCompareWrites:
      return RunText("etcddutl failover --dry-run", settings) +
             (setup.is_service ? "" : " with the member's own flags as FLAGS") +
             ", check that it names no other member with more writes";
    case RemedyStep::kFailOver:
      return RunText("etcddutl failover", settings);
    case RemedyStep::kOverruleFailover:
      return "repeat this command with --ignore-archive";
    case RemedyStep::kRestoreAlone:
      return RestoreText(setup);
    case RemedyStep::kRestoreAtStart:
      return "restart all members with --backup-restore-if-empty";
    case RemedyStep::kStartWithUnusedArchive:
      return "restart all members with an unused --backup-url";
    case RemedyStep::kStartWithoutRestore:
      return "restart all members without --backup-restore-if-empty";
    case RemedyStep::kListLostWrites:
      return ArchiveText("lost-writes", setup, timeline);
    case RemedyStep::kPutBack:
      return "repeat that command with --put-back";
    case RemedyStep::kAcceptLoss:
      return ArchiveText("accept-loss", setup, FlagIfSet("keep-timeline", setup.timeline));
    case RemedyStep::kSaveTimeline:
      return ArchiveText("restore", setup, timeline, FlagIfSet("to-file", setup.timeline + ".db"));
    case RemedyStep::kRestoreTimeline:
      return absl::StrCat("stop all members, and restore them with", timeline, " (",
                          kPageOnEmptyStart, ")");
    case RemedyStep::kDeleteTimeline:
      return ArchiveText("delete-timeline", setup, timeline);
    case RemedyStep::kSalvage:
      return RunText("etcddutl salvage ", ShellWord(setup.data_dir), wal, " --to NEW");
    case RemedyStep::kExportSnapshot:
      return RunText("etcddutl snapshot export ", ShellWord(setup.data_dir), wal, " FILE");
    case RemedyStep::kDeleteMark:
      return RunText("rm ", ShellWord(setup.mark));
    case RemedyStep::kNameBootstrapId:
      return absl::StrCat(
          setup.is_service ? "add ETCD_SERVE_BOOTSTRAP_ID=" : "add --serve-bootstrap-id=",
          base::LogId(setup.bootstrap_id), " to its settings");
    case RemedyStep::kStart:
      break;
  }
  // A member that waits for a quorum would keep the command from returning.
  return setup.is_service ? RunText("systemctl start --no-block etcdd") : "start the member";
}

}  // namespace

Setup SetupOf(const Config& config, std::optional<uint64_t> listed_id) {
  return {.name = config.name,
          .peer_urls = absl::StrJoin(UrlTexts(config.initial_advertise_peer_urls), ","),
          .data_dir = config.data_dir,
          .wal_dir = config.wal_dir,
          .backup_url = config.backup.url,
          .backup_key_file = config.backup.key_file,
          .is_auto = config.IsAuto(),
          .lists_others = config.initial_cluster.size() > 1,
          .is_service = config.is_service,
          .listed_id = listed_id};
}

std::vector<RemedyStep> StepsOf(Remedy remedy, const Setup& setup) {
  using enum RemedyStep;
  switch (remedy) {
    case Remedy::kJoinAgain:
      return StepsToJoin(setup, /*is_added_by_hand=*/!setup.is_auto);
    case Remedy::kReplaceMember:
      return StepsToJoin(setup, /*is_added_by_hand=*/true);
    case Remedy::kAdmitMember:
      return {kAddMember};
    case Remedy::kStartMember:
      return {kStart};
    case Remedy::kFailOver:
      return {kStop, kCompareWrites, kFailOver, kStart};
    case Remedy::kOverruleFailover:
      return {kOverruleFailover};
    case Remedy::kRestoreAlone:
      return {kStop, kRestoreAlone, kStart};
    case Remedy::kRestoreAtStart:
      return {kRestoreAtStart};
    case Remedy::kSalvage:
      return {kStop, kSalvage};
    case Remedy::kExportSnapshot:
      return {kExportSnapshot};
    case Remedy::kServeOwnData:
      return {kStop, kNameBootstrapId, kStart};
    case Remedy::kListAllMembers:
      return {kStop, kListMembers, kStart};
    case Remedy::kUpdateAddress:
      return {kUpdateAddress};
    case Remedy::kStartWithUnusedArchive:
      return {kStartWithUnusedArchive};
    case Remedy::kStartWithoutRestore:
      return {kStartWithoutRestore};
    case Remedy::kListLostWrites:
      return {kListLostWrites};
    case Remedy::kPutBack:
      return {kPutBack};
    case Remedy::kAcceptLoss:
      return {kAcceptLoss};
    case Remedy::kSaveTimeline:
      return {kSaveTimeline};
    case Remedy::kRestoreTimeline:
      return {kRestoreTimeline};
    case Remedy::kDeleteTimeline:
      return {kDeleteTimeline};
    case Remedy::kDeleteMark:
      break;
  }
  return {kStop, kDeleteMark, kStart};
}

std::string Advice(Remedy remedy, const Setup& setup) {
  const std::vector<RemedyStep> steps = StepsOf(remedy, setup);
  std::string text;
  for (const RemedyStep& step : steps) {
    if (!text.empty()) text += &step == &steps.back() ? ", and " : ", ";
    text += StepText(step, setup);
  }
  return text;
}

}  // namespace etcdd::server
