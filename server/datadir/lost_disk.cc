#include "server/datadir/lost_disk.h"

#include "server/config/backend_dir.h"
#include "server/membership/successor_id.h"
#include "wal/wal.h"

namespace etcdd::server {
namespace {

bool IsSuccessorOf(const Owner& later, const Owner& former) {
  const auto has_id = [&](bool was_learner) {
    return later.member_id ==
           membership::SuccessorId(former.cluster_id, former.member_id, was_learner);
  };
  return later.cluster_id == former.cluster_id && (has_id(false) || has_id(true));
}

bool LacksDataDirectory(base::FileSystem& fs, const DataDir& dir) {
  const absl::StatusOr<DataDirFindings> findings = InspectDataDir(fs, dir);
  const absl::StatusOr<BackendDir> backend = CurrentBackendDir(fs, dir.SnapDir());
  return findings.ok() && findings->kind == DataDirKind::kUnknown && backend.ok() &&
         !backend->exists;
}

}  // namespace

std::optional<LostDisk> FindLostDisk(base::FileSystem& fs, const DataDir& dir) {
  using enum LostDisk::Kind;
  const auto of_storage = FindStorageOwner(fs, dir);
  const auto of_log = FindLogOwner(fs, dir);
  // A disk that cannot be read is not known to be empty.
  if (!of_storage.ok() || !of_log.ok()) return std::nullopt;
  const std::optional<Owner>& stored = *of_storage;
  const std::optional<Owner>& logged = *of_log;
  if (stored && logged) {
    if (IsSuccessorOf(*stored, *logged)) return LostDisk{kReturned, *stored};
    if (IsSuccessorOf(*logged, *stored)) return LostDisk{kReturned, *logged};
  } else if (stored && !wal::Wal::Exists(fs, dir.WalDir())) {
    return LostDisk{kWal, *stored};
  } else if (logged && LacksDataDirectory(fs, dir)) {
    return LostDisk{kData, *logged};
  }
  return std::nullopt;
}

}  // namespace etcdd::server
