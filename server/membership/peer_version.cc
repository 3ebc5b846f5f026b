#include "server/membership/peer_version.h"

#include "absl/strings/str_cat.h"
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
  version.etcdd_version = text(std::string(server::kEtcddKey).c_str());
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

absl::Status CheckNotTooOld(std::string_view subject, std::string_view etcdd_version) {
  const std::optional<Version> version = ParseVersion(etcdd_version);
  if (!version.has_value() || *version >= kOldestEtcdd) return absl::OkStatus();
  // Releases 0.1 to 0.3 all print 0.1.0.
  const std::string name = version->major == 0 ? "0.3 or older" : ShortText(*version);
  return absl::FailedPreconditionError(
      absl::StrCat(std::string(subject), " etcdd ", name,
                   ", which is too old for this version. Upgrade the old members to ",
                   ClusterVersionText(kOldestEtcdd), " first (docs/upgrades.md)"));
}

}  // namespace etcdd::membership
