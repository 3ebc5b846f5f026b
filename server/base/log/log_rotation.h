#pragma once

// A log file that is put aside when it has grown, as etcd does it with --enable-log-rotation: the
// lines go to etcd.log, older ones are in etcd-2026-01-31T09-30-00.000.log, perhaps with .gz, and
// of those only so many are kept, for so long.
//
// A line that cannot be written (the disk is full) is lost: no server stops for its log.
//
// Thread-safe.

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/synchronization/mutex.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/base/strand.h"

namespace etcdd::base {

struct LogRotation {
  uint64_t file_bytes_max = 100 << 20;
  int64_t age_days_max = 0;  // of old files; 0: no limit
  int64_t files_max = 0;     // old ones; 0: no limit
  bool local_time = false;   // in the names of old files; otherwise UTC
  bool compress = false;     // old files, with gzip
};

class RotatingLogFile {
 public:
  // All outlive the file. Old files are looked after on `background`.
  struct Parts {
    FileSystem* fs = nullptr;
    const Clock* clock = nullptr;
    Strand* background = nullptr;
  };
  // Goes on in an existing file.
  static absl::StatusOr<std::unique_ptr<RotatingLogFile>> Open(const Parts& parts, std::string path,
                                                               const LogRotation& rotation);

  // Appends `line` and a new line. A line longer than the largest file gets one of its own.
  void Write(std::string_view line) ABSL_LOCKS_EXCLUDED(mu_);

 private:
  RotatingLogFile(const Parts& parts, std::string path, const LogRotation& rotation);

  void Rotate() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mu_);
  std::string FreeOldPath() const;
  // Removes and compresses old files.
  void TidyLater();

  const Parts parts_;
  const std::string path_;
  const LogRotation rotation_;

  absl::Mutex mu_;
  std::unique_ptr<File> file_ ABSL_GUARDED_BY(mu_);
  uint64_t size_ ABSL_GUARDED_BY(mu_) = 0;
};

// The old files of the log at `path` that are not compressed, oldest first. Their times are UTC.
absl::StatusOr<std::vector<std::string>> OldLogPaths(FileSystem& fs, const std::string& path);
// The path for one more. It comes after all of `old_paths`, also if the clock was set back.
std::string NextOldLogPath(const std::string& path, const std::vector<std::string>& old_paths,
                           absl::Time now);

}  // namespace etcdd::base
