#pragma once

// Says what a restore discards, for its plan.
//
// Thread-safe: no state.

#include <cstdint>
#include <optional>
#include <string>

#include "absl/time/time.h"

namespace etcdd::utl {

struct RestoreLoss {
  int64_t restored_revision = 0;
  int64_t cluster_revision = 0;            // of the old cluster or its data; up to 1: not known
  int64_t archived_revision = 0;           // the newest of the timeline; 0: there is none
  std::optional<absl::Duration> age = {};  // of the restored state; a snapshot file has none
  bool is_exact = true;
};

// For example, "237 revisions and 4 minutes, up to revision 239".
std::string LossText(const RestoreLoss& loss);

}  // namespace etcdd::utl
