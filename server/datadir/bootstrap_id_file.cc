#include "server/datadir/bootstrap_id_file.h"

#include <string>

#include "mvcc/store/record_facts.h"
#include "server/base/disk/files.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/config/file_names.h"
#include "server/datadir/failover_record.h"
#include "wal/wal.h"

namespace etcdd::server {
namespace {

using membership::BootstrapId;
using membership::Origin;

// Older releases record no origin, but a failover has left its own file.
BootstrapId WithOrigin(base::FileSystem& fs, const DataDir& dir, BootstrapId id) {
  if (!id.known() || id.origin != Origin::kUnknown) return id;
  const auto failover = ReadFailoverRecord(fs, dir).value_or(std::nullopt);
  if (!failover.has_value() || failover->stage != FailoverRecord::Stage::kClaimed ||
      failover->others.empty())
    return id;
  id.origin = Origin::kFailedOver;
  id.began_at_seconds = failover->written_at_seconds;
  return id;
}

absl::StatusOr<BootstrapId> ReadBootstrapId(base::FileSystem& fs, const DataDir& dir,
                                            uint64_t cluster_id, uint64_t member_id) {
  const BootstrapId missing{BootstrapId::State::kMissing};
  const absl::StatusOr<std::string> content = base::ReadFile(fs, BootstrapIdPath(dir));
  if (absl::IsNotFound(content.status())) {
    return BootstrapId{.state = missing.state, .upgraded = wal::Wal::Exists(fs, dir.WalDir())};
  }
  if (!absl::IsDataLoss(content.status())) ETCDD_RETURN_IF_ERROR(content.status());
  const auto stored =
      membership::ParsePeerIdentity(base::WithoutChecksum(content.value_or("")).value_or(""));
  if (stored && stored->bootstrap == missing) return missing;
  if (stored && stored->cluster_id == cluster_id && stored->member_id == member_id) {
    return WithOrigin(fs, dir, stored->bootstrap);
  }
  ETCDD_LOG(kWarn, "ignored a corrupt bootstrap ID file; the member takes the ID from its cluster",
            {{"path", BootstrapIdPath(dir)}});
  return missing;
}

}  // namespace

std::string BootstrapIdPath(const DataDir& dir) {
  return base::JoinPath(dir.SnapDir(), kBootstrapIdName);
}

BootstrapId StoredBootstrapId(base::FileSystem& fs, const DataDir& dir) {
  const std::string content = base::ReadFile(fs, BootstrapIdPath(dir)).value_or("");
  const auto stored = membership::ParsePeerIdentity(base::WithoutChecksum(content).value_or(""));
  return stored.has_value() ? WithOrigin(fs, dir, stored->bootstrap) : BootstrapId();
}

absl::Status NoteLostBootstrapId(base::FileSystem& fs, const DataDir& dir) {
  if (fs.Exists(BootstrapIdPath(dir)) || !wal::Wal::Exists(fs, dir.WalDir()))
    return absl::OkStatus();
  ETCDD_ASSIGN_OR_RETURN(const BackendDir backend, CurrentBackendDir(fs, dir.SnapDir()));
  if (backend.exists) return absl::OkStatus();
  return WriteIdentity(fs, dir, {.bootstrap = {BootstrapId::State::kMissing}});
}

absl::Status SaveToldBootstrapId(base::FileSystem& fs, const DataDir& dir, uint64_t cluster_id,
                                 uint64_t member_id, const BootstrapId& id) {
  ETCDD_RETURN_IF_ERROR(WriteIdentity(fs, dir, {cluster_id, member_id, 0, id}));
  if (id.known()) {
    ETCDD_LOG(kInfo, "saved the bootstrap ID", {{"bootstrap-id", base::LogId(id.value)}});
  }
  return absl::OkStatus();
}

absl::Status IdentifyFromFile(Host& host, const DataDir& dir, uint64_t cluster_id,
                              uint64_t member_id) {
  ETCDD_ASSIGN_OR_RETURN(const BootstrapId id,
                         ReadBootstrapId(host.fs(), dir, cluster_id, member_id));
  // Only the applied log shows whether a member is still founding. Restored files get their id at
  // the first start, and until then look like those of an older release.
  const bool is_restored = id.upgraded && host.fs().Exists(RestoredMarkPath(dir));
  const bool tells = id.state != BootstrapId::State::kFounding && !is_restored;
  host.peer_client()->Identify({cluster_id, member_id, 0, tells ? id : BootstrapId()});
  return absl::OkStatus();
}

absl::Status WriteIdentity(base::FileSystem& fs, const DataDir& dir,
                           const membership::PeerIdentity& self) {
  return base::WriteDurably(fs, BootstrapIdPath(dir),
                            base::WithChecksum(membership::EncodePeerIdentity(self)));
}

absl::StatusOr<BootstrapId> OpenBootstrapId(Host& host, const DataDir& dir,
                                            const Bootstrapped& member, const mvcc::View& backend) {
  base::FileSystem& fs = host.fs();
  ETCDD_ASSIGN_OR_RETURN(BootstrapId id,
                         ReadBootstrapId(fs, dir, member.cluster_id, member.member_id));
  if ((id.state == BootstrapId::State::kMissing || !member.restarted) &&
      member.storage->hard_state().term == kFoundingTerm) {
    // An id beside a founder's new WAL is left from a join that was interrupted.
    ETCDD_ASSIGN_OR_RETURN(const int64_t revision, mvcc::LastRevision(backend));
    const bool is_restored = revision > 1 || fs.Exists(RestoredMarkPath(dir));
    id = {.state = BootstrapId::State::kFounding,
          .value = host.random().Next(),
          .first_revision = static_cast<uint64_t>(revision),
          .origin = is_restored ? Origin::kRestored : Origin::kCreatedEmpty,
          .began_at_seconds = absl::ToUnixSeconds(host.clock().Wall())};
  } else if (!id.upgraded || member.storage->hard_state().term > 0) {
    return id;
  }
  id.upgraded = false;  // also for a member that joins
  ETCDD_RETURN_IF_ERROR(WriteIdentity(fs, dir, {member.cluster_id, member.member_id, 0, id}));
  return id;
}

absl::Status RenewBootstrapId(Host& host, const DataDir& dir, const Bootstrapped& member,
                              std::optional<Origin> origin) {
  ETCDD_ASSIGN_OR_RETURN(BootstrapId id,
                         ReadBootstrapId(host.fs(), dir, member.cluster_id, member.member_id));
  const uint64_t kept =
      id.state == BootstrapId::State::kMissing ? 0 : membership::kBootstrapLineageMask;
  id.state = BootstrapId::State::kKnown;
  id.value = (id.value & kept) | (host.random().Next() & ~kept);
  id.upgraded = false;
  if (origin.has_value()) {
    id.origin = *origin;
    id.began_at_seconds = absl::ToUnixSeconds(host.clock().Wall());
  }
  return WriteIdentity(host.fs(), dir, {member.cluster_id, member.member_id, 0, id});
}

}  // namespace etcdd::server
