#pragma once

// The file that --package names.
//
// Thread-safe: no state. The calls block.

#include <string>

#include "absl/status/status.h"

namespace etcdd::utl::cluster {

// The version of etcdd in a Debian package or tarball, for a plan. If this machine has no program
// that can tell, it is a phrase with the file's name.
std::string VersionOfPackage(const std::string& path);

// FailedPrecondition: the package names a version that this one does not work with. An empty `path`
// passes.
absl::Status CheckPackageIsNotTooOld(const std::string& path);

}  // namespace etcdd::utl::cluster
