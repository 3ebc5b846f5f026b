#pragma once

// Wraps an object store, and runs its calls on detached threads (ADR 0016). So Cancel() releases
// the callers even if a call hangs on a dead mount or in DNS, where nothing can interrupt it.

#include <memory>

#include "server/backup/objects/object_store.h"

namespace etcdd::objects {

// A call that hangs keeps `store` alive, so `store` must own all that it uses.
std::unique_ptr<ObjectStore> NewDetachedStore(std::unique_ptr<ObjectStore> store);

}  // namespace etcdd::objects
