#pragma once

// Every file of an archive begins with a header: the version of the format, the file's own name,
// and a few numbers that depend on its kind. It is a frame that zstd skips.
//
// Thread-safe. What takes a store blocks.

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

// Takes the header off the front of `bytes`, and returns its numbers, `count` at least.
// DataLoss: it is damaged, or that of another file. FailedPrecondition: a newer etcdd wrote it.
absl::StatusOr<std::vector<uint64_t>> TakeHeader(const File& file, size_t count,
                                                 std::string_view* bytes);

// A file of which the header was read.
struct OpenedFile {
  std::vector<uint64_t> numbers;
  std::string rest;                               // what was read beyond the header
  std::unique_ptr<objects::ObjectReader> reader;  // null: `rest` is all
};
// Fails as the store and TakeHeader do.
absl::StatusOr<OpenedFile> OpenFile(objects::ObjectStore& store, const File& file, size_t count);
// Returns the header's numbers, and downloads little else. Fails as OpenFile does.
absl::StatusOr<std::vector<uint64_t>> ReadHeader(objects::ObjectStore& store, const File& file,
                                                 size_t count);

// DataLoss, naming the file.
absl::Status Damaged(const File& file, absl::string_view why);

}  // namespace etcdd::archive
