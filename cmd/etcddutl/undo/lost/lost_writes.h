#pragma once

// Lists the writes that an old history has and the running cluster lacks, and puts back those whose
// keys the cluster has not changed since. Blocks.

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "cmd/etcddutl/archive/open_archive.h"
#include "server/client/client.h"

namespace etcdd::undo {

struct LostWritesFlags {
  utl::ArchiveFlags archive;  // its URL may be empty if `old_data_dir` is given
  std::string old_data_dir;
  std::string old_wal_dir;
  std::optional<int64_t> branch_revision;
  std::string prefix;
  bool put_back = false;
  bool without_lease = false;
  bool include_unchecked = false;
  std::string scratch_dir;
};

// Aborted: `put_back` has left work that another run or the operator must do.
absl::Status LostWrites(const LostWritesFlags& flags, client::Client& client,
                        const std::string& form);

}  // namespace etcdd::undo
