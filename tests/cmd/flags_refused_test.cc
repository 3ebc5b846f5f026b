// Command lines and environments that etcdd refuses, with the texts it says why.

#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "absl/strings/str_join.h"
#include "cmd/etcdd/flags.h"
#include "tests/cmd/flags_fixture.h"

namespace etcdd::cmd {
namespace {

struct Refusal {
  Words flags;
  Words environment;
  int exit_code;
  std::string error;
};

const std::vector<Refusal>& Refusals() {
  static const auto* const cases = new std::vector<Refusal>{
      // The flag library's own: exit code 2.
      {{"--no-such"}, {}, 2, "flag provided but not defined: -no-such"},
      {{"-x"}, {}, 2, "flag provided but not defined: -x"},
      {{"--x=1"}, {}, 2, "flag provided but not defined: -x"},
      {{"--discovery", "http://d"},
       {},
       2,
       "invalid value \"http://d\" for flag -discovery: etcdd has no v2 discovery. Remove the "
       "setting: a member that has data does not need it, and a new cluster can use "
       "--discovery-token"},
      {{"--enable-v2"},
       {},
       2,
       "invalid boolean value \"true\" for -enable-v2: etcdd has no v2 API and does not take over "
       "its keys. Move its clients to the v3 API, then remove the setting"},
      {{"--proxy=on"},
       {},
       2,
       "invalid value \"on\" for flag -proxy: etcdd has no v2 proxy. Use `etcdd gateway` or "
       "`etcdd grpc-proxy`"},
      {{"---name=a"}, {}, 2, "bad flag syntax: ---name=a"},
      {{"-=a"}, {}, 2, "bad flag syntax: -=a"},
      {{"--name"}, {}, 2, "flag needs an argument: -name"},
      {{"--heartbeat-interval=abc"},
       {},
       2,
       "invalid value \"abc\" for flag -heartbeat-interval: parse error"},
      {{"-heartbeat-interval", "abc"},
       {},
       2,
       "invalid value \"abc\" for flag -heartbeat-interval: parse error"},
      {{"--heartbeat-interval="},
       {},
       2,
       "invalid value \"\" for flag -heartbeat-interval: parse error"},
      {{"--max-wals", "-1"}, {}, 2, "invalid value \"-1\" for flag -max-wals: parse error"},
      {{"--election-timeout=99999999999999999999"},
       {},
       2,
       "invalid value \"99999999999999999999\" for flag -election-timeout: value out of range"},
      {{"--max-concurrent-streams=4294967296"},
       {},
       2,
       "invalid value \"4294967296\" for flag -max-concurrent-streams: strconv.ParseUint: parsing "
       "\"4294967296\": value out of range"},
      {{"--max-concurrent-streams=x"},
       {},
       2,
       "invalid value \"x\" for flag -max-concurrent-streams: strconv.ParseUint: parsing \"x\": "
       "invalid syntax"},
      {{"--quota-backend-bytes=1.5"},
       {},
       2,
       "invalid value \"1.5\" for flag -quota-backend-bytes: parse error"},
      {{"--grpc-keepalive-timeout=5"},
       {},
       2,
       "invalid value \"5\" for flag -grpc-keepalive-timeout: parse error"},
      {{"--pre-vote=maybe"}, {}, 2, "invalid boolean value \"maybe\" for -pre-vote: parse error"},
      {{"--initial-cluster-state=x"},
       {},
       2,
       "invalid value \"x\" for flag -initial-cluster-state: invalid value"},
      {{"--v2-deprecation=x"},
       {},
       2,
       "invalid value \"x\" for flag -v2-deprecation: invalid value \"x\""},
      {{"--v2-deprecation=gone,not-yet"},
       {},
       2,
       "invalid value \"gone,not-yet\" for flag -v2-deprecation: invalid value \"not-yet\""},
      {{"--experimental-max-learners=x"},
       {},
       2,
       "invalid value \"x\" for flag -experimental-max-learners: parse error"},
      {{"--experimental-memory-mlock=x"},
       {},
       2,
       "invalid boolean value \"x\" for -experimental-memory-mlock: parse error"},
      {{"--experimental-initial-corrupt-check=x"},
       {},
       2,
       "invalid boolean value \"x\" for -experimental-initial-corrupt-check: parse error"},
      {{"--serve-bootstrap-id=true"},
       {},
       1,
       "--serve-bootstrap-id must be the hexadecimal ID that the member has printed (set to "
       "\"true\")"},
      {{"--confirm-no-backup", "--backup-url=file:///mnt/a"},
       {},
       1,
       "--confirm-no-backup is for a member without --backup-url; remove one of them"},
      {{"--replaced-etcd-release=3.5"},
       {},
       1,
       "--replaced-etcd-release must be a release of etcd 3.4 or later, such as 3.5.16 (set to "
       "\"3.5\")"},
      {{},
       {"ETCD_EXPERIMENTAL_MAX_LEARNERS=x"},
       1,
       "invalid value \"x\" for ETCD_EXPERIMENTAL_MAX_LEARNERS: parse error"},
      {{"--listen-client-urls=127.0.0.1:2379"},
       {},
       2,
       "invalid value \"127.0.0.1:2379\" for flag -listen-client-urls: parse "
       "\"127.0.0.1:2379\": first path segment in URL cannot contain colon"},
      {{"--listen-client-urls=localhost:2379"},
       {},
       2,
       "invalid value \"localhost:2379\" for flag -listen-client-urls: URL scheme must be http, "
       "https, unix, or unixs: localhost:2379"},
      {{"--listen-client-urls=http://127.0.0.1:x"},
       {},
       2,
       "invalid value \"http://127.0.0.1:x\" for flag -listen-client-urls: parse "
       "\"http://127.0.0.1:x\": invalid port \":x\" after host"},
      {{"--listen-client-urls=ftp://127.0.0.1:2379"},
       {},
       2,
       "invalid value \"ftp://127.0.0.1:2379\" for flag -listen-client-urls: URL scheme must be "
       "http, https, unix, or unixs: ftp://127.0.0.1:2379"},
      {{"--listen-peer-urls=http://127.0.0.1:2380/p"},
       {},
       2,
       "invalid value \"http://127.0.0.1:2380/p\" for flag -listen-peer-urls: URL must not contain "
       "a path: http://127.0.0.1:2380/p"},
      {{"--listen-metrics-urls=http://127.0.0.1"},
       {},
       2,
       "invalid value \"http://127.0.0.1\" for flag -listen-metrics-urls: URL address does not "
       "have the form \"host:port\": http://127.0.0.1"},
      {{"--feature-gates=Nonsense=true"},
       {},
       2,
       "invalid value \"Nonsense=true\" for flag -feature-gates: unrecognized feature gate: "
       "Nonsense"},
      {{"--feature-gates=LeaseCheckpoint"},
       {},
       2,
       "invalid value \"LeaseCheckpoint\" for flag -feature-gates: missing bool value for "
       "LeaseCheckpoint"},
      // The first mistake of the line is the one reported.
      {{"--pre-vote=maybe", "--no-such"},
       {},
       2,
       "invalid boolean value \"maybe\" for -pre-vote: parse error"},
      {{"--no-such", "--pre-vote=maybe"}, {}, 2, "flag provided but not defined: -no-such"},

      // Words that are no flags.
      {{"start"}, {}, 1, "\"start\" is not a valid flag"},
      {{"--pre-vote", "false"}, {}, 1, "\"false\" is not a valid flag"},
      {{"--name", "a", "--", "--no-such"}, {}, 1, "\"--no-such\" is not a valid flag"},
      {{"-"}, {}, 1, "\"-\" is not a valid flag"},
      {{"a\"b"}, {}, 1, "\"a\\\"b\" is not a valid flag"},

      // Variables.
      {{},
       {"ETCD_HEARTBEAT_INTERVAL=abc"},
       1,
       "invalid value \"abc\" for ETCD_HEARTBEAT_INTERVAL: parse error"},
      {{}, {"ETCD_PRE_VOTE=maybe"}, 1, "invalid value \"maybe\" for ETCD_PRE_VOTE: parse error"},
      {{},
       {"ETCD_INITIAL_CLUSTER_STATE=x"},
       1,
       "invalid value \"x\" for ETCD_INITIAL_CLUSTER_STATE: invalid value"},

      // Values that do not fit together.
      {{"--heartbeat-interval=0"}, {}, 1, "--heartbeat-interval must be >0 (set to 0ms)"},
      {{"--election-timeout=0"}, {}, 1, "--election-timeout must be >0 (set to 0ms)"},
      {{"--election-timeout=499"},
       {},
       1,
       "--election-timeout[499ms] should be at least as 5 times as --heartbeat-interval[100ms]"},
      {{"--heartbeat-interval=4611686018427387904"},
       {},
       1,
       "--election-timeout[1000ms] should be at least as 5 times as "
       "--heartbeat-interval[4611686018427387904ms]"},
      {{"--election-timeout=50001"},
       {},
       1,
       "--election-timeout[50001ms] is too long, and should be set less than 50000ms"},
      {{"--listen-client-urls=http://127.0.0.1:2379"},
       {},
       1,
       "--advertise-client-urls is required when --listen-client-urls is set explicitly"},
      {{},
       {"ETCD_LISTEN_CLIENT_URLS=http://127.0.0.1:2379"},
       1,
       "--advertise-client-urls is required when --listen-client-urls is set explicitly"},
      {{"--listen-peer-urls=http://example.com:2380"},
       {},
       1,
       "expected IP in URL for binding (http://example.com:2380)"},
      {{"--listen-metrics-urls=http://:2381"},
       {},
       1,
       "expected IP in URL for binding (http://:2381)"},
      {{"--initial-advertise-peer-urls=http://:2380"},
       {},
       1,
       "--initial-advertise-peer-urls \"http://:2380\" must be \"host:port\" (unexpected empty "
       "host (http://:2380))"},
      {{"--advertise-client-urls=http://:2379"},
       {},
       1,
       "--advertise-client-urls \"http://:2379\" must be in the format \"scheme://host:port\" "
       "(unexpected empty host (http://:2379))"},
      {{"--auto-compaction-mode=x"}, {}, 1, "unknown auto-compaction-mode \"x\""},
      {{"--auto-compaction-mode="}, {}, 1, "undefined auto-compaction-mode"},
      {{"--auto-compaction-min-retention=-5m"},
       {},
       1,
       "--auto-compaction-min-retention must not be negative"},
      {{"--auto-compaction-retention=x"},
       {},
       1,
       "error parsing CompactionRetention: time: invalid duration \"x\""},
      {{"--auto-compaction-mode=revision", "--auto-compaction-retention=-5"},
       {},
       1,
       "error parsing CompactionRetention: time: invalid duration \"-5\""},
      {{"--initial-cluster=default"}, {}, 1, "--initial-cluster: empty URL given for \"default\""},
      {{"--discovery-token=t"},
       {},
       1,
       "both --discovery-token and --discovery-endpoints must be set"},
      {{"--discovery-endpoints=http://d:1"},
       {},
       1,
       "both --discovery-token and --discovery-endpoints must be set"},
      {{"--discovery-endpoints= ,", "--discovery-token=t"},
       {},
       1,
       "both --discovery-token and --discovery-endpoints must be set"},
      {{"--discovery-fallback=proxy"},
       {},
       1,
       "v2 proxy is deprecated, and --discovery-fallback can't be configured as \"proxy\""},
      {{"--discovery-fallback=x"},
       {},
       2,
       "invalid value \"x\" for flag -discovery-fallback: invalid value"},
      {{"--discovery-dial-timeout=0s"}, {}, 1, "--discovery-dial-timeout must be >0 (set to 0s)"},
      {{"--discovery-request-timeout=-1s"},
       {},
       1,
       "--discovery-request-timeout must be >0 (set to -1s)"},
      {{"--discovery-endpoints=http://d:1", "--discovery-srv=example.com"},
       {},
       1,
       "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", "
       "\"discovery-endpoints\" or \"discovery-srv\""},
      {{"--initial-cluster=a=http://h:1", "--discovery-srv=example.com"},
       {},
       1,
       "multiple discovery or bootstrap flags are set. Choose one of \"initial-cluster\", "
       "\"discovery-endpoints\" or \"discovery-srv\""},
      {{"--compact-hash-check-time=0s"}, {}, 1, "--compact-hash-check-time must be >0 (set to 0s)"},
      {{"--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"},
       {},
       1,
       "min version (TLS1.3) is greater than max version (TLS1.2)"},
      {{"--tls-max-version=TLS1.1"},
       {},
       1,
       "unexpected TLS version \"TLS1.1\", must be one of: TLS1.2, TLS1.3"},
      {{"--listen-client-urls=https://127.0.0.1:2379", "--advertise-client-urls=https://h:2379",
        "--cert-file=a"},
       {},
       1,
       "TLS key/cert (--cert-file, --key-file) must be provided for client url "
       "https://127.0.0.1:2379 with HTTPS scheme"},
      {{"--tls-min-version=TLS1.3", "--cipher-suites=TLS_AES_128_GCM_SHA256"},
       {},
       1,
       "cipher suites cannot be configured when only TLS1.3 is enabled"},
      {{"--listen-client-urls=https://127.0.0.1:2379", "--advertise-client-urls=https://h:2379"},
       {},
       1,
       "TLS key/cert (--cert-file, --key-file) must be provided for client url "
       "https://127.0.0.1:2379 with HTTPS scheme"},
      {{"--listen-metrics-urls=https://127.0.0.1:2381"},
       {},
       1,
       "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url"},
      {{"--listen-client-urls=http://127.0.0.1:9", "--advertise-client-urls=http://h:9",
        "--listen-client-http-urls=http://127.0.0.1:9"},
       {},
       1,
       "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url "
       "http://127.0.0.1:9"},
      {{"--feature-gates=LeaseCheckpointPersist=true"},
       {},
       1,
       "enabling feature gate LeaseCheckpointPersist requires enabling feature gate "
       "LeaseCheckpoint"},
      {{"--log-level=loud"}, {}, 1, "unrecognized level: \"loud\""},
      {{"--logger=capnslog"}, {}, 1, "unknown logger option \"capnslog\""},
      {{"--compaction-batch-limit=-1"}, {}, 1, "--compaction-batch-limit must be >0 (set to -1)"},

      {{"--log-format=text"}, {}, 1, "unknown log format: text, supported values json, console"},
      {{"--log-outputs=default,stdout"},
       {},
       1,
       "multi logoutput for \"default\" is not supported yet"},
      {{"--log-outputs="}, {}, 1, "--log-outputs: an output is empty"},
      {{"--enable-log-rotation"},
       {},
       1,
       "--log-outputs requires a single file path when --log-rotate-config-json is defined"},
      {{"--enable-log-rotation", "--log-outputs=a.log,b.log"},
       {},
       1,
       "--log-outputs requires a single file path when --log-rotate-config-json is defined"},
      {{"--enable-log-rotation", "--log-outputs=a.log", "--log-rotation-config-json={"},
       {},
       1,
       "improperly formatted log rotation config: {"},
      {{"--enable-log-rotation", "--log-outputs=a.log",
        "--log-rotation-config-json={\"maxsize\":\"1\"}"},
       {},
       1,
       "invalid log rotation config: maxsize is no count"},
      {{"--corrupt-check-time=-1s"}, {}, 1, "--corrupt-check-time must not be negative"},
      {{"--cors=http://example.com"},
       {},
       2,
       "invalid value \"http://example.com\" for flag -cors: URL address does not have the form "
       "\"host:port\": http://example.com"},

      {{"--enable-distributed-tracing", "--distributed-tracing-sampling-rate=-1"},
       {},
       1,
       "distributed tracing configurition is not valid: (tracing sampling rate must be positive)"},
      {{"--enable-distributed-tracing", "--distributed-tracing-sampling-rate=1000001"},
       {},
       1,
       "distributed tracing configurition is not valid: (tracing sampling rate must be less than "
       "1000000)"},
      // etcd's own refusal comes before ours.
      {{"--memory-limit-bytes=512"},
       {},
       1,
       "--memory-limit-bytes must be 0 or at least 134217728 (set to 512)"},
      {{"--backup-upload-interval=99ms"},
       {},
       1,
       "--backup-upload-interval must be between 100ms and 10m"},
      {{"--backup-upload-interval=601s"},
       {},
       1,
       "--backup-upload-interval must be between 100ms and 10m"},
      {{"--audit-log-max-files=0"}, {}, 1, "--audit-log-max-files must be at least 1"},
      {{"--audit-log-max-bytes=100"},
       {},
       1,
       "--audit-log-max-bytes must be at least 4096 (set to 100)"},
      {{"--audit-log-when-slow=delay"},
       {},
       1,
       "--audit-log-when-slow and --audit-log-read-prefixes need --audit-log-path"},
      {{"--io-threads=65"}, {}, 1, "--io-threads must be from -1 to 64 (set to 65)"},
      {{"--io-threads=-2"}, {}, 1, "--io-threads must be from -1 to 64 (set to -2)"},
      {{"--enable-pprof", "--heartbeat-interval=0"},
       {},
       1,
       "--heartbeat-interval must be >0 (set to 0ms)"},
  };
  return *cases;
}

TEST(Flags, RefusedStarts) {
  for (const Refusal& refusal : Refusals()) {
    SCOPED_TRACE(absl::StrJoin(refusal.flags, " ") + " | " +
                 absl::StrJoin(refusal.environment, " "));
    const ParsedFlags parsed = Parse(refusal.flags, refusal.environment);
    EXPECT_FALSE(parsed.run);
    EXPECT_EQ(parsed.exit_code, refusal.exit_code);
    EXPECT_EQ(ErrorOf(parsed), refusal.error);
    EXPECT_EQ(parsed.standard_output, "");
    if (refusal.exit_code == 2) {
      // The flag library writes no log lines, but the usage.
      EXPECT_THAT(parsed.notices, testing::IsEmpty());
      EXPECT_THAT(parsed.standard_error, testing::HasSubstr("Usage:"));
    }
  }
}

}  // namespace
}  // namespace etcdd::cmd
