#include "cmd/etcddutl/init/adoption.h"

#include <algorithm>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/etcddutl/environment_file.h"
#include "server/base/status_macros.h"
#include "server/config/url.h"

namespace etcdd::utl::init {
namespace {

// Keeps their order, because the first URL for metrics must stay the one without TLS.
absl::StatusOr<std::string> UrlsAt(const Host& host, const std::string& urls, bool listens) {
  // A member cannot listen on a DNS name.
  const std::string own = listens && !host.is_ip ? "0.0.0.0" : host.InUrl();
  std::vector<server::Url> moved;
  for (const absl::string_view text : absl::StrSplit(urls, ',', absl::SkipWhitespace())) {
    ETCDD_ASSIGN_OR_RETURN(server::Url url,
                           server::ParseUrl(std::string(absl::StripAsciiWhitespace(text))));
    const auto parsed = ParseHost(url.host);
    if (parsed.ok() && !parsed->IsLoopback()) url.address = absl::StrCat(own, ":", url.port);
    if (std::ranges::count(moved, url) == 0) moved.push_back(url);
  }
  std::vector<std::string> texts;
  for (const server::Url& url : moved) {
    // A listener on all addresses takes the port of the loopback address too.
    const std::string all = absl::StrCat("0.0.0.0:", url.port);
    if (url.address == all || std::ranges::count(moved, all, &server::Url::address) == 0) {
      texts.push_back(url.ToString());
    }
  }
  return absl::StrJoin(texts, ",");
}

// Replaces `word` where no letter or digit touches it, as in /etc/pki/member-m1-key.pem.
std::string WithWord(std::string path, const std::string& word, const std::string& other) {
  const auto is_part = [&path](size_t i) {
    return i < path.size() && absl::ascii_isalnum(static_cast<unsigned char>(path[i]));
  };
  // A member may have the name of a folder, such as etcd.
  for (size_t at = path.find(word, path.rfind('/')); at != std::string::npos;
       at = path.find(word, at + 1)) {
    if (is_part(at - 1) || is_part(at + word.size())) continue;
    return path.replace(at, word.size(), other);
  }
  return path;
}

}  // namespace

std::string AdoptionText(const Adoption& adoption) {
  return "# What `etcddutl cluster adopt` has found on this member's machine.\n" +
         VariablesText({{"ADDRESS", adoption.address},
                        {"UNIT", adoption.unit},
                        {"SETTINGS_HASH", adoption.settings_hash}});
}

Adoption ParseAdoption(const std::string& text) {
  Variables values = InstalledVariables(text);
  return {values["ADDRESS"], values["UNIT"], values["SETTINGS_HASH"]};
}

absl::StatusOr<MemberSettings> SettingsBesideAdopted(const Member& member,
                                                     const std::vector<MemberSettings>& cluster) {
  const MemberSettings& model = *std::ranges::min_element(
      cluster, {}, [](const MemberSettings& each) { return each.member.is_standby; });
  Variables variables = model.variables;
  for (auto& [name, value] : variables) {
    if (name.starts_with("ETCD_") && name.ends_with("_URLS")) {
      ETCDD_ASSIGN_OR_RETURN(value, UrlsAt(member.host, value, name.starts_with("ETCD_LISTEN_")));
    } else if ((name.ends_with("_FILE") || name.ends_with("_DIR")) &&
               !value.starts_with(Installed(""))) {
      value = WithWord(WithWord(value, model.member.name, member.name), model.member.host.text,
                       member.host.text);
    }
  }
  variables.erase("ETCD_TAKE_OVER_ETCD_DATA");
  variables.erase("ETCD_REPLACED_ETCD_RELEASE");
  variables["ETCD_NAME"] = member.name;
  variables["ETCD_STANDBY"] = member.is_standby ? "true" : "";
  variables["ETCD_LEADER_PRIORITY"] = member.priority > 0 ? absl::StrCat(member.priority) : "";
  std::set<std::string> list = absl::StrSplit(InitialClusterOf(cluster), ',');
  for (const absl::string_view url :
       absl::StrSplit(variables["ETCD_INITIAL_ADVERTISE_PEER_URLS"], ',')) {
    list.insert(absl::StrCat(member.name, "=", url));
  }
  variables[kInitialCluster] = absl::StrJoin(list, ",");
  return ParseMemberSettings(VariablesText(variables));
}

}  // namespace etcdd::utl::init
