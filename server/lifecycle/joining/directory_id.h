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
#include "server/membership/member.h"

namespace etcdd::joining {

inline std::string DirectoryIdPath(const server::DataDir& dir) {
  return base::JoinPath(dir.MemberDir(), "etcdd.id");
}

// Chooses another id if the file is missing or corrupt, was made for another --name, or holds
// `spent`.
inline absl::StatusOr<uint64_t> OpenDirectoryId(base::FileSystem& fs, const server::Config& config,
                                                base::Random& random, uint64_t spent) {
  const std::string path = DirectoryIdPath(server::DataDir(config.data_dir));
  const auto text_of = [&](uint64_t id) { return absl::StrCat(absl::Hex(id), " ", config.name); };
  const std::string text =
      base::WithoutChecksum(base::ReadFile(fs, path).value_or("")).value_or("");
  uint64_t id = membership::MemberIdFromText(text.substr(0, text.find(' ')));
  if (id != 0 && id != spent && text == text_of(id)) return id;
  // Raft reserves 0 and the highest ids.
  id = 1 + random.Uniform(UINT64_MAX - 3);
  ETCDD_RETURN_IF_ERROR(base::WriteDurably(fs, path, base::WithChecksum(text_of(id))));
  return id;
}

}  // namespace etcdd::joining
