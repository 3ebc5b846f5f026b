#pragma once

// The note about damaged files that lies beside them until the member is whole again, so that one
// which is stopped meanwhile does not go on with what was found damaged.
//
// Thread-safe: no state.

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"
#include "server/start/damage.h"

namespace etcdd::healing {

// The members as of a log index, this one included.
struct KnownMembers {
  std::map<uint64_t, std::vector<std::string>> urls;  // peer URLs, by id
  uint64_t index = 0;
};

struct Damage {
  server::DamagedPart part = server::DamagedPart::kStorage;
  std::string found;  // the error's text
  // Peer URLs of each other member, as far as known.
  std::vector<std::vector<std::string>> others;
  // These two are not part of the note.
  KnownMembers stored;               // in the storage, if it could be read
  bool found_while_running = false;  // a start might not find it again

  // A member with a damaged log joins its cluster anew; how far that is.
  uint64_t former_id = 0;             // under which it must not come back; 0: that is not known
  std::vector<std::string> own_urls;  // its peer URLs, as the others listed them
  bool asked_to_join = false;         // the others may have removed it already
  bool stays_learner = false;         // it had no vote before the damage
  uint64_t new_id = 0;                // 0: they have not given it one
  bool cleared = false;               // nothing of the former member's files is left
};

std::string NotePath(const server::DataDir& dir);
// nullopt: there is none. One that cannot be read says that the log is damaged, which is the safe
// way to read it. Other errors are the disk's.
absl::StatusOr<std::optional<Damage>> ReadNote(base::FileSystem& fs, const server::DataDir& dir);
// Durable when it returns.
absl::Status WriteNote(base::FileSystem& fs, const server::DataDir& dir, const Damage& damage);
absl::Status RemoveNote(base::FileSystem& fs, const server::DataDir& dir);

}  // namespace etcdd::healing
