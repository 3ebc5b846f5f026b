#pragma once

// The versions of a member's files, as kLastSeen lists them in lines `FILE HASH`. `cluster apply`
// replaces only a version that the member's folder has had.
//
// Thread-safe: no state.

#include <array>
#include <map>
#include <string>

#include "cmd/etcddutl/init/layout.h"

namespace etcdd::utl::init {

// What an older copy of the directory could undo.
inline constexpr std::array kReplaceableFiles = {kMemberSettings,    kCaCertificate,
                                                 kServerCertificate, kPeerSecret,
                                                 kBackupKey,         kBackupCredentials};

// SHA-256, in hexadecimal.
std::string HashOfText(const std::string& text);

// The hash of each of kReplaceableFiles in `folder`, by its name. Comments in the settings do not
// count.
std::map<std::string, std::string> HashesOfFolder(const std::map<std::string, std::string>& folder);

// A record of the files in `folder`. It also names those that the folder lacks, so that none is
// unknown later.
std::string NewLastSeen(const std::map<std::string, std::string>& folder);

// Adds the versions in `folder`. A file that `last_seen` does not name stays unknown.
std::string WithVersionsIn(const std::map<std::string, std::string>& folder, std::string last_seen);

}  // namespace etcdd::utl::init
