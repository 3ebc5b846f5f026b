#pragma once

// Follows what a process has synced below a directory, and makes the tree that a power loss would
// leave. As POSIX promises and no more: syncing a file keeps its bytes, syncing a directory keeps
// the names in it.
//
// Not thread-safe. A failure of the real disk ends the process by an exception.

#include <sys/types.h>

#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <vector>

namespace etcdd::testing {

class SyncedTree {
 public:
  using Path = std::filesystem::path;

  // What is below `root` counts as synced. `kept` is a new directory on the same file system.
  SyncedTree(Path root, Path kept);

  // Before `size` bytes at `offset` are overwritten or cut off.
  void BeforeChange(const Path& file, uint64_t offset, uint64_t size);
  void Sync(const Path& file_or_directory);
  // Creations, renames and removals reach the disk without a sync, as a journal often has it.
  void SyncAllNames();

  // Makes `result`; the files below `root` are of no use afterwards. `torn`: half of what was
  // appended since the last sync has reached the disk, and half of the first overwrite.
  void LosePower(const Path& result, bool torn);

 private:
  struct Overwritten {
    uint64_t offset = 0;
    std::string bytes;
  };
  // As of its last sync.
  struct Node {
    bool is_directory = false;
    std::map<std::string, Node*> names;
    Path link;  // of a file, in `kept`
    uint64_t size = 0;
    std::vector<Overwritten> overwritten;  // oldest first
  };

  Node& NodeOf(const Path& path);
  static void RollBack(const Node& file, bool torn);
  static void Build(const Node& node, const Path& path);

  const Path root_;
  const Path kept_;
  std::map<ino_t, Node> nodes_;
};

}  // namespace etcdd::testing
