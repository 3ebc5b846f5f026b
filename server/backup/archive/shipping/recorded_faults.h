#pragma once

// Reads and updates the fault records (fault_record.h) of a timeline and its superseded ancestors.
//
// Thread-safe.

#include <set>
#include <string>

#include "absl/status/status.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

// Each text is the name of a file.
struct Faults {
  std::set<std::string> damaged;
  std::string failed_base;  // empty: the last restore test has not failed
};

// Returns the recorded faults that still apply. It omits deleted files, and a failed restore test
// if a later base backup has passed one.
Faults RecordedFaults(const Catalog& catalog, const Timeline& timeline);

// The error to report for the failed restore test in `faults`; OK if there is none.
absl::Status RecordedTestFailure(const Faults& faults);

// Updates the archive's fault records to match `faults`. Blocks. Fails if a write fails. It ignores
// a failed deletion, because a member trusts a record only until it has checked the file.
absl::Status RecordFaults(objects::ObjectStore& store, const Catalog& catalog,
                          const Timeline& timeline, const Faults& faults);

}  // namespace etcdd::archive
