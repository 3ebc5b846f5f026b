#include "server/backup/archive/move_record.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "server/backup/archive/name_fields.h"
#include "server/base/crc32c.h"

namespace etcdd::archive {
namespace {

constexpr size_t kMovedPeersMax = 9;

// Never 0, which ends a list of fields.
uint32_t HashPeerUrl(const std::string& url) { return std::max(base::Crc32c(0, url), 1U); }

}  // namespace

MovedPeers MovedPeers::From(NameFields& fields) {
  return {fields.Rest<uint32_t>(), fields.Rest<uint32_t>()};
}

std::string MovedPeers::Text() const {
  return absl::StrCat(absl::StrJoin(after, "-"), "-0-", absl::StrJoin(before, "-"));
}

std::string MoveRecord::Name() const {
  return absl::StrCat(timeline.Name(), "/moved/", peers.Text(), ".moved");
}

bool HasAnyPeerUrl(const std::vector<uint32_t>& hashes, const std::vector<std::string>& peer_urls) {
  return std::ranges::any_of(peer_urls, [&hashes](const std::string& url) {
    return std::ranges::count(hashes, HashPeerUrl(url)) > 0;
  });
}

std::vector<uint32_t> HashPeerUrls(const std::vector<std::string>& peer_urls) {
  std::vector<uint32_t> hashes;
  for (const std::string& url : peer_urls) {
    if (hashes.size() < kMovedPeersMax) hashes.push_back(HashPeerUrl(url));
  }
  return hashes;
}

std::optional<MoveRecord> ParseMoveName(std::string_view name) {
  NameFields peers(name.substr(name.rfind('/') + 1));
  MoveRecord record{NameFields(name.substr(0, name.find('/'))).Timeline(), MovedPeers::From(peers)};
  if (record.peers.after.empty() || record.Name() != name) return std::nullopt;
  return record;
}

}  // namespace etcdd::archive
