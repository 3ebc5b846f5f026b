// etcddutl backup verify: reads every file of an archive, and restores its chains in scratch space.

#include "server/backup/replay/verify.h"

#include <cstdio>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "cmd/etcddutl/archive/commands.h"
#include "cmd/etcddutl/archive/work.h"
#include "cmd/etcddutl/source.h"
#include "cmd/etcddutl/terminal.h"
#include "server/backup/replay/check_files.h"
#include "server/base/status_macros.h"
#include "server/health/advice.h"

namespace etcdd::utl {
namespace {

// Of one timeline.
struct Findings {
  std::vector<replay::Verified> restored;  // the newest first
  std::vector<std::string> problems;
  std::vector<std::string> notes;

  // A replay meets the damaged files again, and says more about them.
  void AddProblem(const absl::Status& status) {
    const std::string text(status.message());
    std::erase_if(problems, [&](const std::string& known) { return text.starts_with(known); });
    problems.push_back(text);
  }
};

// The newest chain, and older ones until one restores. With --all-chains all, each to the next
// base.
absl::Status RestoreChains(const BackupFlags& flags, objects::ObjectStore* store,
                           const archive::Timeline& timeline, Findings* findings) {
  const Work work(store, "replaying");
  ETCDD_ASSIGN_OR_RETURN(const auto scratch, ScratchDir::Make(ScratchParent(flags.scratch_dir)));
  const archive::Position* covered_from = nullptr;
  for (auto one = timeline.chains.rbegin(); one != timeline.chains.rend(); ++one) {
    archive::Chain chain = *one;
    if (covered_from != nullptr && covered_from->index < chain.end.index) chain.end = *covered_from;
    auto verified = replay::Verify(work.place(), timeline, chain, scratch->PathOf("chain"));
    if (absl::IsDataLoss(verified.status())) {
      findings->AddProblem(verified.status());
      continue;
    }
    ETCDD_RETURN_IF_ERROR(verified.status());
    for (const absl::Status& status : verified->bypassed) findings->AddProblem(status);
    findings->restored.push_back(*std::move(verified));
    if (!flags.all_chains) break;
    covered_from = &one->base.end;
  }
  return absl::OkStatus();
}

// What `backup restore` with the same flags would meet. A refusal counts for the newest timeline.
void AddPlan(const BackupFlags& flags, const OpenedArchive& opened,
             const archive::Timeline& timeline, Findings* findings) {
  const auto plan = replay::PlanRecovery(
      opened.catalog, {.timeline = flags.archive.timeline, .now = ThisMachine().clock->Wall()});
  if (&timeline != (plan.ok() ? plan->timeline : opened.timelines.back())) return;
  if (plan.ok() && !plan->left_behind.empty()) findings->notes.push_back(plan->left_behind);
  if (!findings->problems.empty()) return;  // they name the files
  if (!plan.ok()) return findings->AddProblem(plan.status());
  if (!plan->has_lost_files) return;
  findings->problems.push_back(
      plan->gap + ". If that is intended, " +
      Advice(server::Remedy::kAcceptLoss, {.backup_url = flags.archive.url,
                                           .backup_key_file = flags.archive.key_file,
                                           .timeline = timeline.id.Name()}));
}

absl::StatusOr<Findings> Examine(const BackupFlags& flags, const OpenedArchive& opened,
                                 const archive::Timeline& timeline) {
  Findings findings;
  {
    const Work work(opened.store.get(), "reading files");
    ETCDD_ASSIGN_OR_RETURN(const auto damaged, replay::CheckFiles(work.place(), timeline));
    for (const absl::Status& status : damaged) findings.AddProblem(status);
  }
  for (const absl::Status& status : replay::FindMissingFiles(timeline)) findings.AddProblem(status);
  for (const archive::Gap& gap : timeline.gaps) {
    if (gap.kind != archive::Gap::Kind::kNotShipped) continue;
    findings.notes.push_back(replay::GapText(timeline, gap));
  }
  if (timeline.chains.empty()) {
    // A member that ended before its first base has left such a timeline, and a newer one follows.
    (&timeline == opened.timelines.back() ? findings.problems : findings.notes)
        .push_back("the base is missing, or still on its way: nothing can be restored");
  }
  ETCDD_RETURN_IF_ERROR(RestoreChains(flags, opened.store.get(), timeline, &findings));
  AddPlan(flags, opened, timeline, &findings);
  return findings;
}

std::string FindingsText(const archive::Timeline& timeline, const Findings& findings) {
  std::string text = absl::StrCat("timeline ", timeline.id.Name(), "\n  read        ",
                                  GroupedNumber(timeline.files), " files\n");
  for (const replay::Verified& verified : findings.restored) {
    absl::StrAppend(&text, "  restored    from ", replay::PositionText(verified.base.end), " to ",
                    replay::PositionText(verified.end), "\n  hash        ");
    if (verified.compared_at.has_value()) {
      absl::StrAppend(&text, "equals the live cluster's at revision ",
                      verified.compared_at->revision, "\n");
    } else {
      absl::StrAppend(&text, "not compared: the cluster has recorded none for this chain\n");
    }
  }
  for (const std::string& note : findings.notes)
    absl::StrAppend(&text, "  note        ", note, "\n");
  for (const std::string& problem : findings.problems) {
    absl::StrAppend(&text, "  PROBLEM     ", ForTerminal(problem), "\n");
  }
  return text;
}

std::string FindingsJson(const archive::Timeline& timeline, const Findings& findings) {
  const auto chain_json = [](const replay::Verified& chain) {
    return absl::StrCat(R"({"base":)", JsonText(chain.base.Name()), R"(,"from":)",
                        PositionJson(chain.base.end), R"(,"to":)", PositionJson(chain.end),
                        R"(,"entries":)", chain.entries(), R"(,"hashComparedAt":)",
                        chain.compared_at ? PositionJson(*chain.compared_at) : "null", "}");
  };
  return absl::StrCat(R"({"name":)", JsonText(timeline.id.Name()), R"(,"files":)", timeline.files,
                      R"(,"restored":)", JsonList(findings.restored, chain_json), R"(,"notes":)",
                      JsonList(findings.notes, JsonText), R"(,"problems":)",
                      JsonList(findings.problems, JsonText), "}");
}

}  // namespace

absl::Status BackupVerify(const BackupFlags& flags, const std::string& form) {
  ETCDD_ASSIGN_OR_RETURN(const bool is_json, IsJson(form));
  ETCDD_ASSIGN_OR_RETURN(const OpenedArchive opened, OpenArchive(flags.archive));
  if (!is_json) std::fputs(ForeignFilesText(opened).c_str(), stdout);
  ETCDD_RETURN_IF_ERROR(CheckNotEmpty(opened));
  std::vector<std::string> as_json;
  size_t problems = 0;
  for (const archive::Timeline* timeline : opened.timelines) {
    ETCDD_ASSIGN_OR_RETURN(const Findings findings, Examine(flags, opened, *timeline));
    problems += findings.problems.size();
    as_json.push_back(FindingsJson(*timeline, findings));
    if (!is_json) std::fputs(FindingsText(*timeline, findings).c_str(), stdout);
    std::fflush(stdout);
  }
  if (is_json) {
    const auto name_json = [](const objects::ObjectInfo& file) { return JsonText(file.name); };
    std::printf(R"({"whole":%s,"timelines":[%s],"foreignFiles":%s})"
                "\n",
                problems == 0 ? "true" : "false", absl::StrJoin(as_json, ",").c_str(),
                JsonList(opened.catalog.foreign, name_json).c_str());
  } else if (problems == 0) {
    std::puts("the archive is whole");
  }
  if (problems == 0) return absl::OkStatus();
  return absl::DataLossError(absl::StrCat("the archive is not whole: ", problems,
                                          problems == 1 ? " problem" : " problems",
                                          ". Put the files back from a copy, if there is one"));
}

}  // namespace etcdd::utl
