#pragma once

// Reads and writes member/etcdd.id: the random member id under which a member without a usable WAL
// will join or found a cluster. The file is durable before a peer hears of the id, and is removed
// before raft uses the new WAL. So no id is used for two WALs, and a member that has lost its disk
// never comes back under its former id.
//
// Blocks. Requires: this process has locked the directory.

#include <cstdint>
#include <string>

#include "absl/status/statusor.h"
#include "absl/strings/str_cat.h"
#include "server/base/disk/files.h"
#include "server/base/random.h"
#include "server/base/status_macros.h"
#include "server/config/config.h"
#include "server/config/data_dir.h"
#include "server/config/file_names.h"
#include "server/membership/member.h"

namespace etcdd::server {

inline std::string DirectoryIdPath(const DataDir& dir) {
  return base::JoinPath(dir.MemberDir(), kDirectoryIdName);
}

// Returns the stored id, or 0 if the file is missing, corrupt, or was made for another --name.
inline uint64_t ReadDirectoryId(base::FileSystem& fs, const Config& config) {
  const auto file = base::ReadFile(fs, DirectoryIdPath(DataDir(config.data_dir)));
  const std::string text = base::WithoutChecksum(file.value_or("")).value_or("");
  const uint64_t id = membership::MemberIdFromText(text.substr(0, text.find(' ')));
  return text == absl::StrCat(absl::Hex(id), " ", config.name) ? id : 0;
}

// Returns the stored id. If there is none, or it equals `spent` (an id that must not be used
// again), this saves a new random id durably and returns that.
inline absl::StatusOr<uint64_t> OpenDirectoryId(base::FileSystem& fs, const Config& config,
                                                base::Random& random, uint64_t spent) {
  uint64_t id = ReadDirectoryId(fs, config);
  if (id != 0 && id != spent) return id;
  // Raft reserves 0 and the highest ids.
  id = 1 + random.Uniform(UINT64_MAX - 3);
  const std::string text = base::WithChecksum(absl::StrCat(absl::Hex(id), " ", config.name));
  ETCDD_RETURN_IF_ERROR(base::WriteDurably(fs, DirectoryIdPath(DataDir(config.data_dir)), text));
  return id;
}

}  // namespace etcdd::server
