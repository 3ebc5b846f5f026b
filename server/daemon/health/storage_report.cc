#include "server/daemon/health/storage_report.h"

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/substitute.h"
#include "server/base/text/shell_word.h"
#include "server/base/text/utf8.h"

namespace etcdd::server {

v1::KeyHistory MeasureKeyHistory(const mvcc::Store& store) {
  const auto usage = store.UsageOf({});
  v1::KeyHistory history;
  history.set_revision(store.revision());
  history.set_compact_revision(store.compact_revision());
  history.set_percent_of_bytes(
      static_cast<uint32_t>(100 * usage.history_bytes / std::max<uint64_t>(usage.all_bytes(), 1)));
  history.set_live_keys(usage.keys);
  history.set_old_versions(std::max(store.records(), usage.keys) - usage.keys);
  return history;
}

void AddWalRemedies(const DataDir& dir, ConditionList* conditions) {
  using enum base::ConditionKind;
  for (v1::Condition& each : *conditions) {
    if (!IsKind(each, kDiskSlow) && !IsKind(each, kDiskStallsRepeat)) continue;
    // The command changes a variable, which a flag or a configuration file would override.
    const char* const given = std::getenv("ETCD_WAL_DIR");
    const std::string wal = dir.WalDir();
    if (!wal.starts_with('/') || !base::IsUtf8(wal) || absl::StrContains(wal, '`')) continue;
    if (std::getenv("ETCD_CONFIG_FILE") != nullptr ||
        wal != DataDir(dir.root(), given == nullptr ? "" : given).WalDir())
      continue;
    const char* const target = wal.starts_with("/mnt/wal") ? "/mnt/new-wal" : "/mnt/wal";
    // The old files go only when the copies are safe.
    absl::SubstituteAndAppend(
        each.mutable_remedy(),
        " To move it, on one member at a time, mount the empty disk at $1 and list it in "
        "/etc/fstab. If all settings are in /etc/default/etcdd, then run `mountpoint $1 && ! ls $1 "
        "| grep -vx lost+found && systemctl stop etcdd && cp -a $0/. $1 && sed -i '$$a "
        "ETCD_WAL_DIR=$1' /etc/default/etcdd && sync && rm $0/*.wal* && systemctl start etcdd`. If "
        "the member has a folder from etcddutl init, add the same setting to its etcdd.env.",
        base::ShellWord(wal), target);
  }
}

}  // namespace etcdd::server
