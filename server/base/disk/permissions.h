#pragma once

// Passes the owner, group, mode and ACL of a file on to the file that replaces it.
//
// Calls block.

#include <sys/types.h>

#include <optional>
#include <string>

#include "absl/status/status.h"
#include "server/base/file_system.h"

namespace etcdd::base {

// A File of the operating system implements this too. Other files have no permissions.
class SystemFile {
 public:
  virtual ~SystemFile() = default;
  virtual int descriptor() const = 0;
  virtual const std::string& path() const = 0;
};

struct Permissions {
  uid_t owner = 0;
  gid_t group = 0;
  mode_t mode = 0;
  std::string acl;  // as the kernel encodes it; empty: none
};

// nullopt: they are not known. The file may have been moved or deleted.
std::optional<Permissions> PermissionsOf(const File& file);

// Sets as much as this process may on a file that it has just created, and names the rest in the
// error. The owner can always read and write. No group gains access. Does nothing for nullopt.
absl::Status SetPermissions(File& file, const std::optional<Permissions>& wanted);

}  // namespace etcdd::base
