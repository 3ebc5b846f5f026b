#pragma once

// A scratch file that is compressed on disk, and can be read at any offset. An unpacked base backup
// can be a hundred times the size of its database.

#include <memory>

#include "server/base/file_system.h"

namespace etcdd::replay {

// Stores its content in the empty `file`. Writes must append, and an error of a write is final.
// The last block and the index stay in memory (64 KiB per GiB), so nothing else can read `file`.
// Sync writes out the complete blocks. Truncate, Preallocate and TryLock return Unimplemented.
std::unique_ptr<base::File> NewCompressedFile(std::unique_ptr<base::File> file);

}  // namespace etcdd::replay
