#pragma once

// Gives entries their times, and uploads them as one log file. Blocks.

#include <cstdint>
#include <optional>
#include <vector>

#include "absl/status/statusor.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/archive/shipping/context.h"
#include "server/backup/archive/shipping/marks.h"

namespace etcdd::archive {

struct LogUpload {
  Tail previous;
  std::vector<raft::Entry> entries;
  std::vector<Mark> marks;  // of these entries
  Rules rules;
  Options::EarlierRun earlier_run;
  uint32_t tag = 0;
  uint32_t step_tag = 0;
  std::optional<File> last_step;  // the last FileKind::kClockStep that this member has written
};

struct UploadedLog {
  Tail tail;
  File file;
  std::optional<File> last_step;
};

// Times never decrease in a log file. If the clock went back, this first uploads a kClockStep file.
absl::StatusOr<UploadedLog> UploadLog(objects::ObjectStore& store, LogUpload upload);

}  // namespace etcdd::archive
