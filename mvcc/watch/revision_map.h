#pragma once

// Says which parts of one long revision may hold the keys of a range. With it, a watch of a few
// keys reads a few records, and not the whole revision.
//
// A long revision deletes ranges or the keys of leases, so its keys ascend in a few runs. The map
// keeps every 32nd key of each run.
//
// Immutable once it is made.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "mvcc/watch/history_reader.h"
#include "mvcc/watch/watcher_group.h"

namespace etcdd::mvcc {

class RevisionMap {
 public:
  // The sub revisions [begin, end).
  struct Part {
    int64_t begin = 0;
    int64_t end = 0;
  };

  // Scans the revision, and blocks on the disk. Fails as HistoryReader::Scan does.
  static absl::StatusOr<std::shared_ptr<const RevisionMap>> Read(const HistoryReader& history,
                                                                 int64_t revision);

  // The parts hold every event in any of the ranges. They ascend, and do not overlap.
  std::vector<Part> PartsFor(const std::vector<const KeyRange*>& ranges) const;

 private:
  struct Mark {
    std::string key;
    int64_t sub = 0;
  };
  struct Run {
    std::vector<Mark> marks;  // the first one begins the run
    std::string last_key;
    int64_t end = 0;
  };

  std::vector<Run> runs_;
  // From here on the keys are in no order that helps, so every range gets them.
  int64_t unmapped_from_ = INT64_MAX;
};

}  // namespace etcdd::mvcc
