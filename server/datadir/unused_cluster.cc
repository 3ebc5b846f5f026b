#include "server/datadir/unused_cluster.h"

#include <algorithm>
#include <functional>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "server/base/disk/directories.h"
#include "server/base/log.h"
#include "server/base/status_macros.h"
#include "server/config/backend_dir.h"
#include "server/datadir/aside_dir.h"
#include "server/datadir/file_names.h"

namespace etcdd::server {

absl::Status SetAsideUnusedCluster(base::FileSystem& fs, const DataDir& dir) {
  std::string aside;
  for (int number = 1; aside.empty() || fs.Exists(aside); ++number) {
    aside = AsideDir(fs, dir, absl::StrCat(kUnusedMemberPrefix, number));
  }
  const std::string snap = base::JoinPath(aside, "snap");
  const std::string wal = base::JoinPath(aside, "wal");
  ETCDD_RETURN_IF_ERROR(base::CreateDirsDurably(fs, wal));
  const std::string home = BackendHome(fs, dir.SnapDir());
  ETCDD_RETURN_IF_ERROR(base::MoveContents(fs, home, snap + home.substr(dir.SnapDir().size())));
  ETCDD_RETURN_IF_ERROR(base::MoveContents(fs, dir.SnapDir(), snap));
  if (fs.Exists(dir.EtcdLogEndFile())) {
    ETCDD_RETURN_IF_ERROR(
        base::MoveFile(fs, dir.EtcdLogEndFile(), base::JoinPath(aside, kEtcdLogEndName)));
  }
  ETCDD_ASSIGN_OR_RETURN(std::vector<std::string> names, base::Contents(fs, dir.WalDir()));
  std::ranges::sort(names, std::greater());
  for (const std::string& name : names) {
    if (!name.ends_with(".wal")) continue;
    ETCDD_RETURN_IF_ERROR(
        base::MoveFile(fs, base::JoinPath(dir.WalDir(), name), base::JoinPath(wal, name)));
  }
  ETCDD_LOG(kWarn,
            "set aside a cluster of one that never took a write, because --initial-cluster lists "
            "other members",
            {{"path", aside}});
  return InitDataDir(fs, dir);
}

}  // namespace etcdd::server
