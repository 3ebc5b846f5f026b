#pragma once

// Encodes and checks the header that begins every file of an archive. It holds the format version,
// the file's own name, and a few numbers that depend on the kind of file. It is a skippable zstd
// frame.
//
// Thread-safe. Functions with an ObjectStore parameter block.

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/strings/string_view.h"
#include "server/backup/archive/names.h"
#include "server/backup/objects/object_store.h"

namespace etcdd::archive {

inline constexpr uint64_t kFormatVersion = 1;
inline constexpr size_t kHeaderBytesMax = 1024;

std::string EncodeHeader(std::string_view name, const std::vector<uint64_t>& numbers);
inline std::string EncodeHeader(const File& file, const std::vector<uint64_t>& numbers) {
  return EncodeHeader(file.Name(), numbers);
}

// Removes the header from the front of `bytes`, and returns its numbers, at least `count` of them.
// DataLoss: it is corrupt, or belongs to another file. FailedPrecondition: a newer etcdd wrote it.
absl::StatusOr<std::vector<uint64_t>> TakeHeader(const File& file, size_t count,
                                                 std::string_view* bytes);

// A file of which the header was read.
struct OpenedFile {
  std::vector<uint64_t> numbers;
  std::string rest;                               // what was read beyond the header
  std::unique_ptr<objects::ObjectReader> reader;  // null: `rest` is all
};
// Opens `file` and checks its header. Errors are those of the object store and of TakeHeader.
absl::StatusOr<OpenedFile> OpenFile(objects::ObjectStore& store, const File& file, size_t count);
// Returns the header's numbers, and downloads little else. Fails as OpenFile does.
absl::StatusOr<std::vector<uint64_t>> ReadHeader(objects::ObjectStore& store, const File& file,
                                                 size_t count);

// DataLoss, naming the file.
absl::Status Damaged(const File& file, absl::string_view why);

}  // namespace etcdd::archive
