#pragma once

// Bases: a backup of etcd (server/backup/backup_stream.h) with its checksum, packed by zstd.
//
// A base is a header without numbers and one frame. `File::bytes` counts the backup and its
// checksum. Reading blocks on the store.

#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "server/backup/archive/names.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

// Gives `take` the backup in a base, with its checksum, in pieces of at most a MiB. Only OK shows
// that all was whole. DataLoss names the file. Other errors are those of OpenFile and of `take`.
absl::Status ReadBasePieces(objects::ObjectStore& store, const File& base,
                            absl::FunctionRef<absl::Status(std::string_view piece)> take);

}  // namespace etcdd::archive
