#pragma once

// Tells an edit of the directory from an older copy of it. Both differ from a machine. But only the
// older copy has never seen what the machine has, so each member's folder records that.
//
// A job that applies a fresh checkout and discards it never keeps the record. So a file that
// somebody has edited since the record counts as an edit, unless it is a key whose loss is final.
//
// Thread-compatible.

#include <map>
#include <set>
#include <string>
#include <vector>

namespace etcdd::utl::cluster {

// The hash of each file, by its name.
using FileHashes = std::map<std::string, std::string>;

class LastSeen {
 public:
  explicit LastSeen(const std::string& text = "");
  std::string Text() const;

  // The files that the folder would replace, that another copy has installed, and that this copy
  // has not edited.
  std::vector<std::string> InstalledByOthers(const FileHashes& machine,
                                             const FileHashes& folder) const;
  // The files that the folder would replace, and of which it has no record at all.
  std::vector<std::string> Unknown(const FileHashes& machine, const FileHashes& folder) const;
  // The files that the folder would replace although it has never seen the machine's version.
  std::vector<std::string> Unseen(const FileHashes& machine, const FileHashes& folder) const;

  void NoteMatches(const FileHashes& machine, const FileHashes& folder);
  // Call it before an install, which may end with either version of each file.
  void NoteInstall(const FileHashes& machine, const FileHashes& folder);

 private:
  std::map<std::string, std::set<std::string>> hashes_;  // by file
};

}  // namespace etcdd::utl::cluster
