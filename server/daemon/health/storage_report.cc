#include "server/daemon/health/storage_report.h"

#include <algorithm>
#include <cstdint>
#include <string>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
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
    const std::string wal = dir.WalDir();
    if (!wal.starts_with('/') || !base::IsUtf8(wal) || absl::StrContains(wal, '`')) continue;
    const char* const target = wal.starts_with("/mnt/wal") ? "/mnt/new-wal" : "/mnt/wal";
    absl::StrAppend(each.mutable_remedy(),
                    " To move it, on one member at a time, mount the empty disk at ", target,
                    " and list it in /etc/fstab. Then run `mountpoint ", target,
                    " && systemctl stop etcdd && mv ", base::ShellWord(wal), "/* ", target,
                    " && chown -R etcdd: ", target, " && chmod 700 ", target,
                    " && sync && sed -i '$a ETCD_WAL_DIR=", target,
                    "' /etc/default/etcdd && systemctl start etcdd`. If the member has a folder "
                    "from etcddutl init, add the same line to its etcdd.env.");
  }
}

}  // namespace etcdd::server
