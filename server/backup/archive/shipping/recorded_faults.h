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

// Leaves out the files that are gone, and a failed test if a later base has passed one.
Faults RecordedFaults(const Catalog& catalog, const Timeline& timeline);

// What a member reports of a failed test that it knows only from its record.
absl::Status RecordedTestFailure(const Faults& faults);

// Writes and deletes records until they say `faults`. Blocks. Fails if a write does. A record that
// the store refuses to delete misleads a member only until its own check.
absl::Status RecordFaults(objects::ObjectStore& store, const Catalog& catalog,
                          const Timeline& timeline, const Faults& faults);

}  // namespace etcdd::archive
