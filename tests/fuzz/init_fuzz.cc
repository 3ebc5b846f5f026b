// What `etcddutl init` reads: its arguments, and settings files that the operator may have edited.

#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_split.h"
#include "cmd/etcddutl/environment_file.h"
#include "cmd/etcddutl/init/members.h"
#include "cmd/etcddutl/init/settings.h"
#include "server/base/check.h"
#include "tests/fuzz/driver.h"

namespace etcdd::utl::init {
namespace {

std::vector<std::string> LinesOf(std::string_view text) {
  return absl::StrSplit(std::string(text), '\n', absl::SkipEmpty());
}

// The name becomes a folder, and both texts go into URLs, scripts and certificates.
void CheckIsSafe(const Member& member) {
  ETCDD_CHECK(!member.name.empty() && member.name.front() != '.' && member.name.front() != '-');
  ETCDD_CHECK((member.name + member.host.text).find_first_of("/\\,=@%$`'\" \t\r\n") ==
              std::string::npos);
  const auto again = ParseHost(member.host.InUrl());
  ETCDD_CHECK(again.ok() && again->text == member.host.text && again->is_ip == member.host.is_ip);
}

// The parts are the members, --standby, --priority and --set, each with one value on a line, and
// then --backup-url. init must be able to read each file that it writes.
bool FuzzInitArguments(std::string_view input) {
  if (input.find('\0') != std::string_view::npos) return false;  // no argument can hold one
  const testing::Parts parts(input);
  const auto members = ParseMembers({LinesOf(parts[0]), LinesOf(parts[1]), LinesOf(parts[2])});
  if (!members.ok()) return false;
  for (const Member& member : *members) CheckIsSafe(member);
  if (!CheckCluster(*members).ok()) return false;
  ClusterOptions options;
  options.assignments = LinesOf(parts[3]);
  options.backup_url = parts[4];
  const auto cluster = NewClusterSettings(*members, options, "token");
  if (!cluster.ok()) return false;
  for (const MemberSettings& settings : *cluster) {
    const auto again = ParseMemberSettings(MemberSettingsText(settings));
    ETCDD_CHECK(again.ok() && again->variables == settings.variables);
  }
  return true;
}

// A member's settings file. It goes through the steps that add another member.
bool FuzzInitSettings(std::string_view input) {
  const std::string text(input);
  const auto settings = ParseMemberSettings(text);
  if (!settings.ok()) return false;
  std::vector<MemberSettings> cluster = {*settings};
  const auto added = AddedMemberSettings({"added", {"192.0.2.9", true}}, cluster);
  if (!added.ok()) return false;
  ETCDD_CHECK(added->member.name == "added" && added->member.host.text == "192.0.2.9");
  cluster.push_back(*added);
  ETCDD_CHECK(!EndpointsOf(cluster).empty());
  const std::string list = InitialClusterOf(cluster);
  const auto changed = WithValue(text, kInitialCluster, list);
  if (!changed.ok()) return false;
  Variables expected = *ParseEnvironmentFile(text);
  expected[kInitialCluster] = list;
  ETCDD_CHECK(ParseEnvironmentFile(*changed).value_or(Variables()) == expected);
  return true;
}

// The file of --env-file.
bool FuzzClientFile(std::string_view input) {
  const auto strict = ParseEnvironmentFile(input);
  const Variables installed = InstalledVariables(input);
  ETCDD_CHECK(!strict.ok() || !HasOnlyComments(input) || installed.empty());
  IsShellScript(input);
  const auto client = ParseClientFile(input, "/folder");
  if (!client.ok()) return false;
  for (const auto& [name, value] : *client) ETCDD_CHECK(name.starts_with("ETCDCTL_"));
  return !client->empty();
}

const testing::Target kClientFileTarget("client_file", FuzzClientFile);
const testing::Target kInitArgumentsTarget("init_arguments", FuzzInitArguments);
const testing::Target kInitSettingsTarget("init_settings", FuzzInitSettings);

}  // namespace
}  // namespace etcdd::utl::init
