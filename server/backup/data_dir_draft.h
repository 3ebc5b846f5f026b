#pragma once

// A data directory that is being filled. No member starts on it until it is complete.
//
// A new member directory is built in DATA-DIR/draft and renamed. One that the operator has prepared
// may consist of volumes, so it is filled in place, under the mark of UnfinishedMarkPath.

#include <memory>
#include <string>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::backup {

class DataDirDraft {
 public:
  // Checks that `target` is free, removes what an interrupted try left, and makes an empty member.
  static absl::StatusOr<DataDirDraft> Begin(base::FileSystem& fs, const server::DataDir& target);

  // Where to build.
  const server::DataDir& dir() const { return dir_; }
  std::string BackendDir() const;
  // Makes it the target's member, durably. Requires: all files in it are synced.
  absl::Status Publish();
  // Removes it.
  void Abandon();

 private:
  DataDirDraft(base::FileSystem& fs, server::DataDir target, server::DataDir dir)
      : fs_(&fs), target_(std::move(target)), dir_(std::move(dir)) {}

  bool in_place() const { return dir_.root() == target_.root(); }
  absl::Status Clear();

  base::FileSystem* fs_;
  server::DataDir target_;
  server::DataDir dir_;
  std::unique_ptr<base::File> lock_;
  // An earlier try may have set a member aside, so its mark stays until a try succeeds.
  bool was_marked_ = false;
};

// FailedPrecondition if `target` holds more than a member's empty directories and lost+found,
// unless its member is an unfinished draft. `flag` names the data directory in the error.
absl::Status CheckFree(base::FileSystem& fs, const char* flag, const server::DataDir& target);

}  // namespace etcdd::backup
