#include "tests/faulty_disk/synced_tree.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <fstream>
#include <utility>

namespace etcdd::testing {

namespace fs = std::filesystem;

constexpr uint64_t kSectorBytes = 512;

SyncedTree::SyncedTree(Path root, Path kept) : root_(std::move(root)), kept_(std::move(kept)) {
  fs::create_directory(kept_);
  Sync(root_);
  for (const auto& entry : fs::recursive_directory_iterator(root_)) Sync(entry);
}

SyncedTree::Node& SyncedTree::NodeOf(const Path& path) {
  struct stat facts {};
  stat(path.c_str(), &facts);
  const auto [place, is_new] = nodes_.try_emplace(facts.st_ino);
  Node& node = place->second;
  if (!is_new) return node;
  node.is_directory = S_ISDIR(facts.st_mode);
  // The descriptor or the link keeps the inode's number from being used again.
  if (node.is_directory) {
    open(path.c_str(), O_PATH | O_CLOEXEC);
  } else {
    node.link = kept_ / std::to_string(facts.st_ino);
    fs::create_hard_link(path, node.link);
  }
  return node;
}

void SyncedTree::BeforeChange(const Path& file, uint64_t offset, uint64_t size) {
  if (!fs::exists(file)) return;
  Node& node = NodeOf(file);
  if (offset >= node.size) return;
  std::string bytes(std::min(size, node.size - offset), '\0');
  std::ifstream(node.link)
      .seekg(static_cast<std::streamoff>(offset))
      .read(bytes.data(), std::ssize(bytes));
  node.overwritten.push_back({offset, std::move(bytes)});
}

void SyncedTree::Sync(const Path& file_or_directory) {
  if (!fs::exists(file_or_directory)) return;
  Node& node = NodeOf(file_or_directory);
  if (!node.is_directory) {
    node.size = fs::file_size(node.link);
    node.overwritten.clear();
    return;
  }
  node.names.clear();
  for (const auto& entry : fs::directory_iterator(file_or_directory)) {
    node.names[entry.path().filename()] = &NodeOf(entry);
  }
}

void SyncedTree::SyncAllNames() {
  Sync(root_);
  for (const auto& entry : fs::recursive_directory_iterator(root_)) {
    if (entry.is_directory()) Sync(entry);
  }
}

void SyncedTree::LosePower(const Path& result, bool torn) {
  for (const auto& [number, node] : nodes_) {
    if (!node.is_directory) RollBack(node, torn);
  }
  Build(NodeOf(root_), result);
}

void SyncedTree::RollBack(const Node& file, bool torn) {
  const uint64_t appended = std::max<uint64_t>(fs::file_size(file.link), file.size) - file.size;
  fs::resize_file(file.link, file.size + (torn ? appended / 2 : 0));
  std::fstream stream(file.link);
  for (auto old = file.overwritten.rbegin(); old != file.overwritten.rend(); ++old) {
    uint64_t kept = 0;  // of the oldest write, up to the end of a sector
    if (torn && old + 1 == file.overwritten.rend()) {
      const uint64_t middle = (old->offset + old->bytes.size() / 2) / kSectorBytes * kSectorBytes;
      kept = std::max(middle, old->offset) - old->offset;
    }
    stream.seekp(static_cast<std::streamoff>(old->offset + kept)) << old->bytes.substr(kept);
  }
}

void SyncedTree::Build(const Node& node, const Path& path) {
  if (!node.is_directory) return fs::create_hard_link(node.link, path);
  fs::create_directory(path);
  for (const auto& [name, child] : node.names) Build(*child, path / name);
}

}  // namespace etcdd::testing
