#pragma once

// Puts a diagnosis in the order in which an operator should read it. A pure function.

#include "proto/overview.pb.h"

namespace etcdd::server {

// Sorts the conditions with the gravest cause first, fills in the answers, and writes the summary,
// which names each answer of no. Call it again after adding a condition. It needs only the fields
// that clients get, so it also completes the overview from a member of an earlier release.
void Summarize(v1::OverviewResponse* overview);

}  // namespace etcdd::server
