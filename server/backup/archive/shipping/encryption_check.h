#pragma once

// Keeps a member with another key, or with none, from writing to an archive. Blocks.

#include "absl/status/status.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

// OK if `store` reads the archive's origin records, or its newest files if it gives no origin.
// FailedPrecondition: their encryption is not that of `store`. Other errors are the store's.
absl::Status CheckEncryption(objects::ObjectStore& store, const Catalog& catalog);

// Writes the record, and checks the archive again: two members may find it empty at the same time.
// If their keys differ, this deletes the record and fails.
absl::Status WriteOrigin(objects::ObjectStore& store, const Origin& origin);

}  // namespace etcdd::archive
