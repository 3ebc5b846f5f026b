#pragma once

// Reads and writes the damage note, member/etcdd.damaged, which lets a repair continue after a
// restart. It tells the next start which corruption to check again, and how far the member has come
// in rejoining its cluster. The file is removed when the repair is complete.
//
// It also records that peers have told the member of its removal, which its own log may never show.
// Releases up to 1.2 find no corruption for such a note, and delete it.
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

namespace etcdd::server {

// The members as of a log index, this one included.
struct KnownMembers {
  std::map<uint64_t, std::vector<std::string>> urls;  // peer URLs, by id
  uint64_t index = 0;
};

// Why a member needs a repair, and the progress of that repair.
struct Damage {
  DamagedPart part = DamagedPart::kStorage;
  std::string found;  // the error's text
  // Peer URLs of each other member, as far as known.
  std::vector<std::vector<std::string>> others;
  // The next two fields are not saved in the file.
  KnownMembers stored;               // from the database, if it could be read
  bool found_while_running = false;  // a start might not find it again

  bool removed = false;  // the files are intact, but their member was removed
  // Of the cluster of the failover that has removed it; 0: it has seen none.
  uint64_t newer_term = 0;
  int64_t newer_revision = 0;

  // Whose files are damaged; 0: not known.
  uint64_t member_id = 0;
  uint64_t cluster_id = 0;
  uint64_t applied_index = 0;  // of the database, if the WAL is corrupt; 0: not known

  // The progress of a member that must rejoin its cluster under a new id.
  std::optional<bool> stays_learner;  // it had no vote before the damage
  uint64_t new_id = 0;                // 0: the others have not given it one
  bool cleared = false;               // nothing of the former member's files is left
  bool added_again = false;           // after a removal; the files are set aside (old_files.h)
};

std::string DamageNotePath(const DataDir& dir);
// Returns nullopt if there is no note. A note that cannot be parsed counts as one about a corrupt
// WAL. Fails only if reading the file fails.
absl::StatusOr<std::optional<Damage>> ReadDamageNote(base::FileSystem& fs, const DataDir& dir);
// Durable when it returns.
absl::Status WriteDamageNote(base::FileSystem& fs, const DataDir& dir, const Damage& damage);
absl::Status RemoveDamageNote(base::FileSystem& fs, const DataDir& dir);

}  // namespace etcdd::server
