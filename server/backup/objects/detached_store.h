#pragma once

// Nothing interrupts a call on a dead mount or in the system's resolver. This store makes the calls
// of another one on detached threads (ADR 0016), so that Cancel() frees their callers.

#include <memory>

#include "server/backup/objects/object_store.h"

namespace etcdd::objects {

// A call that hangs keeps `store` alive, so `store` must own all that it uses.
std::unique_ptr<ObjectStore> NewDetachedStore(std::unique_ptr<ObjectStore> store);

}  // namespace etcdd::objects
