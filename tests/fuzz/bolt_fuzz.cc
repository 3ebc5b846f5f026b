// Feeds arbitrary bytes to the reader of etcd's database files: as a file, and as the pages behind
// metas that are right. Whatever they are, reading ends with OK or DataLoss; what a check accepts
// can be read, and is written again as a sound file with the same records.

#include <cstdint>
#include <string>
#include <string_view>

#include "mvcc/bolt/file_view.h"
#include "mvcc/bolt/page_builder.h"
#include "server/base/check.h"
#include "tests/fuzz/driver.h"
#include "tests/mvcc/bolt_fixture.h"
#include "tests/mvcc/mem_backend.h"

namespace etcdd::bolt {
namespace {

// True when it is sound.
bool CheckFile(std::string_view bytes) {
  auto reader = OpenBytes(bytes);
  if (!reader.ok()) {
    ETCDD_CHECK(absl::IsDataLoss(reader.status()));
    return false;
  }
  const absl::Status sound = (*reader)->Check();
  ETCDD_CHECK(sound.ok() || absl::IsDataLoss(sound));
  reader = OpenBytes(bytes);
  const FileView view(*std::move(reader));
  mvcc::MemBackend backend;
  const absl::Status copied = CopyView(view, backend, [] { return absl::OkStatus(); });
  ETCDD_CHECK(copied.ok() || absl::IsDataLoss(copied));
  if (!sound.ok()) return false;
  ETCDD_CHECK(copied.ok());
  const std::string again = FileOf(backend);
  ETCDD_CHECK((*OpenBytes(again))->Check().ok());
  return true;
}

// The last page as the root, as the writer has it.
bool CheckPages(std::string_view pages) {
  Meta meta;
  meta.page_bytes = kWrittenPageBytes;
  meta.pages = kMetaPages + pages.size() / kWrittenPageBytes;
  meta.root = meta.pages - 1;
  std::string file;
  AppendMetas(meta, &file);
  return CheckFile(file.append(pages));
}

bool FuzzBolt(std::string_view bytes) {
  CheckFile(bytes);
  return CheckPages(bytes);
}

const testing::Target kBoltTarget("bolt", FuzzBolt);

}  // namespace
}  // namespace etcdd::bolt
