#pragma once

// Finishes a health report for the operator: sorts it, and writes its first line. A pure function.

#include "proto/overview.pb.h"

namespace etcdd::server {

// Sorts the conditions with the most serious cause first, fills in the answers (answers.h), and
// writes the summary, which mentions each answer that is "no". Call it again after adding a
// condition. It needs only the fields that clients get, so it also completes the report from a
// member of an earlier release.
void Summarize(v1::OverviewResponse* overview);

}  // namespace etcdd::server
