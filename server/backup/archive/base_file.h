#pragma once

// Reads base backups. A base backup is a full copy of the state: a snapshot file in etcd's format
// (server/backup/backup_stream.h) with its checksum, compressed with zstd.
//
// The file consists of a header (header.h) and one zstd frame. `File::bytes` is the uncompressed
// size, checksum included. Reading blocks on the object store.

#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "server/backup/archive/names.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

// Decompresses `base`, and passes the snapshot file and its checksum to `take` in pieces of at most
// 1 MiB. Trust the pieces only if the result is OK. DataLoss names the corrupt file. Other errors
// are those of OpenFile and of `take`.
absl::Status ReadBasePieces(objects::ObjectStore& store, const File& base,
                            absl::FunctionRef<absl::Status(std::string_view piece)> take);

}  // namespace etcdd::archive
