#pragma once

// Keeps a member with another key, or with none, from writing to an archive. Blocks.

#include "absl/status/status.h"
#include "server/backup/archive/catalog.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

// Tests the key by reading the archive's origin records, or its newest files if no origin record is
// readable. FailedPrecondition: the encryption differs. Other errors are the object store's.
absl::Status CheckEncryption(objects::ObjectStore& store, const Catalog& catalog);

// Writes the record, and checks the archive again: two members may find it empty at the same time.
// If their keys differ, this deletes the record and fails.
absl::Status WriteOrigin(objects::ObjectStore& store, const Origin& origin);

}  // namespace etcdd::archive
