#pragma once

// An object store in a directory (file:// URLs), which several processes may share.
//
// A writer fills a file in the folder `.unfinished`, syncs it, renames it and syncs the folders. If
// `.unfinished` disappears after the store has seen it, the volume counts as unmounted: calls fail,
// and nothing is recreated. A copy of a store can be read without that folder.
//
// Cancel() cannot end a call that hangs in the kernel; detached_store.h adds that.

#include <memory>
#include <string>

#include "server/backup/objects/object_store.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/random.h"

namespace etcdd::objects {

// `path` is absolute and has no slash at its end. The store shares `fs` and `clock` because a call
// that hangs may outlive their other users.
std::unique_ptr<ObjectStore> NewDirectoryStore(std::string path,
                                               std::shared_ptr<base::FileSystem> fs,
                                               std::shared_ptr<const base::Clock> clock,
                                               std::unique_ptr<base::Random> random,
                                               bool must_exist = false);

}  // namespace etcdd::objects
