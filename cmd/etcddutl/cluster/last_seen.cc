#include "cmd/etcddutl/cluster/last_seen.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/init/layout.h"

namespace etcdd::utl::cluster {
namespace {

std::vector<std::string> Replaced(const FileHashes& machine, const FileHashes& folder) {
  std::vector<std::string> files;
  for (const auto& [file, hash] : machine) {
    if (folder.contains(file) && folder.at(file) != hash) files.push_back(file);
  }
  return files;
}

}  // namespace

LastSeen::LastSeen(const std::string& text) {
  for (const absl::string_view line : absl::StrSplit(text, '\n')) {
    const std::vector<std::string> words =
        absl::StrSplit(line, absl::ByAnyChar(" \r"), absl::SkipEmpty());
    if (words.size() == 2) hashes_[words[0]].insert(words[1]);
  }
}

std::string LastSeen::Text() const {
  std::string text;
  for (const auto& [file, hashes] : hashes_) {
    for (const std::string& hash : hashes) absl::StrAppend(&text, file, " ", hash, "\n");
  }
  return text;
}

std::vector<std::string> LastSeen::InstalledByOthers(const FileHashes& machine,
                                                     const FileHashes& folder) const {
  std::vector<std::string> files = Unseen(machine, folder);
  std::erase_if(files, [&](const std::string& file) {
    if (!hashes_.contains(file)) return true;
    const bool is_key = file == init::kPeerSecret || file == init::kBackupKey;
    return !is_key && !hashes_.at(file).contains(folder.at(file));
  });
  return files;
}

std::vector<std::string> LastSeen::Unseen(const FileHashes& machine,
                                          const FileHashes& folder) const {
  std::vector<std::string> files = Replaced(machine, folder);
  std::erase_if(files, [&](const std::string& file) {
    return hashes_.contains(file) && hashes_.at(file).contains(machine.at(file));
  });
  return files;
}

std::vector<std::string> LastSeen::Unknown(const FileHashes& machine,
                                           const FileHashes& folder) const {
  std::vector<std::string> files = Replaced(machine, folder);
  std::erase_if(files, [this](const std::string& file) { return hashes_.contains(file); });
  return files;
}

void LastSeen::NoteMatches(const FileHashes& machine, const FileHashes& folder) {
  for (const auto& [file, hash] : machine) {
    if (folder.contains(file) && folder.at(file) == hash) hashes_[file] = {hash};
  }
}

void LastSeen::NoteInstall(const FileHashes& machine, const FileHashes& folder) {
  for (const auto& [file, hash] : folder) {
    hashes_[file] = {hash};
    if (machine.contains(file)) hashes_[file].insert(machine.at(file));
  }
}

}  // namespace etcdd::utl::cluster
