#pragma once

// What both restores do with the data directory on this machine: its owner, and its old data.

#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "cmd/etcddutl/commands.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::utl {

// Has `make` make the member that `flags` name, in the free directory that it is given. Returns
// where old data was set aside; empty: there was none.
absl::StatusOr<std::string> RestoreInto(
    const RestoreFlags& flags,
    absl::FunctionRef<absl::Status(base::FileSystem& fs, const server::DataDir& dir)> make);

}  // namespace etcdd::utl
