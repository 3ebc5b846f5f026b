#include "cmd/etcddutl/init/file_hashes.h"

#include <string_view>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/init/settings.h"
#include "server/backup/objects/digests.h"

namespace etcdd::utl::init {

std::string HashOfText(const std::string& text) {
  return absl::BytesToHexString(objects::Sha256(text));
}

std::map<std::string, std::string> HashesOfFolder(
    const std::map<std::string, std::string>& folder) {
  std::map<std::string, std::string> hashes;
  for (const char* file : kReplaceableFiles) {
    if (!folder.contains(file)) continue;
    const bool is_settings = std::string_view(file) == kMemberSettings;
    hashes[file] = HashOfText(is_settings ? PlainSettingsText(folder.at(file)) : folder.at(file));
  }
  return hashes;
}

std::string NewLastSeen(const std::map<std::string, std::string>& folder) {
  const auto hashes = HashesOfFolder(folder);
  std::string text;
  for (const char* file : kReplaceableFiles) {
    absl::StrAppend(&text, file, " ", hashes.contains(file) ? hashes.at(file) : "none", "\n");
  }
  return text;
}

std::string WithVersionsIn(const std::map<std::string, std::string>& folder,
                           std::string last_seen) {
  if (!last_seen.empty() && !last_seen.ends_with('\n')) last_seen += '\n';
  for (const auto& [file, hash] : HashesOfFolder(folder)) {
    const std::string line = absl::StrCat(file, " ", hash);
    if (!absl::StrContains(last_seen, file + " ") || absl::StrContains(last_seen, line)) continue;
    absl::StrAppend(&last_seen, line, "\n");
  }
  return last_seen;
}

}  // namespace etcdd::utl::init
