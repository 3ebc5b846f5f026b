#pragma once

// The continuous backup, as a member's overview shows it.

#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/backup/archive/shipping/archiver.h"

namespace etcdd::server {

inline v1::BackupVitals VitalsOf(const archive::Status& status) {
  v1::BackupVitals vitals;
  vitals.set_is_shipping(status.ships);
  if (status.restorable.has_value()) {
    vitals.set_oldest_time(absl::ToUnixSeconds(status.restorable->first.time));
    vitals.set_newest_time(absl::ToUnixSeconds(status.restorable->last.time));
  }
  vitals.set_lag_seconds(static_cast<float>(absl::ToDoubleSeconds(status.lag)));
  vitals.set_proof_time(absl::ToUnixSeconds(status.last_proof.value_or(absl::UnixEpoch())));
  vitals.set_proof_has_failed(!status.proof_failure.ok());
  vitals.set_store_has_failed(!status.store_failure.ok() || !status.base_failure.ok());
  return vitals;
}

}  // namespace etcdd::server
