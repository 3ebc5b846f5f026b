// What `cluster adopt` makes of a machine: the settings that it reads, what it refuses, and the
// settings that it writes.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "cmd/etcdd/flags.h"
#include "cmd/etcddutl/cluster/adopted_settings.h"
#include "cmd/etcddutl/cluster/survey.h"
#include "cmd/etcddutl/init/adoption.h"

namespace etcdd::utl::cluster {
namespace {

using init::Variables;
using ::testing::HasSubstr;

std::vector<std::string> Words(const std::string& line) {
  return absl::StrSplit(line, ' ', absl::SkipEmpty());
}

// The variables and the ignored names, or the error.
std::string Read(const std::string& flags, const std::string& environment,
                 const std::string& yaml = "") {
  const auto read_file = [&](const std::string& path) -> absl::StatusOr<std::string> {
    if (path == "etcd.yml") return yaml;
    return absl::NotFoundError("no " + path);
  };
  const auto read = cmd::ReadAsVariables(Words("etcd " + flags), Words(environment), read_file);
  if (!read.ok()) return absl::StrCat("error: ", read.status().message());
  return absl::StrCat(absl::StrJoin(read->variables, " ", absl::PairFormatter("=")),
                      read->ignored.empty() ? "" : " without ", absl::StrJoin(read->ignored, " "));
}

TEST(ReadAsVariablesTest, FlagsVariablesAndAFileSayTheSame) {
  const std::string all =
      "ETCD_CLIENT_CERT_AUTH=true ETCD_ELECTION_TIMEOUT=2000 ETCD_NAME=m1 ETCD_PEER_CERT_FILE=/p";
  EXPECT_EQ(Read("--name m0 -name=m1 --client-cert-auth --election-timeout 2000 "
                 "--peer-cert-file /p",
                 ""),
            all);
  EXPECT_EQ(Read("", all + " HOME=/root ETCD_WAL_DIR="), all);
  const std::string yaml =
      "name: m1\nelection-timeout: 2000\nclient-transport-security:\n  client-cert-auth: true\n"
      "peer-transport-security:\n  cert-file: /p\n";
  EXPECT_EQ(Read("--config-file etcd.yml", "", yaml), all);
  // As in etcd, a file replaces all else.
  EXPECT_EQ(Read("--wal-dir /w", "ETCD_CONFIG_FILE=etcd.yml ETCD_DATA_DIR=/d", yaml), all);
}

TEST(ReadAsVariablesTest, OldFlagsGetTheirPresentNames) {
  const std::string now = "ETCD_FEATURE_GATES=InitialCorruptCheck=true ETCD_MAX_LEARNERS=2";
  EXPECT_EQ(Read("--experimental-initial-corrupt-check --experimental-max-learners 2", ""), now);
  EXPECT_EQ(
      Read("", "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=true ETCD_EXPERIMENTAL_MAX_LEARNERS=2"),
      now);
  EXPECT_EQ(Read("--config-file etcd.yml", "",
                 "experimental-initial-corrupt-check: true\nexperimental-max-learners: 2\n"),
            now);
}

TEST(ReadAsVariablesTest, LeavesOutWhatAMemberWithDataDoesNotNeed) {
  EXPECT_EQ(Read("--enable-v2=false --proxy off", ""), "");
  EXPECT_EQ(Read("", "ETCD_DISCOVERY=https://discovery.example/1 ETCD_ENABLE_V2=false"), "");
  EXPECT_EQ(Read("--config-file etcd.yml", "", "discovery: https://discovery.example/1\n"), "");
  EXPECT_EQ(Read("", "ETCD_NAME=m1 ETCD_TYPO=secret"), "ETCD_NAME=m1 without ETCD_TYPO");
}

TEST(ReadAsVariablesTest, RefusesWhatEtcddLacksInEachForm) {
  EXPECT_THAT(Read("--enable-v2", ""), HasSubstr("no v2 API"));
  EXPECT_THAT(Read("", "ETCD_ENABLE_V2=true"), HasSubstr("no v2 API"));
  EXPECT_THAT(Read("--config-file etcd.yml", "", "enable-v2: true\n"), HasSubstr("no v2 API"));
  EXPECT_THAT(Read("--discovery https://discovery.example/1", ""), HasSubstr("Remove the setting"));
  EXPECT_THAT(Read("", "ETCD_PROXY=on"), HasSubstr("no v2 proxy"));
  EXPECT_THAT(Read("--config-file etcd.yml", "", "client-transport-security:\n  allowed-cn: [a]\n"),
              HasSubstr("error: client-transport-security.allowed-cn"));
  EXPECT_THAT(Read("--no-such-flag", ""), HasSubstr("error: flag provided but not defined"));
  EXPECT_THAT(Read("--name a", "ETCD_NAME=b"), HasSubstr("error: ETCD_NAME and its flag"));
  EXPECT_THAT(Read("", "ETCD_ELECTION_TIMEOUT=soon"), HasSubstr("error: invalid value"));
  EXPECT_EQ(Read("--config-file gone.yml", ""), "error: no gone.yml");
}

std::string Line(const std::string& text) { return absl::Base64Escape(text + "\n"); }

std::string InProc(const std::string& line) {
  std::string bytes;
  for (const std::string& word : Words(line)) bytes += word + '\0';
  return absl::Base64Escape(bytes);
}

constexpr char kNoSuchLine[] = "-";

// `changes` replace what survey.sh prints beside Debian's package.
absl::StatusOr<FoundServer> SurveyWith(Variables changes) {
  changes.insert({{"servers", "1"},
                  {"user", "101"},
                  {"group", "102"},
                  {"groups", "102 110 "},
                  {"control-group", "/system.slice/etcd.service"},
                  {"arguments", InProc("/usr/bin/etcd")},
                  {"environment", InProc("ETCD_NAME=m1 ETCD_DATA_DIR=/var/lib/etcd/default")},
                  {"program", Line("/usr/bin/etcd")},
                  {"directory", Line("/")},
                  {"version", Line("etcd Version: 3.5.16\nGit SHA: Not provided")},
                  {"DynamicUser", "no"},
                  {"RequiredBy", ""},
                  {"port:094B", ""},
                  {"can-move", "yes"},
                  {"database", ""},
                  {"used", "8192"},
                  {"free", "2 4096"},
                  {"purged", Line("/var/lib/etcd")}});
  return Survey([&](std::vector<std::string> words) -> absl::StatusOr<std::string> {
    if (words[0] == "print_file") return "file " + changes["file:" + words[1]];
    Variables lines = changes;
    for (size_t i = 1; i < words.size(); ++i) {
      lines.emplace(absl::StrCat("path:", i - 1), Line(words[i]));
    }
    std::erase_if(lines, [](const auto& each) { return each.second == kNoSuchLine; });
    return absl::StrJoin(lines, "\n", absl::PairFormatter(" "));
  });
}

Variables::value_type Flags(const std::string& flags) {
  return {"arguments", InProc("etcd " + flags)};
}

Variables::value_type Version(const std::string& release) {
  return {"version", Line("etcd Version: " + release)};
}

TEST(SurveyTest, FindsTheServiceOfDebian) {
  const FoundServer found = SurveyWith({{"program", Line("/usr/bin/etcd (deleted)")}}).value();
  const EtcdService& etcd = found.service;
  EXPECT_EQ(absl::StrCat(found.release, " ", etcd.unit, " ", etcd.program, " ", etcd.user, ":",
                         etcd.group, " [", etcd.groups, "] ", etcd.data_dir),
            "3.5.16 etcd.service /usr/bin/etcd 101:102 [102 110] /var/lib/etcd/default");
  EXPECT_TRUE(found.can_move_data && !found.is_etcdd && found.ports.contains(2379));
  EXPECT_EQ(found.Hash(), SurveyWith({{"free", "9 4096"}}).value().Hash());
  EXPECT_NE(found.Hash(), SurveyWith({Flags("--log-level warn")}).value().Hash());
}

TEST(SurveyTest, RelativePathsBeginAtTheWorkingDirectory) {
  const std::string yaml = "wal-dir: ../wal/\nclient-transport-security:\n  key-file: k.pem";
  const FoundServer found = SurveyWith({Flags("--config-file etcd.yml"),
                                        {"directory", Line("/srv/etcd")},
                                        {"file:/srv/etcd/etcd.yml", Line(yaml)}})
                                .value();
  EXPECT_EQ(found.service.data_dir, "/srv/etcd/default.etcd");
  EXPECT_EQ(found.service.wal_dir, "/srv/wal");
  EXPECT_EQ(found.variables.at("ETCD_KEY_FILE"), "/srv/etcd/k.pem");
}

TEST(SurveyTest, AcceptsAMemberThatHasMigrated) {
  EXPECT_TRUE(SurveyWith({Version("3.7.1\netcdd Version: 1.4.0"),
                          {"control-group", "/system.slice/etcdd.service"},
                          {"database", kNoSuchLine}})
                  .value()
                  .is_etcdd);
}

TEST(SurveyTest, EachRefusalNamesItsRemedy) {
  const Variables::value_type stays = {"can-move", "no"};
  const Variables::value_type no_variables = {"environment", ""};
  const Variables::value_type etcdd = Version("3.7.1\netcdd Version: 1.4.0");
  const Variables::value_type unit_of_etcdd = {"control-group", "/system.slice/etcdd.service"};
  const std::pair<Variables, const char*> cases[] = {
      {{{"static-pod", ""}}, "docs/kubernetes.md"},
      {{{"control-group", "/kubepods.slice/a.scope"}}, "docs/helm.md"},
      {{{"servers", "0"}}, "no etcd runs there. Start it"},
      {{{"servers", "2"}}, "several members"},
      {{{"servers", "0"}, {"pod", ""}}, "docs/kubernetes.md"},
      {{{"servers", "0"}, {"container", ""}}, "container. Replace its image"},
      {{{"NetworkNamespacePath", "/run/netns/a"}}, "container"},
      {{{"shared-unit", ""}}, "whose other programs would stop with it"},
      {{{"IPAddressDeny", "0.0.0.0/0"}}, "Copy its IPAddress* lines"},
      {{{"RootDirectory", "/jail"}}, "container"},
      {{{"RootImage", "/etcd.raw"}}, "container"},
      {{{"control-group", "/user.slice/session-1.scope"}}, "as a system service"},
      {{{"control-group", "/user.slice/user@1000.service/etcd.service"}}, "as a system service"},
      {{{"DynamicUser", "yes"}}, "DynamicUser. Switch it by hand"},
      {{{"RequiredBy", "patroni.service"}}, "patroni.service would stop with etcd.service"},
      {{{"BoundBy", "a.service"}}, "with Wants="},
      {{{"ConsistsOf", "a.service"}}, "with Wants="},
      {{{"user", ""}}, "cannot read the user"},
      {{{"version", ""}}, "or the version"},
      {{{"arguments", ""}}, "try again"},
      {{{"directory", ""}}, "try again"},
      {{Version("3.3.25")}, "Upgrade etcd first"},
      {{Version("3.8.0")}, "3.4 to 3.7"},
      {{etcdd}, "must run as the service etcdd"},
      {{unit_of_etcdd}, "must run as the service etcdd"},
      {{etcdd, unit_of_etcdd, Flags("--log-level warn")}, "Move them to /etc/default/etcdd"},
      {{Flags("--enable-v2")}, "no v2 API"},
      {{Flags("--force-new-cluster")}, "--force-new-cluster"},
      {{Flags("--config-file /etc/gone.yml")}, "/etc/gone.yml"},
      {{{"database", kNoSuchLine}}, "member/snap/db is not a regular file"},
      {{{"earlier-switch", ""}}, "default/member/member.etcd has files of an earlier member"},
      {{{"other-member", ""}}, "/var/lib/etcdd/member has files of an earlier member"},
      {{Flags("--key-file /pki/k"), {"path:2", ""}}, "/pki/k, which does not exist"},
      {{Flags("--key-file /home/me/k")}, "protects /home"},
      {{Flags("--key-file /pki/k"), {"path:2", Line("/root/k")}}, "protects /root"},
      {{Flags("--auth-token jwt,priv-key=/tmp/k,sign-method=RS256")}, "protects /tmp"},
      {{Flags("--auth-token jwt,priv-key=k,sign-method=RS256"), {"directory", Line("/tmp")}},
       "protects /tmp"},
      {{Flags("--data-dir /usr/etcd"), no_variables, stays}, "protects /usr"},
      {{Flags("--wal-dir /etc/wal")}, "protects /etc"},
      {{stays}, "apt purge etcd-server"},
      {{Flags("--key-file /var/lib/etcd/k")}, "apt purge etcd-server"},
      {{Flags("--key-file /disk/k"), {"purged", Line("/disk")}}, "apt purge etcd-server"},
      {{Flags("--data-dir /srv/e --wal-dir /srv/e/member/wal"), no_variables}, "--wal-dir names"},
      {{{"used", ""}}, "cannot measure"},
      {{{"used", "8193"}}, "Make room"},
  };
  for (const auto& [changes, remedy] : cases) {
    const absl::Status refusal = SurveyWith(changes).status();
    EXPECT_TRUE(absl::IsFailedPrecondition(refusal)) << remedy;
    EXPECT_THAT(refusal.ToString(), HasSubstr(remedy));
  }
}

TEST(SurveyTest, RefusesNothingThatOnlyResemblesAnObstacle) {
  const Variables cases[] = {
      {Flags("--force-new-cluster=false --key-file /etc/etcd/k --cert-file /homes/c")},
      {Flags("--key-file /var/lib/etcd-pki/k")},
      {{"can-move", "no"}, {"purged", kNoSuchLine}, {"other-member", ""}},
      {Flags("--data-dir /home/etcd"), {"environment", ""}},  // it moves
      {Version("3.4.23")},
      {{"container", ""}, {"pod", ""}},  // another cluster's, beside the service
      {{"IPAddressDeny", "0.0.0.0/0"}, {"etcdd-filters-addresses", ""}},
  };
  for (const Variables& changes : cases) EXPECT_EQ(SurveyWith(changes).status(), absl::OkStatus());
}

TEST(SurveyTest, OldOrMixedReleasesNeedAFullStop) {
  EXPECT_EQ(FullStopCause({{"m1", "3.5.16"}, {"m2", "3.5.16"}}), "");
  EXPECT_THAT(FullStopCause({{"m1", "3.4.23"}}), HasSubstr("m1 runs etcd 3.4"));
  EXPECT_THAT(FullStopCause({{"m1", "3.5.16"}, {"m2", "3.6.4"}}), HasSubstr("one release"));
}

FoundMember MemberAt(int number, Variables variables = {}) {
  const std::string name = absl::StrCat("m", number);
  const std::string url = absl::StrCat("https://10.0.0.", number);
  variables.insert({{"ETCD_NAME", name},
                    {"ETCD_DATA_DIR", "/srv/" + name},
                    {"ETCD_LISTEN_CLIENT_URLS", url + ":4001,http://127.0.0.1:4001"},
                    {"ETCD_ADVERTISE_CLIENT_URLS", url + ":4001"},
                    {"ETCD_LISTEN_PEER_URLS", url + ":7001"},
                    {"ETCD_CERT_FILE", "/pki/m1/" + name + ".pem"},
                    {"ETCD_KEY_FILE", "/pki/m1/" + name + "-key.pem"},
                    {"ETCD_PEER_CERT_FILE", absl::StrCat("/pki/10.0.0.", number, ".pem")},
                    {"ETCD_PEER_KEY_FILE", "/pki/pem1.key"}});
  FoundMember member{{}, name, {url + ":7001"}};
  member.server.service.data_dir = variables["ETCD_DATA_DIR"];
  member.server.variables = std::move(variables);
  return member;
}

Variables AdoptedAlone(const FoundMember& member, const init::ClusterOptions& options = {}) {
  return AdoptSettings({member}, options, "new").value().members.front().variables;
}

TEST(AdoptSettingsTest, KeepsWhatTheOperatorHasChosenAndListsThePresentMembers) {
  const std::vector found = {MemberAt(1, {{"ETCD_QUOTA_BACKEND_BYTES", "8589934592"},
                                          {"ETCD_INITIAL_CLUSTER", "m1=https://10.9.9.9:1"},
                                          {"ETCD_INITIAL_ADVERTISE_PEER_URLS", "https://old:1"},
                                          {"ETCD_DISCOVERY_SRV", "example.com"},
                                          {"ETCD_FORCE_NEW_CLUSTER", "false"}}),
                             MemberAt(2)};
  Variables expected = {
      {"ETCD_QUOTA_BACKEND_BYTES", "8589934592"},
      {"ETCD_INITIAL_CLUSTER", "m1=https://10.0.0.1:7001,m2=https://10.0.0.2:7001"},
      {"ETCD_INITIAL_ADVERTISE_PEER_URLS", "https://10.0.0.1:7001"},
      {"ETCD_INITIAL_CLUSTER_STATE", "auto"},
      {"ETCD_INITIAL_CLUSTER_TOKEN", "new"},
      {"ETCD_TAKE_OVER_ETCD_DATA", "true"},
      {"ETCD_LISTEN_METRICS_URLS", "http://127.0.0.1:2381"},
      {"ETCD_JOIN_SECRET_FILE", "/etc/etcdd/peer.secret"}};
  expected.merge(MemberAt(1).server.variables);
  EXPECT_EQ(AdoptSettings(found, {}, "new").value().members[0].variables, expected);
}

TEST(AdoptSettingsTest, TellsOfEachDifference) {
  std::vector found = {MemberAt(1, {{"ETCD_LOG_OUTPUTS", "stderr,/var/log/etcd.log"}}),
                       MemberAt(2, {{"ETCD_LOG_OUTPUTS", "stdout"}})};
  found[0].server.can_move_data = true;
  found[1].server.ignored = {"ETCD_TYPO"};
  found[1].is_learner = true;
  const AdoptedSettings adopted = AdoptSettings(found, {}, "new").value();
  EXPECT_EQ(absl::StrJoin(adopted.notes, "\n"),
            "m1 will log to the journal in place of /var/log/etcd.log\n"
            "The data of m1 will move to /var/lib/etcdd from /srv/m1\n"
            "The data of m2 stays in /srv/m2\n"
            "m2 is a learner, and stays one as a standby\n"
            "etcdd does not know these variables of m2, so they are left out: ETCD_TYPO");
  EXPECT_FALSE(adopted.members[0].variables.contains("ETCD_DATA_DIR"));
  EXPECT_FALSE(adopted.members[0].variables.contains("ETCD_LOG_OUTPUTS"));
  EXPECT_TRUE(adopted.members[1].member.is_standby);
}

TEST(AdoptSettingsTest, TheFirstMetricsUrlHasNoTlsAndAFreePort) {
  FoundMember member = MemberAt(1, {{"ETCD_LISTEN_METRICS_URLS", "https://10.0.0.1:2381"}});
  member.server.ports = {2381, 2382};
  EXPECT_EQ(AdoptedAlone(member)["ETCD_LISTEN_METRICS_URLS"],
            "http://127.0.0.1:2383,https://10.0.0.1:2381");
  member.server.variables["ETCD_LISTEN_METRICS_URLS"] = "http://0.0.0.0:2381";
  EXPECT_EQ(AdoptedAlone(member)["ETCD_LISTEN_METRICS_URLS"], "http://0.0.0.0:2381");
}

TEST(AdoptSettingsTest, AMemberAdvertisesItsAddressInPlaceOfAllAddresses) {
  const FoundMember member = MemberAt(1, {{"ETCD_ADVERTISE_CLIENT_URLS", "https://0.0.0.0:4001"}});
  EXPECT_EQ(AdoptedAlone(member)["ETCD_ADVERTISE_CLIENT_URLS"], "https://10.0.0.1:4001");
}

TEST(AdoptSettingsTest, AMemberThatHasMigratedKeepsItsTokenAndItsBackup) {
  FoundMember member = MemberAt(1, {{"ETCD_BACKUP_URL", "s3://bucket/old"}});
  member.server.is_etcdd = true;
  member.server.etcdd_settings =
      "AWS_REGION=eu-1\nETCD_INITIAL_CLUSTER_STATE=auto\nETCD_INITIAL_CLUSTER_TOKEN=old\n";
  Variables adopted = AdoptedAlone(member);
  EXPECT_EQ(absl::StrCat(adopted["ETCD_INITIAL_CLUSTER_TOKEN"], " ", adopted["AWS_REGION"], " ",
                         adopted["ETCD_BACKUP_URL"], " ", adopted["ETCD_TAKE_OVER_ETCD_DATA"]),
            "old eu-1 s3://bucket/old ");
  init::ClusterOptions options;
  options.backup_url = "s3://bucket/new";
  EXPECT_THAT(AdoptSettings({member}, options, "new").status().ToString(),
              HasSubstr("m1: it has another backup already"));
  EXPECT_EQ(AdoptedAlone(MemberAt(1), options)["ETCD_BACKUP_KEY_FILE"], "/etc/etcdd/backup.key");
}

TEST(AdoptSettingsTest, RefusesWhatNoDirectoryCanHold) {
  const auto error = [](const std::vector<FoundMember>& found) {
    return AdoptSettings(found, {}, "new").status().ToString();
  };
  FoundMember odd = MemberAt(1);
  odd.name = "../m1";
  EXPECT_THAT(error({odd}), HasSubstr("not a valid name"));
  EXPECT_THAT(error({MemberAt(1, {{"ETCD_ELECTION_TIMEOUT", "1"}})}),
              HasSubstr("m1: etcdd would not start"));
  odd = MemberAt(2);
  odd.peer_urls = {"https://10.0.0.1:7002"};
  EXPECT_THAT(error({MemberAt(1), odd}), HasSubstr("same address"));
}

Variables AddedBeside(const std::vector<FoundMember>& found, const char* address) {
  const init::Member added = {"m4", init::ParseHost(address).value()};
  return init::SettingsBesideAdopted(added, AdoptSettings(found, {}, "new").value().members)
      .value()
      .variables;
}

TEST(SettingsBesideAdoptedTest, AnAddedMemberResemblesTheFirstVoter) {
  std::vector found = {MemberAt(2, {{"ETCD_LOG_LEVEL", "debug"}}), MemberAt(1)};
  found[0].is_learner = true;
  Variables expected = AdoptedAlone(MemberAt(4));
  expected.erase("ETCD_TAKE_OVER_ETCD_DATA");
  expected["ETCD_INITIAL_CLUSTER"] =
      "m1=https://10.0.0.1:7001,m2=https://10.0.0.2:7001,m4=https://10.0.0.4:7001";
  EXPECT_EQ(AddedBeside(found, "10.0.0.4"), expected);
}

TEST(SettingsBesideAdoptedTest, AMemberWithADnsNameListensOnAllAddresses) {
  Variables added = AddedBeside({MemberAt(1)}, "four.example");
  EXPECT_EQ(added["ETCD_LISTEN_PEER_URLS"], "https://0.0.0.0:7001");
  EXPECT_EQ(added["ETCD_ADVERTISE_CLIENT_URLS"], "https://four.example:4001");
  // Nothing can listen on 127.0.0.1 beside 0.0.0.0 with the same port.
  EXPECT_EQ(added["ETCD_LISTEN_CLIENT_URLS"], "https://0.0.0.0:4001");
}

TEST(SettingsBesideAdoptedTest, KeepsAListenerOnAllAddressesAndBracketsIpv6) {
  const FoundMember model = MemberAt(1, {{"ETCD_LISTEN_PEER_URLS", "https://0.0.0.0:7001"}});
  EXPECT_EQ(AddedBeside({model}, "10.0.0.4")["ETCD_LISTEN_PEER_URLS"], "https://0.0.0.0:7001");
  EXPECT_EQ(AddedBeside({MemberAt(1)}, "fd00::4")["ETCD_INITIAL_ADVERTISE_PEER_URLS"],
            "https://[fd00::4]:7001");
}

}  // namespace
}  // namespace etcdd::utl::cluster
