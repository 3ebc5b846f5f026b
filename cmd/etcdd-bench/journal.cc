#include "cmd/etcdd-bench/journal.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "server/base/check.h"
#include "server/base/disk/descriptor.h"

namespace etcdd::bench {

absl::StatusOr<std::unique_ptr<Journal>> Journal::Open(const std::string& path, uint64_t keys) {
  const size_t bytes = keys * sizeof(int64_t);
  const auto failed = [&path](absl::string_view what) {
    return absl::UnavailableError(absl::StrCat(what, " ", path, ": ", strerror(errno)));
  };
  const base::Descriptor fd(open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0644));
  if (fd.get() < 0) return failed("cannot open");
  struct stat file {};
  if (fstat(fd.get(), &file) != 0) return failed("cannot look at");
  if (file.st_size != 0 && static_cast<size_t>(file.st_size) != bytes) {
    return absl::InvalidArgumentError(absl::StrCat(path, " is of a run with other --keys"));
  }
  if (ftruncate(fd.get(), static_cast<off_t>(bytes)) != 0) return failed("cannot size");
  void* const map = mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd.get(), 0);
  if (map == MAP_FAILED) return failed("cannot map");
  return std::unique_ptr<Journal>(new Journal(static_cast<int64_t*>(map), keys));
}

Journal::~Journal() { munmap(revisions_, keys_ * sizeof(int64_t)); }

void Journal::Acknowledge(uint64_t key, int64_t revision) {
  ETCDD_CHECK(key < keys_);
  revisions_[key] = std::max(revisions_[key], revision);
}

}  // namespace etcdd::bench
