#include "cmd/etcddutl/scratch_dir.h"

#include <cerrno>
#include <cstdlib>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/source.h"
#include "server/base/log.h"

namespace etcdd::utl {

absl::StatusOr<std::unique_ptr<ScratchDir>> ScratchDir::Make(const std::string& parent,
                                                             const char* argument) {
  std::string path = parent + "/etcddutl-scratch-XXXXXX";
  if (mkdtemp(path.data()) == nullptr) {
    return absl::FailedPreconditionError(absl::StrCat("cannot make scratch space in ", parent, ": ",
                                                      std::strerror(errno), ". Name another ",
                                                      argument));
  }
  return std::unique_ptr<ScratchDir>(new ScratchDir(std::move(path)));
}

ScratchDir::~ScratchDir() {
  const absl::Status removed = ThisMachine().fs->RemoveTree(path_);
  if (!removed.ok()) {
    ETCDD_LOG(kWarn, "failed to remove scratch space", {{"path", path_}, base::LogField(removed)});
  }
}

std::string ScratchParent(const std::string& flag) {
  if (!flag.empty()) return flag;
  const char* const variable = std::getenv("TMPDIR");
  return variable != nullptr && *variable != '\0' ? variable : "/var/tmp";
}

}  // namespace etcdd::utl
