#pragma once

// A backup becomes the data directory of a member of a new cluster, as `etcdutl snapshot restore`
// does it: keys, leases, users and alarms stay, members are those of the options, with the ids that
// etcd derives for them. Each member of the new cluster is made from the same backup.

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/backup/offline.h"
#include "server/config/data_dir.h"
#include "server/membership/cluster.h"
#include "server/membership/member.h"
#include "server/membership/revision_reuse.h"

namespace etcdd::backup {

struct RestoreOptions {
  std::string backup_path;
  bool skip_hash_check = false;

  // The member, and the others of its cluster; ids are derived.
  std::string name;
  std::vector<std::string> peer_urls;
  std::vector<membership::Member> others;
  std::string cluster_token;
  // Not 0: no id is derived, `others` have theirs, and they join this member with empty logs.
  uint64_t member_id = 0;

  // If set, it gets the backup's cluster and returns all new members in place of `name` and
  // `others`. One of them has `peer_urls`. They may include learners.
  std::function<absl::StatusOr<std::vector<membership::Member>>(const membership::Cluster&,
                                                                bool is_newest)>
      choose_members;
  // Only an archive tells these two: the id of the backup's cluster, and that no later state of it
  // is known.
  uint64_t source_cluster_id = 0;
  bool is_newest = false;

  // Raises the store's revision by this, so that no client sees a revision twice that it has seen
  // in the time behind the backup; and gives up the history up to there. 0: off.
  uint64_t bump_revisions = 0;
  // Whether clients may see revisions twice even so. The member will say that.
  membership::RevisionReuse reuse = membership::RevisionReuse::kNone;
};

// Makes `target`, which must be absent or empty. A crash or an error leaves no usable member
// there; a dedicated WAL directory may be left, and must be emptied before the next try. Blocks.
// FailedPrecondition: a directory is in use. Others: see OpenBackup, or the disk's.
absl::Status Restore(const Offline& offline, const RestoreOptions& options,
                     const server::DataDir& target);

// Makes a backend that of the member which the options name. It ignores their backup.
using MakeMember = absl::FunctionRef<absl::Status(const RestoreOptions&, mvcc::Backend&)>;
// The same from any source. `make_backend` makes a backend in the new directory `path`, calls
// `make_member` as its last change, and leaves it durable and closed.
absl::Status RestoreWith(
    const Offline& offline, const server::DataDir& target,
    absl::FunctionRef<absl::Status(const std::string& path, MakeMember make_member)> make_backend);

}  // namespace etcdd::backup
