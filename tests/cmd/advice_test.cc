// Mistakes in flags, variables and the configuration file name their remedy.

#include <string>
#include <utility>

#include "cmd/etcdd/config_file.h"
#include "gmock/gmock.h"
#include "gtest/gtest.h"
#include "tests/cmd/flags_fixture.h"

namespace etcdd::cmd {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

Words WarningsOf(const std::string& text) {
  const absl::StatusOr<ConfigFile> file = ParseConfigFile(text);
  EXPECT_TRUE(file.ok()) << file.status();
  Words texts;
  if (!file.ok()) return texts;
  for (const ConfigFileWarning& warning : file->warnings) texts.push_back(warning.text);
  return texts;
}

std::string RefusalOf(const std::string& text) {
  return std::string(ParseConfigFile(text).status().message());
}

TEST(Advice, AKeyWithoutEffectGetsTheNearestOne) {
  const std::pair<const char*, const char*> cases[] = {
      {"quota_backend_bytes: 1", "quota-backend-bytes"},
      {"quotaBackendBytes: 1", "quota-backend-bytes"},
      {"ETCD_DATA_DIR: d", "data-dir"},
      {"--data-dir: d", "data-dir"},
      {"nmae: a", "name"},
      {"listen-client-url:", "listen-client-urls"},
      {"quota-bytes: 1", "quota-backend-bytes"},
      {"experimental-corupt-check-time: 1m", "corrupt-check-time"},
      {"cert-file: c", "client-transport-security.cert-file"},
      {"ca-file: c", "client-transport-security.trusted-ca-file"},
      {"peer-cert-file: c", "peer-transport-security.cert-file"},
      {"peer-cert-allowed-cn: c", "peer-transport-security.allowed-cn"},
      {"discovery-token: t", "discovery-config.token"},
      {"reuse-port: true", "socket-options.reuse-port"},
      {"client-transport-securty: {}", "client-transport-security"},
      {"peer-transport-security: {cert-fle: c}", "peer-transport-security.cert-file"},
      {"peer-transport-security: {peer-key-file: k}", "peer-transport-security.key-file"},
      {"peer-transport-security: {ca-file: c}", "peer-transport-security.trusted-ca-file"},
      {"peer-transport-security: {crl-file: c}", "peer-crl-file"},
      {"client-transport-security: {data-dir: d}", "data-dir"},
      {"client-transport-security: {peer-transport-security: {}}", "peer-transport-security"},
      {"discovery-config: {endpoints: [e]}", "discovery-config.client.endpoints"},
  };
  for (const auto& [text, right] : cases) {
    EXPECT_THAT(WarningsOf(text),
                ElementsAre(HasSubstr(absl::StrCat("has no effect. Did you mean \"", right, "\""))))
        << text;
  }
}

TEST(Advice, KeysBelowAWrongOneAreNamedToo) {
  EXPECT_THAT(WarningsOf("server: {data-dir: d}"),
              ElementsAre("config file: the key \"server\" has no effect. Remove it",
                          "config file: the key \"server.data-dir\" has no effect. Did you mean "
                          "\"data-dir\" at the top level?"));
}

TEST(Advice, AKeyThatIsNearNoneGetsNoGuess) {
  for (const char* text : {"favourite-colour: secret", "version: true", "config-file: f", "x: 1"}) {
    EXPECT_THAT(WarningsOf(text),
                ElementsAre(AllOf(HasSubstr("has no effect. Remove it"), Not(HasSubstr("secret")))))
        << text;
  }
}

TEST(Advice, AWarningSaysWhenAPortStaysOpen) {
  EXPECT_THAT(WarningsOf("client-cert-auth: true"),
              ElementsAre(HasSubstr("client port stays open")));
  EXPECT_THAT(WarningsOf("peer-transport-security: {client_cert_auth: yes}"),
              ElementsAre(HasSubstr("peer port stays open")));
  EXPECT_THAT(WarningsOf("client_transport_security: {client-cert-auth: true}"),
              ElementsAre(Not(HasSubstr("stays open")), HasSubstr("client port stays open")));
  for (const char* text :
       {"client-cert-auth: false",
        "client-cert-auth: true\nclient-transport-security: {trusted-ca-file: c}"}) {
    EXPECT_THAT(WarningsOf(text), ElementsAre(Not(HasSubstr("stays open")))) << text;
  }
}

TEST(Advice, AValueThatAnotherReplacesGetsAWarning) {
  for (const char* text :
       {"name: a\nname: b", "name: a\nname:", "NAME: a\nname: b", "name: a\n<<: {name: b}",
        "socket-options: {reuse-port: true}\nsocket-options: {}",
        "socket-options: {reuse-port: true, reuse-port: false}"}) {
    EXPECT_THAT(WarningsOf(text), ElementsAre(HasSubstr("is given more than once"))) << text;
  }
  EXPECT_THAT(WarningsOf("experimental-max-learners: 3\nmax-learners: 2"),
              ElementsAre(HasSubstr("has no effect")));
}

TEST(Advice, KeysOfALaterDocumentGetAWarning) {
  const auto general = HasSubstr("only its first YAML document");
  for (const char* first : {"name: a\n---\n", "---\n---\n", "name: a\n...\n---\n---\n"}) {
    EXPECT_THAT(
        WarningsOf(absl::StrCat(first, "client-transport-security: {client-cert-auth: on}")),
        ElementsAre(general, HasSubstr("client port stays open")))
        << first;
  }
  EXPECT_THAT(WarningsOf("name: a\n---\nb: ["), ElementsAre(general));
  EXPECT_THAT(WarningsOf("---\nname: a\n---\n# the end\n"), IsEmpty());
}

TEST(Advice, AKnownKeyWithoutEffectGetsAWarning) {
  for (const char* text : {"backend-batch-limit: 5", "discovery-fallback: proxy",
                           "socket-options: {reuse-address: true}"}) {
    EXPECT_THAT(WarningsOf(text),
                ElementsAre(AllOf(HasSubstr("has no effect"), HasSubstr("Remove it"))))
        << text;
  }
}

TEST(Advice, RightKeysGetNoWarning) {
  for (const char* text :
       {"Name: a", "wal-dir:", "discovery:", "<<: {name: a}\nname: b",
        "client-transport-security: {allowed-cn: [a]}", "auto-repair: false",
        "auto-disarm-nospace: false", "corrupt-check-time: 0", "raft-read-timeout: 5000000000"}) {
    EXPECT_THAT(WarningsOf(text), IsEmpty()) << text;
  }
}

TEST(Advice, TheWarningsOfAFileAreBounded) {
  std::string text;
  for (int i = 0; i < 1000; ++i) absl::StrAppend(&text, std::string(500, 'k'), i, ": 1\n");
  const Words warnings = WarningsOf(text);
  ASSERT_EQ(warnings.size(), 201u);
  EXPECT_LT(warnings.front().size(), 300u);
}

TEST(Advice, AWrongUnitGetsTheValueToWrite) {
  const struct {
    const char* flag;
    const char* text;
    const char* advice;
  } cases[] = {
      {"quota-backend-bytes", "8Gi", "bytes, without a unit: 8589934592"},
      {"quota-backend-bytes", "8GB", "8000000000, or 8589934592 for 8 GiB"},
      {"memory-limit-bytes", "2G", "2000000000, or 2147483648 for 2 GiB"},
      {"max-request-bytes", "1.5 MiB", "bytes, without a unit: 1572864"},
      {"heartbeat-interval", "100ms", "milliseconds, without a unit: 100"},
      {"election-timeout", "1s", "milliseconds, without a unit: 1000"},
      {"snapshot-count", "10k", "in digits only: 10000"},
      {"auth-token-ttl", "5m", "seconds, without a unit: 300"},
      {"experimental-corrupt-check-time", "1d", "one of the units ms, s, m and h"},
  };
  for (const auto& c : cases) {
    EXPECT_THAT(Parse({absl::StrCat("--", c.flag), c.text}).standard_error, HasSubstr(c.advice));
    EXPECT_THAT(ErrorOf(Parse({}, {VariableName(c.flag) + "=" + c.text})), HasSubstr(c.advice));
    EXPECT_THAT(RefusalOf(absl::StrCat(c.flag, ": ", c.text)), HasSubstr(c.advice));
  }
}

TEST(Advice, AWrongRetentionGetsItsUnits) {
  EXPECT_THAT(ErrorOf(Parse({"--auto-compaction-retention=1d"})), HasSubstr("such as 24h"));
  EXPECT_THAT(
      ErrorOf(Parse({"--auto-compaction-retention=10k", "--auto-compaction-mode=revision"})),
      HasSubstr("a number of revisions"));
}

TEST(Advice, ADurationNeedsAUnit) {
  const auto says = HasSubstr("Add a unit, such as 20s or 20ms");
  EXPECT_THAT(Parse({"--grpc-keepalive-timeout=20"}).standard_error, says);
  EXPECT_THAT(ErrorOf(Parse({}, {"ETCD_GRPC_KEEPALIVE_TIMEOUT=20"})), says);
  EXPECT_THAT(WarningsOf("grpc-keepalive-timeout: 20"),
              ElementsAre(AllOf(HasSubstr("means 20 nanoseconds"), says)));
}

TEST(Advice, ALeadingCommaDoesNotHideTheSettings) {
  for (const char* text : {"\n,name: a\n", "# first\n, name: a\n", "---\n,name: a\n"}) {
    EXPECT_THAT(RefusalOf(text), HasSubstr("line 2: did not find expected node content")) << text;
  }
}

TEST(Advice, ATabIsNamedWithItsLine) {
  for (const char* text : {"socket-options:\n\treuse-port: true\n", "name: a\n\tdata-dir: d\n",
                           "socket-options:\n  \treuse-port: true\n", "log-outputs:\n\t- stderr\n",
                           "# first\n\tname: a\n", "socket-options:\r\n\treuse-port: true\r\n"}) {
    EXPECT_THAT(RefusalOf(text), HasSubstr("Line 2 is indented with a tab")) << text;
  }
  EXPECT_THAT(WarningsOf("{\n\t\"name\": \"a\"\n}"), IsEmpty());
  for (const char* text : {"x: |\n  a\n  \tb\ny: [", "a: b: c\nname: a\nx: |\n  a\n  \tb\n"}) {
    EXPECT_THAT(RefusalOf(text), AllOf(HasSubstr("line"), Not(HasSubstr("a tab")))) << text;
  }
}

TEST(Advice, OnlyAKeyForCertificatesLeavesThePortOpen) {
  const absl::StatusOr<ConfigFile> open = ParseConfigFile("client-cert-auth: true\n");
  ASSERT_TRUE(open.ok());
  EXPECT_TRUE(open->warnings.at(0).leaves_port_open);
  const absl::StatusOr<ConfigFile> other = ParseConfigFile("no-such-key: true\n");
  ASSERT_TRUE(other.ok());
  EXPECT_FALSE(other->warnings.at(0).leaves_port_open);
}

}  // namespace
}  // namespace etcdd::cmd
