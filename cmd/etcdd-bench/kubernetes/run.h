#pragma once

// `etcdd-bench kubernetes` from its beginning to its end.

#include "absl/status/statusor.h"
#include "cmd/etcdd-bench/kubernetes/plan.h"
#include "cmd/etcdd-bench/options.h"
#include "cmd/etcdd-bench/report.h"

namespace etcdd::bench::kubernetes {

// Prints a line of JSON when the objects are loaded, one when the run begins, and in the end one
// for each second. Returns the summary, also of a run that ended early; an error means that the
// run could not begin. Of `options` only the files of TLS count.
absl::StatusOr<Report> Run(const Options& options, const Plan& plan);

}  // namespace etcdd::bench::kubernetes
