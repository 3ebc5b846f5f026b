#pragma once

// A base of an archive becomes a storage. Blocks.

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

// Gives `take` the database in a base, piece by piece, and then compares its checksum.
// DataLoss names the base. Other errors are those of the store and of `take`.
absl::Status ReadBase(objects::ObjectStore& store, const archive::File& base,
                      absl::FunctionRef<absl::Status(std::string_view piece)> take);

// Writes that database to a compressed file at `path`, which is gone with the result.
// Fails as ReadBase does.
absl::StatusOr<std::unique_ptr<bolt::FileReader>> UnpackBase(
    const ReplayOptions& place, const archive::File& base, const std::string& path,
    absl::FunctionRef<absl::Status(uint64_t done_bytes)> progress);

// Makes a backend in the new directory `path`. For a while that file lies beside it.
// `progress` hears of the bytes so far, which end at about twice the base's.
// OutOfMemory: a store could not be opened on it within ReplayOptions::memory_bytes.
absl::StatusOr<std::shared_ptr<mvcc::Backend>> LoadBase(
    const ReplayOptions& place, const archive::File& base, const std::string& path,
    absl::FunctionRef<absl::Status(uint64_t done_bytes)> progress);

}  // namespace etcdd::replay
