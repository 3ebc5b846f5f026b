#include "server/backup/archive/state_hash.h"

#include <string_view>

#include "absl/strings/str_cat.h"
#include "mvcc/backend/backend.h"
#include "server/backup/archive/header.h"
#include "server/base/coding.h"
#include "server/base/crc32c.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

constexpr size_t kHashNumbers = 3;

absl::StatusOr<uint32_t> HashLeasesAndUsers(const mvcc::View& view) {
  using mvcc::Bucket;
  uint32_t hash = 0;
  for (const Bucket bucket :
       {Bucket::kAuth, Bucket::kAuthRoles, Bucket::kAuthUsers, Bucket::kLease}) {
    ETCDD_RETURN_IF_ERROR(
        view.Scan(bucket, "", "", [&](std::string_view key, std::string_view value) {
          std::string head(1, static_cast<char>(bucket));
          base::AppendVarint(key.size(), &head);
          base::AppendVarint(value.size(), &head);
          hash = base::Crc32c(base::Crc32c(base::Crc32c(hash, head), key), value);
          return true;
        }));
  }
  return hash;
}

}  // namespace

std::string StateHash::ToString() const {
  return absl::StrCat("revision ", revision, ", compacted at ", compact_revision, ", hash of keys ",
                      keys, ", of leases and users ", others);
}

absl::StatusOr<StateHash> HashState(const mvcc::Store& store, const mvcc::View& view,
                                    int64_t revision, int64_t compact_revision) {
  // For the revision of a compaction, HashKv would answer with the hash which that has made.
  const absl::StatusOr<mvcc::HashKvResult> keys =
      store.HashKv(revision == compact_revision ? 0 : revision);
  const bool overtaken =
      keys.ok() ? keys->hash_revision != revision || keys->compact_revision != compact_revision
                : store.compact_revision() != compact_revision;
  if (overtaken) return absl::AbortedError("a compaction has overtaken the hash");
  if (!keys.ok()) return keys.status();
  ETCDD_ASSIGN_OR_RETURN(const uint32_t others, HashLeasesAndUsers(view));
  return StateHash{revision, compact_revision, keys->hash, others};
}

absl::StatusOr<StateHash> HashState(const mvcc::Store& store) {
  const auto backend = store.backend();
  return HashState(store, *backend->NewView(), store.revision(), store.compact_revision());
}

std::string EncodeHashFile(const File& file, const StateHash& hash) {
  return EncodeHeader(file, {static_cast<uint64_t>(hash.compact_revision), hash.keys, hash.others});
}

absl::StatusOr<StateHash> ReadHashFile(objects::ObjectStore& store, const File& file) {
  ETCDD_ASSIGN_OR_RETURN(const OpenedFile opened, OpenFile(store, file, kHashNumbers));
  if (!opened.rest.empty()) return Damaged(file, "it has bytes behind its end");
  return StateHash{file.end.revision, static_cast<int64_t>(opened.numbers[0]),
                   static_cast<uint32_t>(opened.numbers[1]),
                   static_cast<uint32_t>(opened.numbers[2])};
}

}  // namespace etcdd::archive
