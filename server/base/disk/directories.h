#pragma once

// Work on directories that an operator may have provided. A mount point cannot be renamed or
// removed, a symbolic link must not be, and overlayfs renames no directory of a lower layer. So
// these functions move and remove what a directory holds, and leave the directory itself alone.
//
// Thread-safe. All functions block.

#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"

namespace etcdd::base {

// A new ext4 volume holds this directory, which only root may read.
inline constexpr char kLostAndFound[] = "lost+found";

// A FileSystem that has mounts or symbolic links implements this too.
class Volumes {
 public:
  virtual ~Volumes() = default;
  virtual bool IsVolume(const std::string& path) = 0;
};

// Whether `path` is a mount point or a symbolic link, and leads to a directory.
bool IsVolume(FileSystem& fs, const std::string& path);

// The names in `dir`; none if it is absent. Leaves out lost+found, volumes, and names that begin
// with "member.", which hold data that was set aside. The functions below leave those alone.
absl::StatusOr<std::vector<std::string>> Contents(FileSystem& fs, const std::string& dir);

// These three are durable when they return, but not atomic. After a crash, call them again.
absl::Status RemoveContents(FileSystem& fs, const std::string& dir);
// Creates `to` if there is something to move.
absl::Status MoveContents(FileSystem& fs, const std::string& from, const std::string& to);
// Copies the file if the two paths are on different volumes.
absl::Status MoveFile(FileSystem& fs, const std::string& from, const std::string& to);

// Creates `dir` and its missing parents, and makes their names durable.
absl::Status CreateDirsDurably(FileSystem& fs, const std::string& dir);

}  // namespace etcdd::base
