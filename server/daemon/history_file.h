#pragma once

// Keeps the ages of the history (upkeep/history_samples.h) in member/snap/etcdd.ages for the next
// start. An outdated file is still true, since history only gets older. So a write may fail or be
// lost, and releases up to 1.4 may run in between: they ignore the file.
//
// A restore or a failover gives revisions a new meaning. So the file names the cluster id and the
// bootstrap id, and counts only while the directory has both.
//
// Confined to the loop.

#include <cstdint>
#include <string>
#include <utility>

#include "server/base/file_system.h"
#include "server/base/lifetime.h"
#include "server/base/strand.h"
#include "server/config/data_dir.h"

namespace etcdd::server {

class HistoryFile {
 public:
  // Borrowed. They outlive this object, and `fs` outlives the tasks of `background` too.
  struct Parts {
    base::FileSystem* fs = nullptr;
    base::Strand* loop = nullptr;
    base::Executor* background = nullptr;
  };
  HistoryFile(const Parts& parts, DataDir dir, uint64_t cluster_id)
      : parts_(parts), dir_(std::move(dir)), cluster_id_(cluster_id) {}

  // Blocks. Returns an empty text if the file is missing or corrupt, or is of another history.
  std::string Read() const;
  // Replaces the file in the background, and logs a failure. Does nothing while a write is under
  // way, or if the file has this text already.
  void Write(std::string text);
  // Removes the file in the background, which also works on a full disk.
  void Remove();

 private:
  const Parts parts_;
  const DataDir dir_;
  const uint64_t cluster_id_;

  std::string written_;
  bool is_writing_ = false;
  bool has_failed_ = false;  // the last write
  base::Lifetime lifetime_;
};

}  // namespace etcdd::server
