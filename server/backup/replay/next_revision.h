#pragma once

// Chooses the revision at which a restored cluster begins, so that it uses no revision that a
// client may have seen. Every restore calls it. A failover reads the same sources and the peers,
// and takes its step with the same membership::NextRevision.
//
// Blocks, and reads each database once.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/statusor.h"
#include "server/backup/replay/replay_options.h"
#include "server/config/data_dir.h"
#include "server/membership/revision_reuse.h"

namespace etcdd::replay {

// The highest revisions on a member's disk; 0: it shows none.
struct DiskRevisions {
  int64_t current = 0;     // of the member's own data
  int64_t set_aside = 0;   // of all data that was set aside beside it
  int64_t unserved = 0;    // of restored data that this member has not served. Others may have
  bool has_files = false;  // a member has been here, whether its data can be read or not

  int64_t served() const { return std::max(current, set_aside); }
};

DiskRevisions ReadDiskRevisions(const ReplayOptions& place, const server::DataDir& dir);

// The highest revision that each source shows; 0: it shows none.
struct RevisionSources {
  int64_t restored = 0;  // the state that is restored
  DiskRevisions disk = {};
  int64_t archived = 0;
  int64_t running = 0;  // the members that still run
  // The last cluster may have had the same credentials, and so have left nothing there.
  bool archive_refuses_writes = false;
};

// `given` is what another member's restore has chosen. It is refused if the disk shows a revision
// that is as high. The other sources may show the restored cluster itself by then.
absl::StatusOr<int64_t> ChooseRevision(const RevisionSources& sources,
                                       std::optional<int64_t> given = std::nullopt);

// Whether clients may have seen the revisions after `chosen`, which is 0 if the revision is kept.
// Whoever gives the revision answers for what the sources do not show.
membership::RevisionReuse ReuseAfterRestore(const RevisionSources& sources, int64_t chosen,
                                            bool is_given);

struct RevisionDoubt {
  bool lacks_old_revision = false;  // the bump may well be enough, but no source confirms that
  std::string text;                 // why clients may have seen those revisions, and what to do
};
// nullopt: the sources rule that out.
std::optional<RevisionDoubt> FindRevisionDoubt(const RevisionSources& sources, int64_t chosen,
                                               bool is_given);

}  // namespace etcdd::replay
