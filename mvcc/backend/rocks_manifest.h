#pragma once

// Checks RocksDB's manifest, the list of a database's files, and builds a substitute for a lost
// one.
//
// RocksDB treats a record with a zeroed header or too large a length as the end of the manifest. It
// would open an older state and delete the newer files, so etcdd checks the manifest first. Private
// to this folder.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/function_ref.h"

namespace etcdd::mvcc {

struct ManifestDamage {
  uint64_t offset = 0;  // where the first record begins that is cut or has a wrong checksum
  // True if a crash can explain the damage: the record is the last one, and it is truncated or has
  // a sector that was never written.
  bool torn = false;
};
// Finds the first invalid record. Returns nullopt if all are intact.
std::optional<ManifestDamage> FindDamage(std::string_view manifest);
// The same for a manifest of any size. `read` returns its next bytes, fewer only at the end.
using ReadManifest = absl::FunctionRef<std::string_view(size_t bytes)>;
std::optional<ManifestDamage> FindDamage(ReadManifest read);

struct TableFile {
  uint64_t number = 0;
  uint64_t bytes = 0;
  uint32_t family = 0;
  bool ingested = false;  // made by SstFileWriter
};
struct BlobFile {
  uint64_t number = 0;
  uint64_t bytes = 0;
};

inline constexpr uint32_t kOtherFamilyId = 0;
inline constexpr uint32_t kKeyFamilyId = 1;

// Builds a manifest that lists these files, for read-only use. Their key ranges are unknown, so
// each read searches all of them.
std::string MakeManifest(const std::vector<TableFile>& tables, const std::vector<BlobFile>& blobs);

}  // namespace etcdd::mvcc
