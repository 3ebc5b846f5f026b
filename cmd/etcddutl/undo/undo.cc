#include "cmd/etcddutl/undo/undo.h"

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/confirm.h"
#include "cmd/etcddutl/undo/kubernetes/object_graph.h"
#include "cmd/etcddutl/undo/report.h"
#include "cmd/etcddutl/undo/then.h"
#include "server/base/status_macros.h"

namespace etcdd::undo {
namespace {

absl::StatusOr<std::string> OtherHistoryWarning(Comparison& comparison) {
  uint64_t newer = 0;
  ETCDD_RETURN_IF_ERROR(comparison.plan.ForEach([&](const Difference& one) {
    if (one.is_write() && one.mod_revision > comparison.branch_revision) ++newer;
    return absl::OkStatus();
  }));
  return absl::StrCat(
      "this cluster is not known to share the timeline's history after revision ",
      *comparison.branch_revision, ". The undo ",
      newer == 0 ? "" : "reverts this cluster's newer writes to " + KeyCount(newer) + ", and ",
      "may restore keys that this cluster has deleted. `etcddutl backup lost-writes` puts back "
      "only what was lost");
}

absl::Status Write(Comparison& comparison, const ObjectGraph& objects, Cluster& cluster,
                   Report& report) {
  const absl::Status status = report.Write(comparison.plan, objects.WriteOrder(), cluster);
  // A time ago would be another moment by then.
  const std::string again = absl::StrCat("Run undo again with --revision ", comparison.revision);
  if (!status.ok()) {
    return absl::AbortedError(absl::StrCat(status.message(), ". ", again, " for the rest"));
  }
  if (report.failed() == 0) return absl::OkStatus();
  return absl::AbortedError(absl::StrCat(KeyCount(report.failed()), " could not be put back. ",
                                         again, " to see what differs now"));
}

}  // namespace

absl::Status Undo(const Flags& flags, client::Client& client, const std::string& form) {
  ETCDD_ASSIGN_OR_RETURN(const bool is_json, utl::IsJson(form));
  Cluster cluster(&client);
  ETCDD_ASSIGN_OR_RETURN(Comparison comparison, CompareWithThen(flags, cluster));
  ETCDD_ASSIGN_OR_RETURN(const ObjectGraph objects, ObjectGraph::Of(comparison.plan));
  ETCDD_ASSIGN_OR_RETURN(auto warnings, objects.Warnings(cluster));
  if (comparison.branch_revision.has_value() && comparison.plan.writes() > 0) {
    ETCDD_ASSIGN_OR_RETURN(const std::string warning, OtherHistoryWarning(comparison));
    warnings.push_back(warning);
  }
  Report report(is_json);
  absl::Status status = report.ShowPlan(comparison.plan, UndoWording(flags, comparison), warnings);
  const bool is_wanted = !flags.dry_run && comparison.plan.writes() > 0;
  if (status.ok() && is_wanted) {
    status = utl::Confirm({"This changes " + KeyCount(comparison.plan.writes())}, flags.yes);
  }
  const bool is_applied = status.ok() && is_wanted;
  if (is_applied) status = Write(comparison, objects, cluster, report);
  report.End(is_applied);
  return status;
}

}  // namespace etcdd::undo
