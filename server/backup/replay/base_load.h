#pragma once

// Loads a base backup from the archive into a new database, the first step of a restore. Blocks.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "mvcc/bolt/file_reader.h"
#include "server/backup/archive/names.h"
#include "server/backup/replay/replay_options.h"

namespace etcdd::replay {

// Passes the bbolt database in `base` to `take`, piece by piece, and then verifies its SHA-256.
// DataLoss names the base backup. Other errors are those of the object store and of `take`.
absl::Status ReadBase(objects::ObjectStore& store, const archive::File& base,
                      absl::FunctionRef<absl::Status(std::string_view piece)> take);

// Downloads that database into a compressed scratch file, and opens it. The file at `path` is
// unlinked at once, so destroying the reader frees its space. Fails as ReadBase or the disk does.
absl::StatusOr<std::unique_ptr<bolt::FileReader>> UnpackBase(
    const ReplayOptions& place, const archive::File& base, const std::string& path,
    absl::FunctionRef<absl::Status(uint64_t done_bytes)> progress);

// Creates a backend from `base` in the new directory `path`, with a scratch file beside it.
// `progress` gets the bytes processed so far, in the end about twice `base.bytes`. OutOfMemory: the
// keys and their history would not fit into ReplayOptions::memory_bytes.
absl::StatusOr<std::shared_ptr<mvcc::Backend>> LoadBase(
    const ReplayOptions& place, const archive::File& base, const std::string& path,
    absl::FunctionRef<absl::Status(uint64_t done_bytes)> progress);

}  // namespace etcdd::replay
