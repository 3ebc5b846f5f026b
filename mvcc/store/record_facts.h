#pragma once

// What the records of a store say without a Store over them: for files and directories that no
// member runs on. The answers are those that a member would give that starts from them.
//
// Thread-safe: no state. Each call reads the key bucket, some twice, and keeps an entry per key.

#include <cstdint>
#include <string_view>

#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "mvcc/store/hash_kv.h"

namespace etcdd::mvcc {

// The revision in the meta record `name`; -1 when absent. Cheap.
absl::StatusOr<int64_t> ReadCompactRevision(const View& view, std::string_view name);

// The store's current revision. Cheap.
absl::StatusOr<int64_t> LastRevision(const View& view);

// Keys that exist at the current revision.
absl::StatusOr<uint64_t> CountLiveKeys(const View& view);

// As Store::HashKv; revision 0 is the current one. kCompacted, kFutureRev.
absl::StatusOr<HashKvResult> HashKvOf(const View& view, int64_t revision);

}  // namespace etcdd::mvcc
