#pragma once

// The files of a machine whose WAL has a disk of its own.

#include <algorithm>
#include <iterator>
#include <string>

#include "server/config/data_dir.h"
#include "tests/sim/sim_disk.h"

namespace etcdd::sim {

// Takes the WAL's directory from `wal`, and all other files from `data`.
inline SimDisk::Files TwoDisks(SimDisk::Files data, const SimDisk::Files& wal) {
  const std::string wal_dir = server::DataDir(data.dir).WalDir();
  const auto is_of_wal = [&](const auto& file) { return file.first.starts_with(wal_dir + "/"); };
  std::erase_if(data.contents, is_of_wal);
  std::ranges::copy_if(wal.contents, std::inserter(data.contents, data.contents.end()), is_of_wal);
  data.dirs.push_back(wal_dir);
  return data;
}

// Whether a member that has healed still has the files of the disk that it did not lose.
inline bool KeepsOtherDisk(const SimDisk::Files& healed, bool loses_wal) {
  const std::string aside = base::JoinPath(healed.dir, server::kRemovedMemberName);
  const auto is_kept = [&](const auto& file) {
    return file.first.starts_with(aside) && (loses_wal || file.first.ends_with(".wal"));
  };
  return loses_wal ? std::ranges::any_of(healed.backends, is_kept)
                   : std::ranges::any_of(healed.contents, is_kept);
}

}  // namespace etcdd::sim
