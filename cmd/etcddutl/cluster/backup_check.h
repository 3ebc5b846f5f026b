#pragma once

// Tells whether each member's backup works, from a dry run that the member has just made with its
// own settings and credentials.
//
// Thread-safe: no state.

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "proto/overview.pb.h"

namespace etcdd::utl::cluster {

struct BackupCheck {
  // From the best to the worst.
  enum class Result { kWorks, kNotChecked, kFails };

  Result result = Result::kWorks;  // also for a member without a backup
  std::string fault;               // the rest of a sentence about the member
};

// For a member whose settings name an archive. `overview` is from GetCheckedOverview.
BackupCheck BackupCheckOf(const absl::StatusOr<v1::OverviewResponse>& overview, uint64_t member_id);

}  // namespace etcdd::utl::cluster
