#pragma once

// Asks every endpoint, and makes one report of their answers.

#include "absl/status/statusor.h"
#include "cmd/etcddutl/doctor/examine.h"
#include "server/client/client.h"

namespace etcdd::utl {

// Asks all at once, and blocks. The errors are those of Examine.
absl::StatusOr<Findings> ExamineAll(const client::ClientOptions& options);

}  // namespace etcdd::utl
