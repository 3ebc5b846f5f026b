#pragma once

// The file member/etcdd.id: the random member id that a directory has chosen for its next log. The
// file is durable before a peer hears of the id, and goes before that log is used. So no id starts
// two logs, and a lost disk never comes back under its former id.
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
#include "server/datadir/file_names.h"
#include "server/membership/member.h"

namespace etcdd::server {

inline std::string DirectoryIdPath(const DataDir& dir) {
  return base::JoinPath(dir.MemberDir(), kDirectoryIdName);
}

// 0: the file is missing or corrupt, or was made for another --name.
inline uint64_t ReadDirectoryId(base::FileSystem& fs, const Config& config) {
  const auto file = base::ReadFile(fs, DirectoryIdPath(DataDir(config.data_dir)));
  const std::string text = base::WithoutChecksum(file.value_or("")).value_or("");
  const uint64_t id = membership::MemberIdFromText(text.substr(0, text.find(' ')));
  return text == absl::StrCat(absl::Hex(id), " ", config.name) ? id : 0;
}

// Chooses another id if there is none, or it is `spent`.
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
