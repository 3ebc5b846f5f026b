// Commands of etcdutl that have nothing to do here: migrate, defrag.

#include <cstdio>
#include <optional>

#include "absl/strings/str_cat.h"
#include "cmd/etcddutl/commands.h"
#include "cmd/etcddutl/source.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/data_dir.h"
#include "server/config/version.h"
#include "server/membership/cluster_version.h"

namespace etcdd::utl {
namespace {

using membership::Version;

constexpr Version kOldestMigration{3, 5};

absl::Status CheckHoldsMember(const std::string& data_dir) {
  const backup::Offline offline = ThisMachine();
  const server::DataDir dir(data_dir);
  ETCDD_ASSIGN_OR_RETURN(const auto findings, server::InspectDataDir(*offline.fs, dir));
  ETCDD_RETURN_IF_ERROR(server::CheckUsable(findings, dir));
  if (findings.kind == server::DataDirKind::kEtcdd) return absl::OkStatus();
  return absl::NotFoundError(absl::StrCat(data_dir, " holds no member"));
}

}  // namespace

absl::Status Migrate(const std::string& data_dir, const std::string& target_version) {
  const std::optional<Version> target = membership::ParseVersion(target_version);
  if (!target) {
    return absl::InvalidArgumentError(absl::StrCat(
        "wrong target version format, expected \"X.Y\", got \"", target_version, "\""));
  }
  if (*target < kOldestMigration) {
    return absl::InvalidArgumentError(
        absl::StrCat("target version \"", target_version, "\" not supported. Minimal \"3.5\""));
  }
  ETCDD_RETURN_IF_ERROR(CheckHoldsMember(data_dir));
  if (*target == membership::ParseVersion(server::kEtcdVersion)) {
    ETCDD_LOG(kInfo, "storage version up-to-date", {{"storage-version", target_version}});
    return absl::OkStatus();
  }
  return absl::FailedPreconditionError(
      absl::StrCat("no version of etcd reads the files of etcdd. Write a backup for it, and "
                   "restore that with its "
                   "own etcdutl: etcddutl snapshot export ",
                   data_dir, " backup.db --target-version ", target_version));
}

absl::Status Defrag(const std::string& data_dir) {
  if (!data_dir.empty()) {
    const absl::Status holds = CheckHoldsMember(data_dir);
    if (!holds.ok()) {
      return absl::Status(holds.code(), absl::StrCat("Failed to defragment etcd data[", data_dir,
                                                     "] (", holds.message(), ")"));
    }
  }
  std::puts("etcdd's storage needs no defragmentation: space is given back while a member runs.");
  return absl::OkStatus();
}

}  // namespace etcdd::utl
