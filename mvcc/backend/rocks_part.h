#pragma once

// Opens some table files of a corrupt database read-only, and iterates over their entries. It skips
// and reports corrupt blocks (for rocks_rescue.h). Private to this folder.
//
// Confined to one thread.

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "mvcc/backend/rocks_manifest.h"
#include "mvcc/backend/rocks_reads.h"
#include "rocksdb/db.h"
#include "rocksdb/utilities/debug.h"

namespace etcdd::mvcc {

// An unreadable key range: RocksDB's error message, and the keys on either side.
struct Hole {
  std::string what;
  std::string after;
  std::string before;  // empty: up to the end
};
using OnHole = std::function<void(const Hole&)>;

class Part {
 public:
  // `tables` must belong to one column family. `blobs` are all blob files of the database.
  static absl::StatusOr<std::unique_ptr<Part>> Open(const std::string& directory,
                                                    const std::vector<TableFile>& tables,
                                                    const std::vector<BlobFile>& blobs);
  ~Part();
  Part(const Part&) = delete;
  Part& operator=(const Part&) = delete;

  // Moves to the first entry in [begin, end); an empty `end` means no limit. Seek and Next call
  // `on_hole` for each range that they skip, so it must outlive the iteration.
  void Seek(std::string_view begin, std::string_view end, const OnHole* on_hole);
  void Next();
  bool valid() const { return at_ < entries_.size(); }

  // The newest entry of a key.
  const std::string& key() const { return entries_[at_].user_key; }
  uint64_t sequence() const { return entries_[at_].sequence; }
  bool deleted() const;
  absl::StatusOr<std::string> Value() const;

 private:
  Part() = default;
  // Reads the next entries, if there are any.
  void Fill();
  // The error of a seek to `key`. Empty if the seek finds an entry or reaches the end.
  std::string ErrorAt(const std::string& key) const;
  // The first key after `from_` at which a seek does not give `error`; empty if there is none.
  std::string EndOf(const std::string& error) const;

  std::unique_ptr<rocksdb::Env> env_;
  std::unique_ptr<rocksdb::DB> db_;
  Families families_;
  rocksdb::ColumnFamilyHandle* family_ = nullptr;

  std::string from_;  // where the next entries begin
  std::string end_;
  const OnHole* on_hole_ = nullptr;
  std::string last_key_;
  size_t together_ = 1;  // how many are read at a time
  std::vector<rocksdb::KeyVersion> entries_;
  size_t at_ = 0;
};

}  // namespace etcdd::mvcc
