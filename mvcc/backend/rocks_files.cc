#include "mvcc/backend/rocks_files.h"

#include <sys/stat.h>

#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "server/base/disk/disk_budget.h"

namespace etcdd::mvcc {
namespace {

constexpr char kKeptMark[] = "etcdd-kept-tables";
thread_local bool keeps_tables = false;

}  // namespace

KeptTables::KeptTables(rocksdb::Env* env, const std::string& directory, bool torn) {
  const std::string mark = absl::StrCat(directory, "/", kKeptMark);
  // Without the mark they stay through this start at least.
  if (torn) (void)rocksdb::WriteStringToFile(env, "", mark, /*should_sync=*/true);
  any_ = torn || env->FileExists(mark).ok();
  keeps_tables = any_;
}

KeptTables::~KeptTables() { keeps_tables = false; }

bool KeptTables::Keeps(const std::string& path) {
  return keeps_tables && (absl::EndsWith(path, ".sst") || absl::EndsWith(path, ".blob"));
}

void KeptTables::GiveUp(rocksdb::Env* env, const std::string& directory) {
  (void)env->DeleteFile(absl::StrCat(directory, "/", kKeptMark));
}

// A file system without modes, such as a network share, is none of our business: errors are
// ignored.
void TakeFromOthers(base::HeldPaths& held, const std::string& directory) {
  std::vector<std::string> names;
  held.List(directory, &names);
  for (const std::string& name : names) {
    const std::string path = absl::StrCat(directory, "/", name);
    struct stat info {};
    if (held.Stat(path, &info) == 0 && S_ISREG(info.st_mode)) held.SetMode(path, S_IRUSR | S_IWUSR);
  }
}

absl::Status CheckSpaceToOpen(rocksdb::Env* env, const std::string& directory) {
  uint64_t free_bytes = 0;
  const rocksdb::Status status = env->GetFreeSpace(directory, &free_bytes);
  // What cannot be told is no reason to stay away.
  if (!status.ok() || free_bytes >= base::kDiskBytesToStart) return absl::OkStatus();
  return absl::ResourceExhaustedError(
      absl::StrCat("No space left on device: ", free_bytes, " bytes are free for ", directory,
                   ", and a start needs ", base::kDiskBytesToStart));
}

}  // namespace etcdd::mvcc
