#include "server/daemon/archive_start.h"

#include <utility>

#include "server/backup/progress.h"
#include "server/backup/replay/restore_member.h"
#include "server/backup/replay/timeline_order.h"
#include "server/base/status_macros.h"
#include "server/os/memory/memory_budget.h"

namespace etcdd::server {
namespace {

constexpr absl::Duration kArchiveWaitBeforeForcing = absl::Seconds(3);

// `as_owner` is for what `etcddutl failover` reads, since root runs it.
auto OpenWithoutRetries(const BackupConfig& config, bool as_owner = false) {
  return objects::OpenObjectStore(
      config.url,
      {.key_file = config.key_file, .retry_time = absl::ZeroDuration(), .keeps_owner = as_owner});
}

template <typename Value>
absl::StatusOr<Value> AwaitBriefly(DaemonHost& host,
                                   absl::AnyInvocable<absl::StatusOr<Value>()> call) {
  const absl::Duration end = host.clock().Monotonic() + kArchiveWaitBeforeForcing;
  auto value = os::DetachedCall<absl::StatusOr<Value>>(std::move(call)).AwaitWhile([&] {
    return host.Wait(absl::Milliseconds(1)) && host.clock().Monotonic() < end;
  });
  if (!absl::IsCancelled(value.status())) return value;
  return absl::DeadlineExceededError("no answer within " +
                                     absl::FormatDuration(kArchiveWaitBeforeForcing));
}

absl::StatusOr<ArchivedHistory> ReadArchivedHistory(DaemonHost& host, const BackupConfig& config,
                                                    const HistoryQuery& query) {
  const auto list = [config]() -> absl::StatusOr<archive::Catalog> {
    ETCDD_ASSIGN_OR_RETURN(const auto store, OpenWithoutRetries(config, /*as_owner=*/true));
    return archive::ReadCatalog(*store);
  };
  ETCDD_ASSIGN_OR_RETURN(archive::Catalog catalog, AwaitBriefly<archive::Catalog>(host, list));
  const ArchivedHistory history = replay::FindHistory(catalog, query);
  auto read = [config, catalog = std::move(catalog), history]() -> absl::StatusOr<ArchivedHistory> {
    ETCDD_ASSIGN_OR_RETURN(const auto store, OpenWithoutRetries(config, /*as_owner=*/true));
    return replay::WithTerms(*store, catalog, history);
  };
  // A slow download must not cost what the listing has shown.
  return AwaitBriefly<ArchivedHistory>(host, std::move(read)).value_or(history);
}

}  // namespace

ArchiveReader NewArchiveReader(DaemonHost* host, const BackupConfig& config) {
  if (config.url.empty()) return nullptr;
  return [host, config](const HistoryQuery& query) {
    return ReadArchivedHistory(*host, config, query);
  };
}

absl::Status ReadArchive(DaemonHost& host, const BackupConfig& config) {
  if (config.url.empty()) return absl::OkStatus();
  const auto is_empty = host.Await<bool>([config]() -> absl::StatusOr<bool> {
    ETCDD_ASSIGN_OR_RETURN(const auto store, OpenWithoutRetries(config));
    const absl::StatusOr<archive::Catalog> found = archive::ReadCatalog(*store);
    if (found.ok()) return found->timelines.empty();
    if (config.restores_if_empty) return found.status();
    // Only this check creates the directory of a new archive.
    ETCDD_RETURN_IF_ERROR(store->Check(objects::Access::kWrite));
    ETCDD_ASSIGN_OR_RETURN(const archive::Catalog catalog, archive::ReadCatalog(*store));
    return catalog.timelines.empty();
  });
  if (!is_empty.ok()) return absl::UnavailableError(is_empty.status().message());
  return *is_empty ? absl::OkStatus() : absl::AlreadyExistsError("the archive holds a backup");
}

absl::Status RestoreArchive(DaemonHost& host, const Config& config, const BootstrapOptions& cluster,
                            uint64_t memory_limit_bytes) {
  ETCDD_ASSIGN_OR_RETURN(const auto store,
                         objects::OpenObjectStore(config.backup.url, {config.backup.key_file}));
  replay::ReplayOptions place;
  place.store = store.get();
  place.fs = &host.fs();
  place.clock = &host.clock();
  place.memory_bytes = memory_limit_bytes > 0 ? UsableBytes(memory_limit_bytes) : UINT64_MAX;
  place.progress = backup::LogProgress(host.clock(), "restoring the backup",
                                       [&host] { return !host.Wait(absl::ZeroDuration()); });
  return replay::RestoreFounder(place, config, cluster);
}

}  // namespace etcdd::server
