#pragma once

// Gives the room of deleted records back. Private to this folder.

#include <atomic>
#include <cstdint>
#include <string_view>
#include <vector>

#include "mvcc/backend/rocks_reads.h"
#include "rocksdb/db.h"
#include "rocksdb/metadata.h"

namespace etcdd::mvcc {

// A blob file goes when nothing in it is wanted any more; what is still wanted can be copied out of
// the oldest files. How many of them are worth it, for the most room: 0 when what is written would
// be more than what is given back. `table_bytes` are written in any case.
size_t BlobFilesToEmpty(const std::vector<rocksdb::BlobMetaData>& files, uint64_t table_bytes);

// Drops the records of the key bucket that are deleted, up to and including `end`, and what they
// take in table files; in blob files as far as it is worth the work, or with `thorough` all that is
// more than a small part. Blocks for as long as that takes; `*canceled` ends it early, with an
// error. `again`: a view has kept an earlier call from dropping them.
rocksdb::Status CompactKeys(rocksdb::DB* db, const Families& families, std::string_view end,
                            bool thorough, bool again, std::atomic<bool>* canceled);

}  // namespace etcdd::mvcc
