#pragma once

// The audit log's file, and the old ones beside it (base/log/log_rotation.h has their names).
//
// Lines stay in memory until they are synced. After a failure the same bytes are written to the
// same place again, so a full or failing disk leaves no hole in the chain.
//
// Calls block. Confined to one thread at a time.

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/clock.h"
#include "server/base/file_system.h"
#include "server/rpc/audit/chain.h"
#include "server/rpc/audit/event.h"

namespace etcdd::audit {

// So many bytes are synced at once, without being asked for.
inline constexpr size_t kUnsyncedBytesMax = 4 << 20;

struct FileOptions {
  std::string path;
  uint64_t file_bytes_max = 100 << 20;  // a file ends with the line that reaches this
  uint64_t old_files_max = 10;
};

class Writer {
 public:
  // Goes on with the chain that is there. Its first line names the member, and `revision` if the
  // log knows no other. Errors: the file cannot be opened or read, another process has it, or it
  // is no audit log. `fs` and `clock` must outlive the writer.
  static absl::StatusOr<std::unique_ptr<Writer>> Open(base::FileSystem* fs,
                                                      const base::Clock* clock, FileOptions options,
                                                      std::string member, int64_t revision);

  // Of the last change that the log had when it was opened. Nothing: that is not known.
  std::optional<int64_t> found_revision() const { return found_revision_; }

  // May be called from any thread.
  const std::string& path() const { return options_.path; }

  // Makes lines of the events. Only memory is touched.
  void Add(const Batch& batch);
  // Writes all lines. After an error the next call tries again.
  absl::Status Write(bool sync);

 private:
  // The lines of one file that are not synced.
  struct Part {
    uint64_t offset = 0;
    std::string text;
    size_t written = 0;  // of the text
  };

  Writer(base::FileSystem* fs, const base::Clock* clock, FileOptions options, std::string member);

  absl::Status OpenFile();
  // Returns the torn line at the end, if there is one.
  absl::StatusOr<std::string> FindEnd();
  void AddOpening(std::string_view method, std::string torn);
  absl::Status WritePart(Part& part, bool sync);
  absl::Status PutFileAside();

  base::FileSystem* const fs_;
  const base::Clock* const clock_;
  const FileOptions options_;
  const std::string member_;
  std::optional<int64_t> found_revision_;

  Chain chain_;
  int64_t revision_ = 0;              // of the last change
  std::unique_ptr<base::File> file_;  // of the first part; null in the middle of a rotation
  bool has_durable_name_ = false;
  std::deque<Part> parts_{1};  // never empty
};

}  // namespace etcdd::audit
