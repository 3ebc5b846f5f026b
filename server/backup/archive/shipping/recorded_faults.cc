#include "server/backup/archive/shipping/recorded_faults.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "server/backup/archive/expiry.h"
#include "server/backup/archive/header.h"
#include "server/base/status_macros.h"

namespace etcdd::archive {
namespace {

// A lost key makes every file unreadable. The records of the newest ones say enough.
constexpr size_t kFaultRecordsMax = 100;

std::vector<const Timeline*> WithAncestors(const Catalog& catalog, const Timeline& timeline) {
  std::vector<const Timeline*> timelines = SupersededAncestors(catalog, timeline);
  timelines.push_back(&timeline);
  return timelines;
}

bool IsKept(const Timeline& timeline, const File& file) {
  const auto generation = std::ranges::find(timeline.generations, file.generation, &Generation::id);
  if (generation == timeline.generations.end()) return false;
  if (file.end.index < timeline.given_up_before && !IsLastReplayedBase(timeline, file))
    return false;
  return std::ranges::any_of(
      file.kind == FileKind::kBase ? generation->bases : generation->logs,
      [&](const File& one) { return one.end == file.end && one.Name() == file.Name(); });
}

std::string FailedBase(const Timeline& timeline) {
  for (auto chain = timeline.chains.rbegin(); chain != timeline.chains.rend(); ++chain) {
    for (const FaultRecord& record : timeline.faults) {
      if (record.kind == FaultRecord::Kind::kTestFailed && record.file.Name() == chain->base.Name())
        return chain->base.Name();
    }
    if (chain->proof.has_value()) break;
  }
  return "";
}

}  // namespace

Faults RecordedFaults(const Catalog& catalog, const Timeline& timeline) {
  Faults faults{{}, FailedBase(timeline)};
  for (const Timeline* one : WithAncestors(catalog, timeline)) {
    for (const FaultRecord& record : one->faults) {
      if (record.kind == FaultRecord::Kind::kDamaged && IsKept(*one, record.file))
        faults.damaged.insert(record.file.Name());
    }
  }
  return faults;
}

absl::Status RecordedTestFailure(const Faults& faults) {
  if (faults.failed_base.empty()) return absl::OkStatus();
  return absl::UnavailableError("the archive records that the last restore test has failed, of " +
                                faults.failed_base + "; the member that uploads repeats it");
}

absl::Status RecordFaults(objects::ObjectStore& store, const Catalog& catalog,
                          const Timeline& timeline, const Faults& faults) {
  std::set<std::string> missing;
  const auto add = [&missing](FaultRecord::Kind kind, const std::string& name) {
    if (missing.size() == kFaultRecordsMax) return;
    if (const std::optional<File> file = ParseName(name))
      missing.insert(FaultRecord{kind, *file}.Name());
  };
  add(FaultRecord::Kind::kTestFailed, faults.failed_base);
  for (auto name = faults.damaged.rbegin(); name != faults.damaged.rend(); ++name)
    add(FaultRecord::Kind::kDamaged, *name);
  std::vector<std::string> outdated;
  for (const Timeline* one : WithAncestors(catalog, timeline)) {
    for (const FaultRecord& record : one->faults) {
      if (missing.erase(record.Name()) == 0) outdated.push_back(record.Name());
    }
  }
  for (const std::string& name : missing)
    ETCDD_RETURN_IF_ERROR(store.Put(name, EncodeHeader(name, {})));
  for (const std::string& name : outdated) {
    if (!store.Delete(name).ok()) break;
  }
  return absl::OkStatus();
}

}  // namespace etcdd::archive
