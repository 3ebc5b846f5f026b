#pragma once

// The record that a restore has begun a timeline at peer URLs that the backup did not have:
//
//   TIMELINE/moved/NEW-NEW-NEW-0-OLD-OLD-OLD.moved
//
// That is a cluster on new machines, or a test system. A later restore tells them apart by whether
// it is for the new members or the old ones. The file is only a header.
//
// Values; free functions are thread-safe.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/backup/archive/names.h"

namespace etcdd::archive {

class NameFields;

// Checksums of peer URLs, as far as a file's name has room for them.
struct MovedPeers {
  std::vector<uint32_t> after = {};   // of the restored cluster; empty: it has not moved
  std::vector<uint32_t> before = {};  // of the backup

  // Takes all remaining fields.
  static MovedPeers From(NameFields& fields);
  std::string Text() const;
};

struct MoveRecord {
  TimelineId timeline;
  MovedPeers peers;

  std::string Name() const;
};

std::vector<uint32_t> HashPeerUrls(const std::vector<std::string>& peer_urls);
bool HasAnyPeerUrl(const std::vector<uint32_t>& hashes, const std::vector<std::string>& peer_urls);

// nullopt: no such record has this name.
std::optional<MoveRecord> ParseMoveName(std::string_view name);

}  // namespace etcdd::archive
