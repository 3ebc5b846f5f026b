#include "cmd/etcddutl/cluster/backup_check.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/terminal.h"

namespace etcdd::utl::cluster {
namespace {

BackupCheck BackupNotChecked(const std::string& cause) {
  return {BackupCheck::Result::kNotChecked,
          absl::StrCat("has a backup that could not be checked (", ForTerminal(cause), ")")};
}

}  // namespace

BackupCheck BackupCheckOf(const absl::StatusOr<v1::OverviewResponse>& overview,
                          uint64_t member_id) {
  if (!overview.ok()) return BackupNotChecked(std::string(overview.status().message()));
  const auto reports = [&](const char* name) {
    return std::ranges::any_of(overview->conditions(), [&](const v1::Condition& each) {
      return each.name() == name && (each.member_id() == member_id || each.member_id() == 0);
    });
  };
  for (const char* name : {"backup_fails", "backup_damaged", "backup_not_restorable"}) {
    if (!reports(name)) continue;
    return {BackupCheck::Result::kFails,
            absl::StrCat("has a backup that does not work (", name, ")")};
  }
  const auto member = std::ranges::find(overview->members(), member_id, &v1::MemberOverview::id);
  if (member == overview->members().end() || !member->vitals().has_backup()) {
    return BackupNotChecked("the member does not report on it");
  }
  if (member->vitals().backup().oldest_time() == 0) {
    return BackupNotChecked("the member has found no base backup yet");
  }
  if (reports("backup_not_checked")) return BackupNotChecked("its dry run has no result yet");
  return {};
}

}  // namespace etcdd::utl::cluster
