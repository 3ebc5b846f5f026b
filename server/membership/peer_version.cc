#include "server/membership/peer_version.h"

#include "server/base/json.h"
#include "server/config/version.h"

namespace etcdd::membership {

std::optional<PeerVersion> ParsePeerVersion(const server::PeerReply& reply) {
  const auto object = base::ParseJson(reply.body);
  if (reply.status != 200 || !object.is_object()) return std::nullopt;
  const auto text = [&object](const char* key) {
    const auto found = object.find(key);
    return found != object.end() && found->is_string() ? found->get<std::string>() : std::string();
  };
  PeerVersion version{text("etcdserver"), ParseVersion(text("etcdcluster")),
                      object.contains(std::string(server::kEtcddKey))};
  if (const auto level = ParseFeatureLevel(text("etcdcluster"))) {
    version.feature_level = *level;
    version.cluster = ParseVersion(text(kOwnClusterVersionKey));
  }
  const auto most = object.find(kFeatureLevelMaxKey);
  if (most != object.end() && most->is_number_unsigned()) {
    version.feature_level_max = most->get<mvcc::FeatureLevel>();
  }
  return version;
}

}  // namespace etcdd::membership
