#pragma once

// Tells whether two members of one cluster have committed different writes. Raft rules that out,
// unless the disks of a quorum were rolled back.
//
// Pure functions.

#include "proto/overview.pb.h"

namespace etcdd::server {

// Compares committed entries only, so a member that lags or keeps the uncommitted entries of a
// deposed leader has not diverged. False if either has sent none, as 1.4.0 and earlier do.
bool LogsDiverge(const v1::Vitals& one, const v1::Vitals& other);

// Whether one has reached a higher revision without applying more entries. This also shows a
// divergence whose entries have left the logs.
bool RevisionsDiverge(const v1::Vitals& one, const v1::Vitals& other);

}  // namespace etcdd::server
