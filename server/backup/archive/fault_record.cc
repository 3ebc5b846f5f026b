#include "server/backup/archive/fault_record.h"

#include <algorithm>

#include "absl/strings/str_cat.h"

namespace etcdd::archive {
namespace {

constexpr char kFaultFolder[] = "/fault/";

}  // namespace

std::string FaultRecord::Name() const {
  const std::string timeline = file.generation.timeline.Name();
  std::string path = file.Name().substr(timeline.size() + 1);
  std::ranges::replace(path, '/', '_');
  return absl::StrCat(timeline, kFaultFolder, path,
                      kind == Kind::kDamaged ? ".damaged" : ".failed");
}

std::optional<FaultRecord> ParseFaultName(std::string_view name) {
  std::string path(name.substr(0, name.rfind('.')));
  const size_t folder = path.find(kFaultFolder);
  if (folder == std::string::npos) return std::nullopt;
  path.replace(folder, std::string_view(kFaultFolder).size(), 1, '/');
  std::ranges::replace(path, '_', '/');
  const std::optional<File> file = ParseName(path);
  if (!file.has_value()) return std::nullopt;
  for (const auto kind : {FaultRecord::Kind::kDamaged, FaultRecord::Kind::kTestFailed}) {
    const FaultRecord record{kind, *file};
    if (record.Name() == name) return record;
  }
  return std::nullopt;
}

}  // namespace etcdd::archive
