#pragma once

// The one reader for files of variables. A member's has the syntax of systemd's EnvironmentFile=
// (systemd.exec(5)). It has comments, quotes and backslashes, but expands and runs nothing.
//
// Errors quote no value, because it may be a secret.

#include <map>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace etcdd::utl {

// The last value of each name. The names include those that systemd ignores, such as "export A".
// It refuses a file from which two versions of systemd would take different settings.
absl::StatusOr<std::map<std::string, std::string>> ParseEnvironmentFile(std::string_view text);

// What systemd 254 and later take from the file. It refuses nothing, so use it only for a file
// that is installed already.
std::map<std::string, std::string> InstalledVariables(std::string_view text);

// Whether overwriting the file loses nothing. Zero bytes, as after a power cut, count as empty.
bool HasOnlyComments(std::string_view text);

// Whether the file exports variables or has another sign of a shell's script.
bool IsShellScript(std::string_view text);

// The ETCDCTL_* variables of a client's file in `folder`, which may be for a shell or for systemd.
// It refuses a line that may change them in a way that only a shell knows, and names its number.
absl::StatusOr<std::map<std::string, std::string>> ParseClientFile(std::string_view text,
                                                                   const std::string& folder);

}  // namespace etcdd::utl
