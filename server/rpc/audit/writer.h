#pragma once

// The audit log's file, and the old ones beside it (base/log/log_rotation.h has their names).
//
// Lines stay in memory until they are synced. After a failure the same bytes are written to the
// same place again, so a full or failing disk leaves no hole in the chain.
//
// Calls block. Confined to one thread at a time.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/clock.h"
#include "server/base/disk/permissions.h"
#include "server/base/file_system.h"
#include "server/rpc/audit/chain.h"
#include "server/rpc/audit/event.h"

namespace etcdd::audit {

// The file is synced without a request once this many bytes are unsynced.
inline constexpr size_t kUnsyncedBytesMax = 4 << 20;

struct FileOptions {
  std::string path;
  uint64_t file_bytes_max = 100 << 20;  // a file ends with the line that reaches this
  uint64_t old_files_max = 10;
};

// The member at its start.
struct MemberFacts {
  std::string id;
  int64_t revision = 0;
  uint64_t last_index = 0;  // of its raft log
  bool is_new = false;      // it has never had a leader, so it has proposed nothing
};

// What the lines up to some place say.
struct LogEnd {
  // Moves past `lines`, which ends with a line end or is empty.
  void Follow(std::string_view lines);

  Link last;
  // No entry up to this one needs a line, and no later one has one. nullopt: that is not known.
  std::optional<uint64_t> index;
  int64_t revision = 0;  // of the store at that entry
};

class Writer {
 public:
  // Goes on with the chain that is there. Errors: the file cannot be opened or read, another
  // process has it, or it is no audit log. `fs` and `clock` must outlive the writer.
  static absl::StatusOr<std::unique_ptr<Writer>> Open(base::FileSystem* fs,
                                                      const base::Clock* clock, FileOptions options,
                                                      const MemberFacts& member);

  // LogEnd::index of the synced lines.
  std::optional<uint64_t> logged_index() const { return synced_.index; }
  // May be called from any thread.
  const FileOptions& options() const { return options_; }

  // Formats the events. Only memory is touched.
  void Add(const Batch& batch);
  // Writes all lines, in a new file if another program has moved or emptied the present one. After
  // an error the next call tries again.
  absl::Status Write(bool sync);

 private:
  Writer(base::FileSystem* fs, const base::Clock* clock, FileOptions options, std::string member);

  // Adds the opening line, too. With `member` the chain goes on from the lines on the disk.
  absl::Status OpenFile(const MemberFacts* member);
  absl::Status FindEnd(const MemberFacts& member, std::string_view lines);
  absl::StatusOr<bool> IsAtPath() const;
  // Lines that have not reached the file wait again.
  void LeaveFile();
  absl::Status WriteText(bool sync);
  absl::Status PutFileAside();
  void CloseFile();

  base::FileSystem* const fs_;
  const base::Clock* const clock_;
  const FileOptions options_;
  const std::string member_;

  Chain chain_;
  // Of the last closed file, for the next one.
  std::optional<base::Permissions> permissions_;
  std::unique_ptr<base::File> file_;  // null in the middle of a rotation
  bool has_durable_name_ = false;
  uint64_t offset_ = 0;  // the file is synced up to here
  LogEnd synced_;        // at that offset
  std::string text_;     // the lines from that offset on
  size_t written_ = 0;   // bytes of them that need only a sync
  size_t reached_ = 0;   // bytes of them that a reader may have seen; at least written_
  std::string waiting_;  // bodies of later lines, each with a line end
};

}  // namespace etcdd::audit
