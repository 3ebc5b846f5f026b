#pragma once

// Hands a stopped member's files from etcd to etcdd, and back. The two servers use one data
// directory, or two on one file system. Each call is durable, and can be repeated after a crash.
//
// Thread-safe: no state. The calls block, and need root.

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"

namespace etcdd::utl::cluster {

// Where one of the servers keeps the member, and as whom it runs.
struct MemberPlace {
  std::string data_dir;
  std::string wal_dir;  // may be empty
  uint32_t user = 0;
  uint32_t group = 0;
};

// Whether etcdd has converted the data, or has begun the last part of that, after which etcd must
// not start on it. It fails if neither place has a database.
absl::StatusOr<bool> IsConverted(base::FileSystem& fs, const MemberPlace& etcd,
                                 const MemberPlace& etcdd);

// Fails, without a change, if etcdd's directory has data of its own.
absl::Status CheckNothingIsInTheWay(base::FileSystem& fs, const MemberPlace& etcd,
                                    const MemberPlace& etcdd);

absl::Status GiveToEtcdd(base::FileSystem& fs, const MemberPlace& etcd, const MemberPlace& etcdd);

// Requires: the data is not converted, or SetAsideForEtcd has run.
absl::Status GiveToEtcd(base::FileSystem& fs, const MemberPlace& etcd, const MemberPlace& etcdd);

// Leaves directories in which etcd starts as a new member, and in which a later switch can convert
// its data. It keeps etcdd's files, and those that the last conversion has kept, as
// member.replaced.N. Requires: etcd has not run since the switch.
absl::Status SetAsideForEtcd(base::FileSystem& fs, const MemberPlace& etcd,
                             const MemberPlace& etcdd);

}  // namespace etcdd::utl::cluster
