#pragma once

// Where a member keeps its files: every path in one place, and the question what a directory holds
// before anything in it is touched. server/config/file_names.h lists the files.
//
// etcd keeps a bbolt file at member/snap/db, which tells the two apart. It would make a new one
// where it is missing, and go on with our log. It cannot open a directory, and tools that copy the
// file or look whether it exists notice too.
// Where etcdd took over from etcd, member/member.etcd is etcd's former member directory.
//
// Thread-safe: const after construction.

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/disk/files.h"
#include "server/base/file_system.h"
#include "server/config/file_names.h"

namespace etcdd::server {

// The format this build reads and writes. A later format is refused, an earlier one does not exist.
// A later format must change the backend's format record too: that record decides when the version
// file is damaged.
inline constexpr int kDataDirFormat = 1;

class DataDir {
 public:
  // `dedicated_wal_dir` may be empty: the WAL is inside the data directory then.
  explicit DataDir(std::string root, std::string dedicated_wal_dir = "");

  const std::string& root() const { return root_; }
  std::string MemberDir() const;
  std::string WalDir() const;
  std::string SnapDir() const;
  std::string WalEndFile() const;
  // Of a member that has never taken in another one's image.
  std::string BackendDir() const;
  std::string LockFile() const;
  std::string VersionFile() const;
  std::string EtcdClusterFile() const;
  std::string EtcdLogEndFile() const;
  // The database file of an etcd that ran here.
  std::string EtcdDbFile() const;

 private:
  friend DataDir FindDataDir(base::FileSystem&, const std::string&, std::string);

  std::string root_;
  std::string dedicated_wal_dir_;
  bool is_set_aside_ = false;  // the root has the layout of `member`
};

// For a tool that reads `path`: a data directory, or one that was set aside, such as
// member.replaced.1.
DataDir FindDataDir(base::FileSystem& fs, const std::string& path,
                    std::string dedicated_wal_dir = "");


// The empty file that says that etcddutl has made this data directory, and that no member has
// served from it yet. Its files differ from the cluster's on purpose, so no repair may replace
// them.
inline std::string RestoredMarkPath(const DataDir& dir) {
  return base::JoinPath(dir.SnapDir(), kRestoredMarkName);
}

// The empty file that says that etcddutl has not finished filling this member directory. No member
// starts on it, and the next restore, import or salvage may empty it.
inline std::string UnfinishedMarkPath(const DataDir& dir) {
  return base::JoinPath(dir.SnapDir(), kUnfinishedMarkName);
}

using base::ParentOf;

enum class DataDirKind {
  kEmpty,           // absent, without a member directory, or with one that holds nothing yet
  kEtcdd,           // ours, in a format this build knows
  kEtcddNewer,      // ours, in a later format
  kEtcd,            // etcd's (bbolt)
  kUnknown,         // a member directory with files but no sign whose
  kProxy,           // of an etcd v2 proxy
  kMemberAndProxy,  // both directories: nobody can say which one is meant
};

struct DataDirFindings {
  DataDirKind kind = DataDirKind::kEmpty;
  int format = 0;  // of ours; 0 otherwise
  // Names in the data directory which do not belong there. Worth a warning
  // (`found invalid file under data directory`), not an error.
  std::vector<std::string> unknown_names;
};

// Looks, and changes nothing. Errors: a directory or the version file cannot be read, or the
// version file makes no sense.
absl::StatusOr<DataDirFindings> InspectDataDir(base::FileSystem& fs, const DataDir& dir);

// OK for kEmpty and kEtcdd; otherwise FailedPrecondition with a text that tells the operator what
// the directory holds and what to do.
absl::Status CheckUsable(const DataDirFindings& findings, const DataDir& dir);

// Replaces the version file; InitDataDir makes that durable.
absl::Status WriteVersionFile(base::FileSystem& fs, const DataDir& dir);

// Makes the member and snap directories (0700), the version file and what keeps etcd away, durably.
// Does nothing to what is there already. The version file comes first, so that a crash at any point
// leaves either an empty directory or one that is known as ours. The WAL and the backend make their
// own. Requires: the findings were kEmpty or kEtcdd.
absl::Status InitDataDir(base::FileSystem& fs, const DataDir& dir);

// The etcd of the cluster that this member joined, "3.6.17"; empty: its rules were etcdd's own
// (membership/etcd_release.h). The log that it shares with members of etcd must never hold what
// they do not know, whatever flags the member is started with later; so it is kept here, and
// durable before the member says anything. The file holds the CRC-32C of the text in hex, a blank
// and the text; DataLoss when they do not fit. Requires: the member directory is there.
absl::StatusOr<std::string> ClusterRelease(base::FileSystem& fs, const DataDir& dir);
absl::Status SetClusterRelease(base::FileSystem& fs, const DataDir& dir,
                               const std::string& release);

// Notes that etcd wrote the log, up to where it ends at the next call of EtcdLogEnd.
absl::Status NoteLogOfEtcd(base::FileSystem& fs, const DataDir& dir);
// The last entry that etcd wrote; 0: none. If the file has no index yet or is damaged, this writes
// `last_index`, the log's present end, into it. The file has a checksum like the one above.
absl::StatusOr<uint64_t> EtcdLogEnd(base::FileSystem& fs, const DataDir& dir, uint64_t last_index);

// Takes the lock of the member directory, which must exist. Null when another process holds it. The
// lock lasts as long as the returned file.
absl::StatusOr<std::unique_ptr<base::File>> TryLockDataDir(base::FileSystem& fs,
                                                           const DataDir& dir);

}  // namespace etcdd::server
