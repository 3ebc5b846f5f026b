// What is read from the archive of a backup: names, listings, log files, and the scratch file of a
// restore.

#include <string>
#include <string_view>
#include <vector>

#include "server/backup/archive/catalog.h"
#include "server/backup/archive/header.h"
#include "server/backup/archive/log_file.h"
#include "server/backup/archive/zstd_stream.h"
#include "server/backup/replay/compressed_file.h"
#include "server/base/check.h"
#include "tests/fuzz/driver.h"
#include "tests/support/fault_file_system.h"

namespace etcdd::archive {
namespace {

// The parts are the names of a listing.
bool FuzzArchiveListing(std::string_view input) {
  const testing::Parts parts(input);
  std::vector<objects::ObjectInfo> listing;
  for (size_t i = 0; i < parts.size(); ++i) listing.push_back({std::string(parts[i]), 1});
  const Catalog catalog = MakeCatalog(listing);
  uint64_t files = catalog.foreign.size() + catalog.origins.size();
  for (const Timeline& timeline : catalog.timelines) {
    files += timeline.files - timeline.origins.size();
    for (const Span& span : timeline.spans) ETCDD_CHECK(span.first.index <= span.last.index);
  }
  for (const objects::ObjectInfo& one : listing)
    files += ParseFaultName(one.name).has_value() ? 1 : 0;
  ETCDD_CHECK(files == listing.size());
  return !catalog.timelines.empty();
}

// A name, and the records of its file; these are also tried as the whole file.
bool FuzzArchiveLog(std::string_view input) {
  const testing::Parts parts(input);
  const std::optional<File> file = ParseName(parts[0]);
  if (!file.has_value() || file->kind != FileKind::kLog) return false;
  UnpackLog(*file, parts[1]).IgnoreError();
  std::string bytes = EncodeHeader(*file, {0, 0});
  Compressor compressor;
  compressor.Add(parts[1], &bytes);
  compressor.Finish(&bytes);
  const auto entries = UnpackLog(*file, bytes);
  ETCDD_CHECK(!entries.ok() || entries->size() == file->end.index - file->previous_index);
  return entries.ok();
}

// The parts are a text that fills the file, and bytes that a faulty disk puts at its beginning.
bool FuzzScratchFile(std::string_view input) {
  constexpr size_t kFileBytes = 130 << 10;  // one compressed block, and a part of the next
  const testing::Parts parts(input);
  std::string content = std::string(parts[0]) + "\n";
  while (content.size() < kFileBytes) content += content;
  content.resize(kFileBytes);
  testing::FaultFileSystem fs;
  const auto file = replay::NewCompressedFile(*fs.Open("/scratch", base::OpenMode::kCreate));
  ETCDD_CHECK(file->WriteAt(0, content).ok());
  ETCDD_CHECK((*fs.Open("/scratch", base::OpenMode::kReadWrite))->WriteAt(0, parts[1]).ok());
  const size_t offset = input.size() % kFileBytes;
  std::string bytes;
  const bool is_read = file->ReadAt(offset, kFileBytes, &bytes).ok();
  ETCDD_CHECK(!is_read || bytes.size() == kFileBytes - offset);
  ETCDD_CHECK(!parts[1].empty() || (is_read && bytes == content.substr(offset)));
  return is_read;
}

const testing::Target kScratchFileTarget("scratch_file", FuzzScratchFile);
const testing::Target kArchiveListingTarget("archive_listing", FuzzArchiveListing);
const testing::Target kArchiveLogTarget("archive_log", FuzzArchiveLog);

}  // namespace
}  // namespace etcdd::archive
