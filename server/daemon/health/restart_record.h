#pragma once

// Remembers a member's recent restarts, and which of them followed a crash. The record is the
// content of the data directory's lock file, which nothing else reads. It serves only the health
// report, so it is not synced, and a record that is missing or corrupt counts as empty.
//
// Used by one thread at a time.

#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "proto/overview.pb.h"
#include "server/base/condition.h"
#include "server/base/file_system.h"

namespace etcdd::server {

class RestartRecord {
 public:
  // `fs` outlives this object.
  RestartRecord(base::FileSystem* fs, std::string path) : fs_(*fs), path_(std::move(path)) {}

  // Both block, and only log an error. Requires: this process holds the lock.
  void RecordStart(absl::Time now);
  void RecordPlannedStop() { Write(/*is_running=*/false); }

  void AddCounts(absl::Time now, v1::LastHour* hour) const;
  // Adds a condition for repeated crashes since the last planned restart.
  void Report(absl::Time now, base::Conditions* out) const;

 private:
  struct Restart {
    absl::Time time;
    bool follows_crash = false;
  };

  std::vector<Restart> OfLastHour(absl::Time now) const;
  void Write(bool is_running);

  base::FileSystem& fs_;
  const std::string path_;
  std::vector<Restart> restarts_;  // the oldest first
};

}  // namespace etcdd::server
