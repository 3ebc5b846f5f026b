#pragma once

// Damage of a member's files, as an error carries it from where it is found to where it is healed
// (server/lifecycle/repair).
//
// Thread-safe: no state.

#include <optional>

#include "absl/status/status.h"

namespace etcdd::server {

enum class DamagedPart {
  kStorage,  // the backend; the log is whole, and with it term, vote and all that was acknowledged
  kLog,      // the WAL: the member may not know any more what it acknowledged and voted for
};

// `status`, which is not OK, with the part in it. An I/O error of the log names no part: the disk
// may come back, and a member cannot take back that it has given up its id.
absl::Status DamageOf(DamagedPart part, absl::Status status);
// For an error of reading the log: damage of it if data is lost or missing. Any other error, such
// as a lack of descriptors, says nothing about the files and stays as it is; so does OK.
absl::Status LogDamage(absl::Status status);
// What is damaged by this error; nullopt: nothing is. DataLoss that names no part is the storage's.
std::optional<DamagedPart> PartDamagedBy(const absl::Status& status);

}  // namespace etcdd::server
