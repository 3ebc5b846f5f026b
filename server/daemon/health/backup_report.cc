#include "server/daemon/health/backup_report.h"

#include <algorithm>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "server/base/text/utf8.h"
#include "server/daemon/health/backup_remedies.h"
#include "server/health/diagnosis.h"

namespace etcdd::server {
namespace {

// On top of the usual lag.
constexpr absl::Duration kBackupLagMax = absl::Seconds(30);

void AddBackupVitals(const archive::Status& status, v1::BackupVitals* vitals) {
  vitals->set_is_shipping(status.ships);
  const std::optional<archive::Period>& period = status.dry_run.period;
  if (period.has_value()) {
    vitals->set_oldest_time_us(absl::ToUnixMicros(status.dry_run.rounded_period.from));
    vitals->set_newest_time_us(absl::ToUnixMicros(status.dry_run.rounded_period.to));
    // Rounded up, so that it is not before the oldest base backup.
    vitals->set_oldest_time(absl::ToUnixSeconds(period->from - absl::Microseconds(1)) + 1);
    const absl::Time newest = std::max(period->to, status.archived.time);
    vitals->set_newest_time(std::max(vitals->oldest_time(), absl::ToUnixSeconds(newest)));
  }
  vitals->set_timeline(period.has_value() ? status.dry_run.timeline : status.timeline);
  vitals->set_is_checking(status.is_checking);
  vitals->set_check_time(absl::ToUnixSeconds(status.dry_run.time.value_or(absl::UnixEpoch())));
  vitals->set_retention_ms(absl::ToInt64Milliseconds(status.retention));
  vitals->set_base(status.last_base_name);
  vitals->set_lag_seconds(static_cast<float>(absl::ToDoubleSeconds(status.lag)));
  // An idle cluster repeats its restore test without a new record in the archive.
  const absl::Time recorded = status.dry_run.proof.value_or(archive::File()).proved;
  vitals->set_proof_time(
      absl::ToUnixSeconds(std::max(recorded, status.last_proof.value_or(recorded))));
  vitals->set_proof_has_failed(!status.proof_failure.ok());
  vitals->set_store_has_failed(!status.store_failure.ok() || !status.base_failure.ok());
}

void FindBackupConditions(const archive::Status& status, base::Conditions* out) {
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
  if (status.store_failure.ok()) add_finding(kBackupFails, status.dry_run.write_refusal);
  add_finding(kBackupTwoClusters, status.dry_run.other_cluster);
  add_finding(kBackupNotRestorable, status.dry_run.failure);
  if (status.dry_run.placement == archive::Placement::kInside) {
    add_finding(kBackupNotRestorable,
                status.url +
                    " is inside this member's data or WAL directory, so it would be lost with it. "
                    "Copy the archive to a share or a bucket, and change --backup-url");
  }
  if (status.speaks_for_cluster) {  // the others would say the same
    add_finding(kBackupHasGap, status.dry_run.gap);
    add_finding(kBackupLeftBehind, status.dry_run.left_behind);
    if (status.dry_run.window.has_value() && !status.dry_run.proof.has_value()) {
      add_finding(kBackupNotTested,
                  "no base backup of this timeline has passed a restore test yet");
    }
  }
  if (status.damaged_files > 0) {
    out->push_back({kBackupDamaged,
                    absl::StrCat("damaged files: ", status.damaged_files, "; ", status.damage)});
  }
  if (status.knows_lag && status.lag > kBackupLagMax + status.usual_lag_max) {
    const absl::Duration lag = absl::Trunc(status.lag, absl::Seconds(1));
    out->push_back({kBackupBehind, "those of the last " + absl::FormatDuration(lag)});
  }
  if (status.proof_is_partial) {
    const std::optional<archive::Position>& kept = status.dry_run.replayed_base;
    add_finding(
        kBackupNotTested,
        absl::StrCat("the member has too little memory for a restore test, and has only read the "
                     "files. ",
                     kept.has_value()
                         ? absl::StrCat("The last base backup that was replayed has revision ",
                                        kept->revision, ", and does not expire")
                         : "No base backup was ever replayed"));
  }
}

void AddBackupNotes(const archive::Status& status, v1::Vitals* vitals) {
  // With other members, the dry run checks that they all reach the same files.
  if (status.dry_run.placement == archive::Placement::kSameMachine && vitals->links().empty()) {
    vitals->mutable_backup()->set_is_on_own_disk(true);
    vitals->add_notes(
        "The archive is on the machine of the only member. If that machine is lost, nothing can be "
        "restored. Move --backup-url to a share or a bucket.");
  }
  if (status.dry_run.placement == archive::Placement::kSameDisk) {
    vitals->mutable_backup()->set_is_on_own_disk(true);
    vitals->add_notes(
        "The archive is on the same disk as its data. If that disk is lost, nothing can be "
        "restored. Move --backup-url to a share or a bucket.");
  }
  if (status.revisions_behind > 0) {
    vitals->add_notes(absl::StrCat(
        "The archive has ", status.revisions_behind,
        " revisions that it lacks. A restore keeps them, and a failover to this member does not."));
  }
}

}  // namespace

void ReportBackup(const archive::Status& status, const BackupConfig& config, v1::Vitals* vitals) {
  AddBackupVitals(status, vitals->mutable_backup());
  AddBackupNotes(status, vitals);
  base::Conditions found;
  FindBackupConditions(status, &found);
  for (const base::Condition& each : found) {
    ConditionList one;
    AddCondition(each.kind, vitals->member_id(), each.detail, &one);
    const std::string remedy = BackupRemedy(each.kind, status.dry_run, config);
    if (!remedy.empty() && base::IsUtf8(remedy)) one[0].set_remedy(remedy);
    MergeCondition(one[0], vitals->mutable_conditions());
  }
}

}  // namespace etcdd::server
