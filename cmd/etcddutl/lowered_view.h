#pragma once

// A backup for an older etcd: it refuses to start on data whose cluster or storage version is above
// its own (backend-schema.md section 3). Only those two records differ; keys stay as they are.

#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "server/membership/cluster_version.h"

namespace etcdd::utl {

// `target`: "3.5" or "3.5.0", from 3.4 on. InvalidArgument for anything else.
absl::StatusOr<membership::Version> ParseTargetVersion(const std::string& target);
absl::StatusOr<std::unique_ptr<const mvcc::View>> LowerVersion(
    std::unique_ptr<const mvcc::View> view, const std::string& target);

}  // namespace etcdd::utl
