#pragma once

// What a loss means for the data that a salvage has saved: which keys may be wrong, and whether
// somebody may have gained access. Blocks.

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "mvcc/backend/view.h"
#include "server/base/file_system.h"
#include "server/config/data_dir.h"

namespace etcdd::backup {

struct Loss {
  int64_t last_revision = 0;  // no record of a key after it is lost; 0: none is lost
  bool has_records = false;   // of any bucket
  bool has_auth_records = false;
  uint64_t stored_index = 0;   // the database had the entries up to here
  uint64_t applied_index = 0;  // the later entries are lost; >= stored_index
};

// `readable` is the database of `damaged`. A key that only lost bytes name is not in the result.
absl::StatusOr<std::set<std::string>> DoubtfulKeys(base::FileSystem& fs,
                                                   const server::DataDir& damaged,
                                                   const mvcc::View& readable, const Loss& loss);

struct SalvagedAuth {
  bool is_enabled = false;
  std::string root_password;               // empty: the users were kept
  std::vector<std::string> removed_users;  // each with its roles, for the operator
};

// A lost record or entry may have enabled authentication, deleted a user or revoked a permission.
// If the files suggest that, this enables authentication in `saved`, and replaces all users with a
// root that has a new password.
absl::StatusOr<SalvagedAuth> CloseAccess(base::FileSystem& fs, const server::DataDir& damaged,
                                         const mvcc::View& readable, const Loss& loss,
                                         mvcc::Backend& saved);

}  // namespace etcdd::backup
