#pragma once

// An object store under a prefix of a bucket (s3:// URLs), on S3 or a compatible server.
//
// Cancel() cannot end a call that hangs in the system's resolver; detached_store.h adds that.

#include <memory>

#include "server/backup/objects/object_store.h"
#include "server/backup/objects/s3/settings.h"

namespace etcdd::objects {

std::unique_ptr<ObjectStore> NewS3Store(S3Settings settings, const StoreOptions& options);

}  // namespace etcdd::objects
