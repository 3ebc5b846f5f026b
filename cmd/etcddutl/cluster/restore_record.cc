#include "cmd/etcddutl/cluster/restore_record.h"

#include <cstddef>
#include <cstdint>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "cmd/etcddutl/cluster/remote_shell.h"
#include "server/base/json.h"

namespace etcdd::utl::cluster {
namespace {

constexpr char kRanWord[] = " ran";
// 1.5.0 writes this when it takes over a restore of an older tool.
constexpr char kFollowsWord[] = " follows";
// As in restore.sh.
constexpr int kNoSpaceExitCode = 81;
constexpr int kNoMemoryExitCode = 82;

// The number with which `text` begins, or 0.
int64_t LeadingNumber(const std::string& text) {
  int64_t number = 0;
  return absl::SimpleAtoi(text.substr(0, text.find(' ')), &number) ? number : 0;
}

void DescribeStage(const Probe& stage, RestoreMachine& m) {
  const std::string phase = stage.Value("phase");
  m.has_stage = !phase.empty();
  if (phase == "emptying" || phase == "filling" || phase == "unmarking" ||
      (phase == "marking" && stage.Has("unfinished"))) {
    m.phase = RestorePhase::kSwitching;
  }
  m.has_lost_old_data = stage.Has("lost-old-data");
  if (phase == "switched" || (!m.has_stage && m.was_started)) m.phase = RestorePhase::kSwitched;
  if (stage.Has("unchanged") || stage.Has("changed")) m.since_stop = SinceStop::kNothing;
  // The switch itself changes the files.
  if (m.phase != RestorePhase::kRecorded) return;
  if (stage.Has("changed") || m.runs) m.since_stop = SinceStop::kHasRun;
}

}  // namespace

std::string RestoreRecordText(const RestoreChoice& choice, bool ran_before) {
  return absl::StrCat(choice.id, "\n", choice.request, "\n", choice.state, "\n",
                      absl::StrJoin(choice.flags, " "), "\n", choice.first_revision,
                      ran_before ? kRanWord : "", "\n", choice.loss, "\n");
}

void DescribeRestore(const Probe& probe, const Probe& stage, RestoreMachine& m) {
  m.has_ended_restore = stage.Has("ended");
  if (!probe.Has(".restore")) return;
  const std::string text = probe.FileText(".restore");
  m.was_started = text.ends_with(kRestoredLine);
  std::vector<std::string> lines = absl::StrSplit(absl::StripSuffix(text, kRestoredLine), '\n');
  lines.resize(6);
  m.phase = RestorePhase::kRecorded;
  m.choice = {lines[0], lines[1], lines[2], absl::StrSplit(lines[3], ' '), LeadingNumber(lines[4]),
              lines[5]};
  m.ran_before = lines[4].ends_with(kRanWord);
  m.is_of_old_tool = lines[4].empty() || absl::StrContains(lines[4], kFollowsWord);
  if (m.is_of_old_tool) return;
  DescribeStage(stage, m);
  // A member deletes the mark when it begins to serve. Data that is gone may have served too.
  const bool could_start = m.was_started || m.phase == RestorePhase::kSwitched ||
                           (stage.Value("phase") == "unmarking" && !stage.Has("unfinished"));
  m.has_served =
      could_start && (m.has_leader || (!stage.Has("unserved") && (m.has_data || m.was_started)));
  // The switch keeps its mark in these phases. So this is other data, as from a restore by hand.
  const bool needs_mark = stage.Value("phase") == "emptying" || stage.Value("phase") == "filling";
  if (needs_mark && !stage.Has("unfinished")) m.has_served = true;
}

absl::StatusOr<RestoredCopy> ParseRestoredCopy(const std::string& output,
                                               RestoreWarnings& warnings) {
  for (const absl::string_view line : absl::StrSplit(output, '\n')) {
    nlohmann::json json = base::ParseJson({line.data(), line.size()});
    if (!json.is_object() || !json["revision"].is_number() || !json["warnings"].is_array())
      continue;
    RestoredCopy copy;
    copy.revision = json["revision"].get<int64_t>();
    if (json["raisedTo"].is_number()) copy.raised_to = json["raisedTo"].get<int64_t>();
    if (json["timeline"].is_string() && json["logIndex"].is_number() && json["time"].is_string()) {
      copy.time = json["time"].get<std::string>();
      if (json["newestRevision"].is_number()) {
        copy.newest_revision = json["newestRevision"].get<int64_t>();
      }
      copy.state_flags = {"--timeline=" + json["timeline"].get<std::string>(),
                          absl::StrCat("--log-index=", json["logIndex"].get<uint64_t>())};
    }
    const nlohmann::json& texts = json["warnings"];
    const nlohmann::json& kinds = json["warningKinds"];
    for (size_t i = 0; i < texts.size(); ++i) {
      if (!texts[i].is_string()) continue;
      const bool has_kind = kinds.is_array() && i < kinds.size() && kinds[i].is_string();
      warnings.push_back(ParseRestoreWarning(has_kind ? kinds[i].get<std::string>() : "",
                                             texts[i].get<std::string>()));
    }
    return copy;
  }
  return absl::InternalError("`etcddutl restore` has printed no result\n" + output);
}

bool ConcernsUser(const RestoreWarning& warning, bool knows_revision) {
  using enum RestoreWarning::Kind;
  // A build sees the old data only as data that was set aside, so it always doubts the bump.
  if (warning.kind == kOldRevisionUnknown) return !knows_revision;
  // These are for those who restore by hand. `cluster restore` has its own warning for the first.
  return warning.kind != kNeedsNewArchive && warning.kind != kNeedsSameBump;
}

bool LacksSpace(const absl::Status& built) {
  // This is the C library's text for ENOSPC. The machine's programs exit with 1 at any error.
  return ExitCodeIn(built) == kNoSpaceExitCode ||
         absl::StrContains(LastLines(std::string(built.message())), "No space left");
}

bool LacksMemory(const absl::Status& built) { return ExitCodeIn(built) == kNoMemoryExitCode; }

}  // namespace etcdd::utl::cluster
