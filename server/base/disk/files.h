// Paths, numbers in file names, and small files that appear whole. Thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "server/base/file_system.h"

namespace etcdd::base {

// The directory that a path is in; "." for a name alone.
std::string ParentOf(const std::string& path);
// "/" stays.
std::string WithoutLastSlashes(std::string path);

// The hex number that begins at `offset` of a file's name; 0 if there is none. A name is valid if
// formatting its numbers gives the name again.
uint64_t HexAt(std::string_view name, size_t offset);

// The file appears whole, by way of PATH.tmp. Its directory is still to be synced.
absl::Status WriteWhole(FileSystem& fs, const std::string& path, std::string_view text);
// The same, and syncs the directory.
absl::Status WriteDurably(FileSystem& fs, const std::string& path, std::string_view text);
// Removes the file and syncs its directory; OK when it is absent.
absl::Status RemoveDurably(FileSystem& fs, const std::string& path);
// Replaces the file `to` and syncs it. Its directory is still to be synced.
absl::Status CopyFile(FileSystem& fs, File& from, const std::string& to);

// The CRC-32C of `text` in hex, a blank and the text. The checksum comes first, so that a file that
// was cut does not look like one without it.
std::string WithChecksum(const std::string& text);
// The text in it; nullopt when the checksum does not fit.
std::optional<std::string> WithoutChecksum(const std::string& content);

}  // namespace etcdd::base
