#include "cmd/etcddutl/undo/lost/lost_writes.h"

#include <string_view>
#include <vector>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/output.h"
#include "cmd/etcddutl/terminal.h"
#include "cmd/etcddutl/undo/kubernetes/object_graph.h"
#include "cmd/etcddutl/undo/lost/deletions.h"
#include "cmd/etcddutl/undo/lost/lost_plan.h"
#include "cmd/etcddutl/undo/report.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

std::string LostReason(const Difference& one) {
  if (one.action == Action::kDelete) return "the old history deleted it";
  return absl::StrCat("the old history ", one.action == Action::kRestore ? "created" : "updated",
                      " it; ", utl::ShortSize(one.value.size()));
}

Wording LostWording(const LostWritesFlags& flags, const LostPlan& lost) {
  const bool is_archive = !lost.timeline.empty();
  const auto count = [&](Action action) { return utl::GroupedNumber(lost.plan.count(action)); };
  std::string summary = absl::StrCat(
      is_archive ? "timeline " + lost.timeline : utl::ForTerminal(flags.old_data_dir),
      " ends at revision ", lost.old_revision, ", and this cluster shares it up to revision ",
      lost.branch_revision, "\n", count(Action::kRestore), " to create, ", count(Action::kRevert),
      " to update, ", count(Action::kDelete), " to delete, ", count(Action::kKeep),
      " in conflict, ", count(Action::kSkip), " to skip\n", GoneLeasesText(lost.plan));
  if (is_archive && !flags.put_back) {
    summary += "an old member may have later writes than the archive; --old-data-dir reads them\n";
  }
  if (lost.plan.writes() == 0) {
    summary += "nothing to put back\n";
  } else if (!flags.put_back) {
    absl::StrAppend(&summary, "nothing was changed; --put-back writes ",
                    KeyCount(lost.plan.writes()), "\n");
  }
  return {
      {"create", "update", "delete", "conflict", "skip"},
      LostReason,
      absl::StrCat(
          R"("prefix":)", utl::JsonText(flags.prefix), R"(,"source":)",
          is_archive ? R"("archive","timeline":)" + utl::JsonText(lost.timeline) : R"("directory")",
          R"(,"revision":)", lost.old_revision, R"(,"branchRevision":)", lost.branch_revision),
      summary};
}

// A Txn can require that a key is absent, but not that it has stayed absent. So this looks for keys
// that a client wrote and deleted between the plan and the Txn.
absl::StatusOr<KeySet> DeletedSincePlan(const LostWritesFlags& flags, const LostPlan& lost,
                                        Cluster& cluster) {
  KeySet deleted;
  if (lost.created.empty()) return deleted;
  ETCDD_RETURN_IF_ERROR(VisitDeletionsFrom(lost.checked_revision + 1, RangeOfPrefix(flags.prefix),
                                           cluster, [&](std::string_view key) {
                                             if (lost.created.contains(key)) deleted.emplace(key);
                                           }));
  return deleted;
}

absl::Status CheckNoneWasRevived(const LostWritesFlags& flags, const LostPlan& lost,
                                 Cluster& cluster) {
  ETCDD_ASSIGN_OR_RETURN(const KeySet deleted, DeletedSincePlan(flags, lost, cluster));
  std::string lines;
  for (const std::string& key : deleted) {
    etcdserverpb::RangeRequest request;
    request.set_key(key);
    request.set_count_only(true);
    ETCDD_ASSIGN_OR_RETURN(const etcdserverpb::RangeResponse now, cluster.Range(request));
    if (now.count() > 0) absl::StrAppend(&lines, "\n  ", utl::ForTerminal(key));
  }
  if (lines.empty()) return absl::OkStatus();
  return absl::AbortedError(
      "a client deleted these keys while the command ran, and they exist again. Check whether they "
      "should:" +
      lines);
}

absl::Status WriteLostKeys(const LostWritesFlags& flags, LostPlan& lost, const ObjectGraph& objects,
                           Cluster& cluster, Report& report) {
  const absl::Status status = report.Write(lost.plan, objects.WriteOrder(), cluster);
  if (!status.ok()) {
    return absl::AbortedError(
        absl::StrCat(status.message(), ". Run the command again for the rest"));
  }
  ETCDD_RETURN_IF_ERROR(CheckNoneWasRevived(flags, lost, cluster));
  if (report.failed() == 0) return absl::OkStatus();
  return absl::AbortedError(KeyCount(report.failed()) +
                            " could not be put back. Run the command again to see what is left");
}

}  // namespace

absl::Status LostWrites(const LostWritesFlags& flags, client::Client& client,
                        const std::string& form) {
  ETCDD_ASSIGN_OR_RETURN(const bool is_json, utl::IsJson(form));
  Cluster cluster(&client);
  absl::StatusOr<LostPlan> lost = PlanLostWrites(flags, cluster);
  if (IsCompacted(lost.status())) {
    return absl::AbortedError(
        "the cluster compacted its history while the command read it. Nothing was changed; run the "
        "command again");
  }
  ETCDD_RETURN_IF_ERROR(lost.status());
  ETCDD_ASSIGN_OR_RETURN(const ObjectGraph objects, ObjectGraph::Of(lost->plan));
  ETCDD_ASSIGN_OR_RETURN(std::vector<std::string> warnings, objects.Warnings(cluster));
  warnings.insert(warnings.begin(), lost->warnings.begin(), lost->warnings.end());
  Report report(is_json);
  absl::Status status = report.ShowPlan(lost->plan, LostWording(flags, *lost), warnings);
  const bool is_wanted = flags.put_back && lost->plan.writes() > 0;
  const bool is_applied = status.ok() && is_wanted;
  if (is_applied) status = WriteLostKeys(flags, *lost, objects, cluster, report);
  report.End(is_applied);
  if (!status.ok() || !flags.put_back || lost->unchecked == 0) return status;
  return absl::AbortedError(
      KeyCount(lost->unchecked) +
      " could not be checked for a later deletion. To put such keys back, add --include-unchecked");
}

}  // namespace etcdd::undo
