#pragma once

// Hashes of the state at one position. The live cluster records them in the archive, and a restore
// to that position must arrive at the same.
//
// Thread-safe. All functions block.

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "mvcc/store/store.h"
#include "server/backup/archive/names.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

struct StateHash {
  int64_t revision = 0;
  int64_t compact_revision = -1;
  uint32_t keys = 0;    // HashKV at `revision`
  uint32_t others = 0;  // of the records of leases, users and roles

  std::string ToString() const;
  friend bool operator==(const StateHash&, const StateHash&) = default;
};

// Hashes the state at `revision`. `view` and `compact_revision` must have been taken at that
// revision. Aborted: the store was compacted since.
absl::StatusOr<StateHash> HashState(const mvcc::Store& store, const mvcc::View& view,
                                    int64_t revision, int64_t compact_revision);
// Hashes the current state. Requires: nothing changes the store meanwhile.
absl::StatusOr<StateHash> HashState(const mvcc::Store& store);

// The bytes of a file of the kind kHash.
std::string EncodeHashFile(const File& file, const StateHash& hash);
// Fails as OpenFile does.
absl::StatusOr<StateHash> ReadHashFile(objects::ObjectStore& store, const File& file);

}  // namespace etcdd::archive
