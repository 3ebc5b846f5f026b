// --config-file: the same as the flags that its keys stand for.

#include "cmd/etcdd/config_file.h"

#include <fstream>
#include <string>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/cmd/flags_fixture.h"
#include "tests/support/temp_dir.h"

namespace etcdd::cmd {
namespace {

using ::testing::HasSubstr;

// "name=text" for everything a file sets; the error otherwise.
std::string Read(const std::string& text, const std::vector<std::string>& flags) {
  const absl::StatusOr<ConfigFile> file = ParseConfigFile(text);
  if (!file.ok()) return std::string(file.status().message());
  std::string result;
  for (const std::string& flag : flags) {
    if (!file->values.Given(flag)) continue;
    absl::StrAppend(&result, flag, "=", file->values.Text(flag), ";");
  }
  return result;
}

TEST(ConfigFile, ValuesOfAllKinds) {
  const struct {
    const char* text;
    const char* flag;
    const char* value;
  } cases[] = {
      {"name: m1", "name", "m1"},
      {"name: \"m: 1\"", "name", "m: 1"},
      {"{\"name\": \"m1\", \"max-wals\": 7}", "max-wals", "7"},
      {"Name: m1", "name", "m1"},
      {"heartbeat-interval: 50", "heartbeat-interval", "50"},
      {"quota-backend-bytes: -1", "quota-backend-bytes", "-1"},
      {"strict-reconfig-check: false", "strict-reconfig-check", "false"},
      {"pre-vote: no", "pre-vote", "false"},
      {"pre-vote: N", "pre-vote", "false"},
      {"quota-backend-bytes: 8.589934592e+09", "quota-backend-bytes", "8589934592"},
      {"election-timeout: 1000.0", "election-timeout", "1000"},
      {"max-wals: 0x10", "max-wals", "16"},
      {"max-wals: 010", "max-wals", "8"},
      {"max-request-bytes: 1_000_000", "max-request-bytes", "1000000"},
      {"corrupt-check-time: 3.6e12", "corrupt-check-time", "3600000000000ns"},
      {"initial-cluster-token: 2024-01-02", "initial-cluster-token", "2024-01-02"},
      {"name: 1e3", "name", "1e3"},
      {"name: yes", "name", "yes"},
      {"name: !!str 7", "name", "7"},
      {"# a comment\rname: a\rmax-wals: 1\r", "name", "a"},
      {"# a comment\r\nname: a\r\n", "name", "a"},
      {"name: a\nname: b", "name", "b"},
      {"NAME: a\nname: b", "name", "b"},
      {"name: b\nNAME: a", "name", "b"},
      {"grpc-keepalive-timeout: 5000000000", "grpc-keepalive-timeout", "5000000000ns"},
      {"grpc-keepalive-timeout: 5s", "grpc-keepalive-timeout", "5s"},
      {"auto-compaction-retention: \"1\"", "auto-compaction-retention", "1"},
      {"listen-peer-urls: http://127.0.0.1:1,http://127.0.0.1:2", "listen-peer-urls",
       "http://127.0.0.1:1,http://127.0.0.1:2"},
      {"log-outputs: [stderr, /var/log/etcd.log]", "log-outputs", "stderr,/var/log/etcd.log"},
      {"cipher-suites:\n- A\n- B", "cipher-suites", "A,B"},
      {"client-transport-security:\n  cert-file: c.pem\n  nonsense: 1", "cert-file", "c.pem"},
      {"peer-transport-security: {allowed-cn: [a, b]}", "peer-cert-allowed-cn", "a,b"},
      {"discovery-config: {client: {auth: {username: u}}}", "discovery-user", "u"},
      {"socket-options: {reuse-port: true}", "socket-reuse-port", "true"},
      {"client-crl-file: crl.pem", "client-crl-file", "crl.pem"},  // etcd has no key for it
  };
  for (const auto& c : cases) {
    EXPECT_EQ(Read(c.text, {c.flag}), absl::StrCat(c.flag, "=", c.value, ";")) << c.text;
  }
}

// As etcd's YAML library merges: what comes later counts, also when it comes by a merge key.
TEST(ConfigFile, MergeKeys) {
  const struct {
    const char* text;
    const char* flag;
    const char* value;
  } cases[] = {
      {"x: &x {client-cert-auth: true}\nclient-transport-security: {<<: *x}", "client-cert-auth",
       "true"},
      {"x: &x {name: a}\n<<: *x", "name", "a"},
      {"x: &x {name: a}\n<<: *x\nname: b", "name", "b"},
      {"x: &x {name: a}\nname: b\n<<: *x", "name", "a"},
      {"<<: {name: a}", "name", "a"},
      {"x: &x {name: a}\ny: &y {name: b, max-wals: 1}\n<<: [*x, *y]", "name", "a"},
      {"x: &x {name: a}\ny: &y {<<: *x}\n<<: *y", "name", "a"},
      {"y: &y\n- name: c\n- name: d\n<<: *y", "name", "c"},
  };
  for (const auto& c : cases) {
    EXPECT_EQ(Read(c.text, {c.flag}), absl::StrCat(c.flag, "=", c.value, ";")) << c.text;
  }
  EXPECT_EQ(Read("x: 1\n<<: name", {}),
            "config file: line 2: map merge requires map or sequence of maps as the value");
  // Lines that hold each other, or far too much.
  EXPECT_THAT(
      Read("a: &a [x, x, x, x, x, x, x, x, x, x]\nb: &b [*a, *a, *a, *a, *a, *a, *a, *a]\n"
           "c: &c [*b, *b, *b, *b, *b, *b, *b, *b]\nd: &d [*c, *c, *c, *c, *c, *c, *c, *c]\n"
           "e: &e [*d, *d, *d, *d, *d, *d, *d, *d]\nf: [*e, *e, *e, *e, *e, *e, *e, *e]",
           {}),
      HasSubstr("too many values or levels"));
}

std::string Times(size_t count, const std::string& text) {
  std::string all;
  for (size_t i = 0; i < count; ++i) all += text;
  return all;
}

TEST(ConfigFile, WhatIsDeepOrExpandsEndsInAMessage) {
  const std::string long_text(100'000, 'x');
  const std::string deep = Times(60, "[") + "x" + Times(60, "]");
  std::string anchors = "a: ";
  for (int i = 0; i < 90; ++i) absl::StrAppend(&anchors, "&a", i, " [");
  const std::pair<std::string, const char*> cases[] = {
      {"a: " + Times(100'000, "[") + Times(100'000, "]"), "too many values or levels"},
      {Times(100'000, "- "), "too many values or levels"},
      {"a: &a " + deep + "\nb: " + Times(60, "[") + "*a" + Times(60, "]"), "or levels"},
      {"a: &a {<<: *a}", "contains itself"},
      {"a: &a " + long_text + "\nb: [" + Times(50'000, "*a,") + "]", "at most 64 MiB"},
      {"a: &a " + long_text + "\nb: [" + Times(1000, "{*a : 1},") + "]", "at most 64 MiB"},
      {"a: &a {b: " + long_text + "}\n<<: [" + Times(1000, "*a,") + "]", "at most 64 MiB"},
      {anchors + Times(10, long_text) + Times(90, "]"), "at most 64 MiB"},
      {"%TAG !e! " + long_text + "\n---\n[" + Times(1000, "!e!a b,") + "]", "at most 64 MiB"},
      {std::string(8 << 20, '['), "at most 1000000 lines, brackets"},
      {std::string(kConfigFileBytesMax + 1, '#'), "at most 16 MiB"},
  };
  for (const auto& [text, message] : cases) {
    EXPECT_THAT(Read(text, {}), HasSubstr(message)) << text.substr(0, 40);
  }
}

TEST(ConfigFile, LongValuesAreTaken) {
  const std::string digits(200'000, '1');
  for (const std::string& value : {digits, "0." + digits, "1e" + digits, digits + "x"}) {
    EXPECT_TRUE(Read("name: " + value, {"name"}) == "name=" + value + ";") << value.substr(0, 9);
  }
}

TEST(ConfigFile, EmptyValuesMeanTheDefault) {
  for (const char* flag : {"initial-cluster-state", "listen-client-urls", "cors", "host-whitelist",
                           "feature-gates", "listen-metrics-urls"}) {
    EXPECT_EQ(Read(absl::StrCat(flag, ": ''"), {flag}), "") << flag;
  }
  EXPECT_EQ(Read("log-outputs: []", {"log-outputs"}), "");
  EXPECT_EQ(Read("log-level: ''", {"log-level"}), "log-level=;");
}

// Keys whose value etcd does not look at.
TEST(ConfigFile, ValuesOfNoMeaning) {
  EXPECT_EQ(Read("discovery-fallback: proxy", {"discovery-fallback"}), "");
  EXPECT_EQ(Read("v2-deprecation: not-yet", {"v2-deprecation"}), "v2-deprecation=write-only;");
}

TEST(ConfigFile, OldNamesAreTakenWithAWarning) {
  const auto file = ParseConfigFile(
      "experimental-initial-corrupt-check: yes\n"
      "experimental-corrupt-check-time: 60000000000\n"
      "experimental-max-learners: 3\nmax-learners: 2\n"
      "feature-gates: LeaseCheckpoint=true");
  ASSERT_TRUE(file.ok()) << file.status();
  EXPECT_EQ(file->values.Text("feature-gates"), "InitialCorruptCheck=true,LeaseCheckpoint=true");
  EXPECT_EQ(file->values.Text("corrupt-check-time"), "60000000000ns");
  EXPECT_EQ(file->values.Text("max-learners"), "2");
  EXPECT_EQ(file->warnings.size(), 3u);
  EXPECT_EQ(Read("experimental-max-learners: x", {}),
            "config file: experimental-max-learners: invalid value \"x\": parse error");
}

// There is no flag for it.
TEST(ConfigFile, NamesOfClientCertificates) {
  const auto file = ParseConfigFile("client-transport-security: {allowed-cn: [a, 'b, c']}");
  ASSERT_TRUE(file.ok()) << file.status();
  EXPECT_THAT(file->client_allowed_cns, ::testing::ElementsAre("a", "b, c"));
}

TEST(ConfigFile, WhatIsNotSetStaysAtItsDefault) {
  for (const char* text : {"", "# nothing\n", "name:", "name: null", "no-such-key: 1",
                           "no-such-key: {a: [1]}", "cert-file: x"}) {
    EXPECT_EQ(Read(text, {"name", "cert-file"}), "") << text;
  }
}

TEST(ConfigFile, MistakesNameTheirKey) {
  EXPECT_EQ(Read("heartbeat-interval: abc", {}),
            "config file: heartbeat-interval: invalid value \"abc\": parse error");
  EXPECT_EQ(Read("client-transport-security: {auto-tls: 7}", {}),
            "config file: client-transport-security.auto-tls: invalid value \"7\": parse error");
  EXPECT_EQ(Read("name: [a, [b]]", {}), "config file: name: an item of the list is no text");
  EXPECT_EQ(Read("max-wals: [1]", {}), "config file: max-wals: a single value is expected");
  EXPECT_EQ(Read("name: {a: b}", {}), "config file: name: a single value is expected");
  EXPECT_EQ(Read("max-wals: 1.5", {}), "config file: max-wals: invalid value \"1.5\": parse error");
  EXPECT_EQ(Read("client-transport-security: yes", {}),
            "config file: client-transport-security: keys below it are expected");
  EXPECT_EQ(Read("peer-transport-security: {allowed-cn: ['a,b']}", {}),
            "config file: peer-transport-security.allowed-cn: an item of the list holds a comma, "
            "which is not supported");
  EXPECT_EQ(Read("just a text", {}), "config file: it holds no keys");
  EXPECT_THAT(Read("a: [b", {}), HasSubstr("config file: yaml-cpp: error at line 1"));
}

// Every key of etcd's, from the same table as the flags.
TEST(ConfigFile, EveryKeyOfEtcdSetsItsFlag) {
  std::ifstream in("tests/cmd/testdata/server-flags.tsv");
  int keys = 0;
  for (std::string line; std::getline(in, line);) {
    const std::vector<std::string> cells = absl::StrSplit(line, '\t');
    if (cells.at(0) != "etcd" || cells.at(3) == "-" || absl::StartsWith(cells.at(6), "-")) continue;
    const std::string key = cells[6].substr(0, cells[6].find(' '));
    const FlagRow* const row = FlagOfKey(key);
    ASSERT_NE(row, nullptr) << key;
    EXPECT_EQ(row->name, cells[1]);
    ++keys;
  }
  EXPECT_EQ(keys, 106);
}

class ConfigFileStart : public ::testing::Test {
 protected:
  std::string Write(const std::string& text) {
    std::ofstream(path_) << text;
    return path_;
  }
  const testing::TempDir directory_;
  const std::string path_ = directory_.Path("etcd.yaml");
};

TEST_F(ConfigFileStart, TheFileReplacesFlagsAndVariables) {
  Write("name: file\ndata-dir: d\nlisten-client-urls: http://127.0.0.1:7");
  const ParsedFlags parsed =
      Parse({"--name=flag", "--max-wals=3", "--config-file", path_},
            {"ETCD_NAME=variable", "ETCD_HEARTBEAT_INTERVAL=nonsense", "ETCD_WHAT=1"});
  ASSERT_TRUE(parsed.run) << ErrorOf(parsed);
  EXPECT_EQ(parsed.config.name, "file");
  EXPECT_EQ(parsed.config.wal_files_max, 5u);
  // Unlike on the command line, this one may stand alone.
  EXPECT_EQ(parsed.config.listen_client_urls.at(0).port, 7);
  EXPECT_EQ(parsed.config.advertise_client_urls.at(0).port, 2379);
  EXPECT_THAT(NoticeLines(parsed),
              ::testing::ElementsAre(
                  "info loaded server configuration, other configuration command line flags and "
                  "environment variables will be ignored if provided path=" +
                      path_,
                  HasSubstr("info Running: ")));
}

TEST_F(ConfigFileStart, TheVariableNamesTheFileToo) {
  Write("name: file");
  EXPECT_EQ(Parse({}, {"ETCD_CONFIG_FILE=" + path_}).config.name, "file");
  EXPECT_EQ(Parse({}, {"ETCD_CONFIG_FILE=", "ETCD_NAME=a"}).config.name, "a");
}

TEST_F(ConfigFileStart, AFileWithoutAnEndIsRefused) {
  EXPECT_THAT(ErrorOf(Parse({"--config-file", "/dev/zero"})), HasSubstr("at most 16 MiB"));
}

TEST_F(ConfigFileStart, DeepJsonOfTheLogRotationIsRead) {
  Write("enable-log-rotation: true\nlog-outputs: [a.log]\nlog-rotation-config-json: '{\"a\":" +
        Times(300'000, "[") + Times(300'000, "]") + "}'");
  EXPECT_TRUE(Parse({"--config-file", path_}).run);
}

TEST_F(ConfigFileStart, RulesHoldForFilesAsWell) {
  EXPECT_EQ(ErrorOf(Parse({"--config-file", Write("heartbeat-interval: 0")})),
            "--heartbeat-interval must be >0 (set to 0ms)");
  EXPECT_EQ(ErrorOf(Parse({"--config-file", path_ + ".gone"})),
            "open " + path_ + ".gone: no such file or directory");
  EXPECT_EQ(ErrorOf(Parse({"--config-file", Write("name: a"), "stray"})),
            "\"stray\" is not a valid flag");
}

}  // namespace
}  // namespace etcdd::cmd
