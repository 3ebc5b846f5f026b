#pragma once

// Reads any bbolt database: etcd's `db`, what `etcdctl snapshot save` wrote, or a file that a
// leader sent. Nothing in the file is trusted: whatever its bytes are, a read ends, stays within
// bounds and memory, and says OK or DataLoss.
//
//   ETCDD_ASSIGN_OR_RETURN(auto reader, bolt::FileReader::Open(fs, path));
//   ETCDD_RETURN_IF_ERROR(reader->Scan("key", "", [](auto key, auto value) { ...; return true; }));
//
// For its buckets as a backend's view: bolt/file_view.h.
//
// Confined to one thread at a time; blocks on the disk. Memory: the pages from a tree's root to one
// leaf.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/bolt/format.h"
#include "server/base/file_system.h"

namespace etcdd::bolt {

// Longest page, with all that belongs to it: a few of etcd's largest values.
inline constexpr uint64_t kNodeBytesMax = 1 << 30;
// etcd has eleven; more than this is no database of etcd's.
inline constexpr size_t kBucketsMax = 1000;
// Levels of a tree; with the two children that each page has at least, this is never reached.
inline constexpr int kDepthMax = 40;

class FileReader {
 public:
  // DataLoss: not a bbolt database, or a damaged one. Others: the disk's.
  static absl::StatusOr<std::unique_ptr<FileReader>> Open(base::FileSystem& fs,
                                                          const std::string& path);
  // `name` is for error texts.
  static absl::StatusOr<std::unique_ptr<FileReader>> Open(std::unique_ptr<base::File> file,
                                                          std::string name);

  // Bytes of the database: the file may be longer (a checksum, room to grow).
  uint64_t data_bytes() const { return meta_.pages * meta_.page_bytes; }
  uint64_t file_bytes() const { return file_bytes_; }
  uint64_t page_bytes() const { return meta_.page_bytes; }
  // Read so far by all scans, for showing progress; a scan of everything reads data_bytes() less
  // what is free.
  uint64_t bytes_read() const { return bytes_read_; }

  // Names, ascending.
  std::vector<std::string> Buckets() const;
  bool HasBucket(std::string_view bucket) const { return buckets_.contains(bucket); }

  // Visits the keys from `begin` on, strictly ascending, until `visit` says false. The views are
  // valid during the call only. OK for a bucket that is not there. DataLoss: damage; everything
  // visited before was in order, but may be part of the damage.
  using Visit = absl::FunctionRef<bool(std::string_view key, std::string_view value)>;
  absl::Status Scan(std::string_view bucket, std::string_view begin, Visit visit);

  // What bbolt checks: reads all pages, of buckets unknown to us too; each is in use once or free.
  // Needs a bit of memory per page.
  absl::Status Check();

 private:
  struct Bucket {
    uint64_t root = 0;
    std::string inline_page;  // when root is 0
  };
  // One scan of one tree.
  struct Walk {
    std::string_view begin;
    absl::FunctionRef<absl::Status(uint32_t flags, std::string_view key, std::string_view value,
                                   bool* stop)>
        visit;
    bool stop = false;
    // The next key must be above this, or equal to it when `inclusive`.
    std::string low = {};
    bool inclusive = true;
  };

  FileReader(std::unique_ptr<base::File> file, std::string name, uint64_t file_bytes);

  absl::Status ReadMetas();
  absl::Status ReadBuckets();
  absl::Status ScanBucket(const Bucket& bucket, std::string_view begin, Visit visit);
  absl::Status WalkPage(uint64_t id, int depth, Walk& walk);
  absl::Status WalkLeaf(std::string_view page, uint64_t id, Walk& walk);
  absl::Status WalkBranch(std::string_view page, uint64_t id, int depth, Walk& walk);
  // Reads page `id` and what belongs to it; checks all but the elements.
  absl::Status ReadPage(uint64_t id, std::string* page);
  absl::Status CheckFreelist();
  // Counts pages as in use; an error when one is already. Does nothing outside Check.
  absl::Status Use(uint64_t id, uint64_t count);
  absl::Status Damaged(uint64_t id, std::string_view what) const;

  const std::unique_ptr<base::File> file_;
  const std::string name_;
  const uint64_t file_bytes_;
  Meta meta_;
  std::map<std::string, Bucket, std::less<>> buckets_;
  uint64_t bytes_read_ = 0;
  std::vector<std::string> pages_;  // by depth; their memory is used again
  std::vector<bool> used_;          // empty outside of Check
};

}  // namespace etcdd::bolt
