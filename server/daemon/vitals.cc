#include "server/daemon/vitals.h"

#include <algorithm>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"

namespace etcdd::server {
namespace {

// On top of the usual lag.
constexpr absl::Duration kBackupLagMax = absl::Seconds(30);

}  // namespace

void AddBackupVitals(const archive::Status& status, v1::BackupVitals* vitals) {
  vitals->set_is_shipping(status.ships);
  if (const std::optional<archive::Span>& window = status.dry_run.window) {
    // Rounded up, so that it can be restored.
    vitals->set_oldest_time(absl::ToUnixSeconds(window->first.time - absl::Microseconds(1)) + 1);
    const absl::Time newest = std::max(window->last.time, status.archived.time);
    vitals->set_newest_time(std::max(vitals->oldest_time(), absl::ToUnixSeconds(newest)));
  }
  vitals->set_is_checking(status.is_checking);
  vitals->set_check_time(absl::ToUnixSeconds(status.dry_run.time.value_or(absl::UnixEpoch())));
  vitals->set_timeline(status.timeline);
  vitals->set_retention_ms(absl::ToInt64Milliseconds(status.retention));
  vitals->set_base(status.last_base_name);
  vitals->set_lag_seconds(static_cast<float>(absl::ToDoubleSeconds(status.lag)));
  vitals->set_proof_time(absl::ToUnixSeconds(status.last_proof.value_or(absl::UnixEpoch())));
  vitals->set_proof_has_failed(!status.proof_failure.ok());
  vitals->set_store_has_failed(!status.store_failure.ok() || !status.base_failure.ok());
}

void ReportBackup(const archive::Status& status, base::Conditions* out) {
  using enum base::ConditionKind;
  const auto add_failure = [out](base::ConditionKind kind, const absl::Status& failure) {
    if (!failure.ok()) out->push_back({kind, std::string(failure.message())});
  };
  add_failure(kBackupFails, status.store_failure);
  add_failure(kBackupFails, status.base_failure);
  add_failure(kBackupDamaged, status.proof_failure);
  const auto add_finding = [out](base::ConditionKind kind, const std::string& text) {
    if (!text.empty()) out->push_back({kind, text});
  };
  add_finding(kBackupTwoClusters, status.dry_run.other_cluster);
  add_finding(kBackupNotRestorable, status.dry_run.failure);
  if (status.ships) {  // the others would say the same
    add_finding(kBackupHasGap, status.dry_run.gap);
    add_finding(kBackupLeftBehind, status.dry_run.left_behind);
  }
  if (status.damaged_files > 0) {
    out->push_back({kBackupDamaged, absl::StrCat("damaged files: ", status.damaged_files)});
  }
  if (status.lag > kBackupLagMax + status.usual_lag_max) {
    const absl::Duration lag = absl::Trunc(status.lag, absl::Seconds(1));
    out->push_back({kBackupBehind, "those of the last " + absl::FormatDuration(lag)});
  }
  if (status.proof_is_partial) out->push_back({kBackupNotTested, ""});
}

}  // namespace etcdd::server
