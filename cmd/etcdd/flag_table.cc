#include "cmd/etcdd/flag_table.h"

#include <algorithm>
#include <iterator>

namespace etcdd::cmd {
namespace {

using T = FlagType;
using G = FlagGroup;
using S = FlagSupport;

constexpr char kLogRotation[] =
    "{\"maxsize\": 100, \"maxage\": 0, \"maxbackups\": 0, \"localtime\": false, "
    "\"compress\": false}";
constexpr char kV2Stages[] = "write-only|write-only-skip-check|write-only-drop-data|gone";

// Facts: etcd 3.7's flags, by group. Name, type, default, choices, group, support, help.
constexpr FlagRow kFlags[] = {
    {"config-file", T::kString, "", "", G::kGeneral, S::kWorks,
     "YAML or JSON file that replaces all other flags and variables"},
    {"version", T::kBool, "false", "", G::kGeneral, S::kWorks, "print the versions and exit"},
    {"name", T::kString, "default", "", G::kMember, S::kWorks,
     "name of this member in --initial-cluster"},
    {"data-dir", T::kString, "", "", G::kMember, S::kWorks, "data directory; NAME.etcd when empty"},
    {"wal-dir", T::kString, "", "", G::kMember, S::kWorks, "separate directory for WAL files"},
    {"snapshot-count", T::kUint, "10000", "", G::kMember, S::kWorks,
     "applied entries between two raft snapshots; 0 means 10000"},
    {"snapshot-catchup-entries", T::kUint, "5000", "", G::kMember, S::kWorks,
     "entries that a snapshot leaves in the log for slow followers; 0 means 5000"},
    {"heartbeat-interval", T::kUint, "100", "", G::kMember, S::kWorks,
     "milliseconds between heartbeats of the leader"},
    {"election-timeout", T::kUint, "1000", "", G::kMember, S::kWorks,
     "milliseconds without a leader until a member starts an election; 5 heartbeats to 50000"},
    {"initial-election-tick-advance", T::kBool, "true", "", G::kMember, S::kWorks,
     "wait less for the first election after a start"},
    {"listen-peer-urls", T::kUrls, "http://localhost:2380", "", G::kMember, S::kWorks,
     "URLs to listen on for other members; the host is an IP address or localhost"},
    {"listen-client-urls", T::kUrls, "http://localhost:2379", "", G::kMember, S::kWorks,
     "URLs to listen on for clients, gRPC and HTTP; needs --advertise-client-urls when given"},
    {"listen-client-http-urls", T::kUrls, "", "", G::kMember, S::kWorks,
     "URLs to listen on for HTTP alone (gateway, health, metrics, debug); --listen-client-urls "
     "then serve gRPC alone"},
    {"max-snapshots", T::kUint, "5", "", G::kMember, S::kWorks,
     "number of old raft .snap files to keep; 0: all"},
    {"max-wals", T::kUint, "5", "", G::kMember, S::kWorks,
     "number of old WAL files to keep; 0: all"},
    {"memory-mlock", T::kBool, "false", "", G::kMember, S::kWorks,
     "lock the memory of the process, so that it is never swapped out"},
    {"quota-backend-bytes", T::kInt, "0", "", G::kMember, S::kWorks,
     "database size at which writes are refused and the NOSPACE alarm is raised; 0: 2 GiB, "
     "negative: no quota; a quota above 8 GiB causes a warning"},
    {"backend-bbolt-freelist-type", T::kString, "", "", G::kMember, S::kNoEffect,
     "no effect: the storage has no free list"},
    {"backend-batch-interval", T::kDuration, "0s", "", G::kMember, S::kNoEffect,
     "no effect: a batch of committed entries is one storage batch"},
    {"backend-batch-limit", T::kInt, "0", "", G::kMember, S::kNoEffect,
     "no effect: a batch of committed entries is one storage batch"},
    {"max-txn-ops", T::kUint, "128", "", G::kMember, S::kWorks,
     "largest number of compares, or of operations, in a transaction"},
    {"max-request-bytes", T::kUint, "1572864", "", G::kMember, S::kWorks,
     "largest request in bytes"},
    {"max-concurrent-streams", T::kUint32, "4294967295", "", G::kMember, S::kWorks,
     "requests and watches that one client connection may have open "
     "(SETTINGS_MAX_CONCURRENT_STREAMS of HTTP/2)"},
    {"grpc-keepalive-min-time", T::kDuration, "5s", "", G::kMember, S::kWorks,
     "shortest interval between pings of a client with open streams (without any: 2h); a client "
     "that pings more often gets GOAWAY too_many_pings"},
    {"grpc-keepalive-interval", T::kDuration, "2h0m0s", "", G::kMember, S::kWorks,
     "time without traffic after which the member pings a client; 0: never"},
    {"grpc-keepalive-timeout", T::kDuration, "20s", "", G::kMember, S::kWorks,
     "time to wait for the answer to a ping before the connection is closed; 0: send no pings"},
    {"socket-reuse-port", T::kBool, "false", "", G::kMember, S::kWorks,
     "set SO_REUSEPORT, so that other processes may listen on the same ports"},
    {"socket-reuse-address", T::kBool, "false", "", G::kMember, S::kNoEffect,
     "no effect: listeners always have SO_REUSEADDR"},
    {"raft-read-timeout", T::kDuration, "5s", "", G::kMember, S::kWorks,
     "read timeout on peer connections; values below 5s are raised to 5s"},
    {"raft-write-timeout", T::kDuration, "5s", "", G::kMember, S::kWorks,
     "write timeout on peer connections; values below 5s are raised to 5s"},
    {"enable-grpc-gateway", T::kBool, "true", "", G::kMember, S::kWorks,
     "serve the /v3/ JSON gateway"},
    {"compaction-batch-limit", T::kInt, "0", "", G::kMember, S::kWorks,
     "revisions that one step of a compaction removes; 0 means 1000"},
    {"compaction-sleep-interval", T::kDuration, "0s", "", G::kMember, S::kWorks,
     "pause before each step of a compaction that removes revisions"},
    {"watch-progress-notify-interval", T::kDuration, "0s", "", G::kMember, S::kWorks,
     "interval of progress messages to watches that ask for them; 0 means 10m, below 100ms means "
     "100ms"},
    {"bootstrap-defrag-threshold-megabytes", T::kUint, "0", "", G::kMember, S::kNoEffect,
     "no effect: the storage needs no defragmentation"},
    {"initial-advertise-peer-urls", T::kUrls, "http://localhost:2380", "", G::kClustering,
     S::kWorks, "peer URLs that the other members use; the same as in --initial-cluster"},
    {"advertise-client-urls", T::kUrls, "http://localhost:2379", "", G::kClustering, S::kWorks,
     "client URLs in the member list, which clients use"},
    {"initial-cluster", T::kString, "default=http://localhost:2380", "", G::kClustering, S::kWorks,
     "members of a new cluster, as NAME=URL,NAME=URL; by default this member alone; not together "
     "with discovery"},
    {"initial-cluster-state", T::kChoice, "new", "new|existing|auto", G::kClustering, S::kWorks,
     "new: make a cluster; existing: join one; auto: found, join or rejoin one as needed, without "
     "commands"},
    {"initial-cluster-token", T::kString, "etcd-cluster", "", G::kClustering, S::kWorks,
     "text from which the ids of cluster and members are made; use another one for each cluster"},
    {"strict-reconfig-check", T::kBool, "true", "", G::kClustering, S::kWorks,
     "refuse membership changes that could leave the cluster without a majority"},
    {"pre-vote", T::kBool, "true", "", G::kClustering, S::kWorks,
     "ask the other members before an election whether this one could win it"},
    {"discovery-endpoints", T::kString, "", "", G::kClustering, S::kWorks,
     "endpoints of the etcd cluster through which the members find each other; needs "
     "--discovery-token"},
    {"discovery-token", T::kString, "", "", G::kClustering, S::kWorks,
     "name of this cluster in the discovery service; needs --discovery-endpoints"},
    {"discovery-dial-timeout", T::kDuration, "2s", "", G::kClustering, S::kWorks,
     "time to connect to the discovery service"},
    {"discovery-request-timeout", T::kDuration, "5s", "", G::kClustering, S::kWorks,
     "time for a request to the discovery service"},
    {"discovery-keepalive-time", T::kDuration, "2s", "", G::kClustering, S::kNoEffect,
     "no effect: the registry is asked twice a second, each time with a timeout"},
    {"discovery-keepalive-timeout", T::kDuration, "6s", "", G::kClustering, S::kNoEffect,
     "no effect: the registry is asked twice a second, each time with a timeout"},
    {"discovery-insecure-transport", T::kBool, "true", "", G::kClustering, S::kWorks,
     "connect to the discovery service without TLS"},
    {"discovery-insecure-skip-tls-verify", T::kBool, "false", "", G::kClustering, S::kWorks,
     "do not verify the certificate of the discovery service"},
    {"discovery-cert", T::kString, "", "", G::kClustering, S::kWorks,
     "client certificate for the discovery service"},
    {"discovery-key", T::kString, "", "", G::kClustering, S::kWorks,
     "client key for the discovery service"},
    {"discovery-cacert", T::kString, "", "", G::kClustering, S::kWorks,
     "CA certificates for the discovery service"},
    {"discovery-user", T::kString, "", "", G::kClustering, S::kWorks,
     "user of the discovery service, as NAME or NAME:PASSWORD"},
    {"discovery-password", T::kString, "", "", G::kClustering, S::kWorks,
     "password for the discovery service"},
    {"discovery-fallback", T::kChoice, "exit", "exit|proxy", G::kClustering, S::kWorks,
     "what to do when discovery fails; exit is the only choice, proxy is refused"},
    {"discovery-srv", T::kString, "", "", G::kClustering, S::kWorks,
     "DNS domain whose SRV records name the members"},
    {"discovery-srv-name", T::kString, "", "", G::kClustering, S::kWorks,
     "suffix of the service name in the SRV records: _etcd-server-SUFFIX, _etcd-server-ssl-SUFFIX"},
    {"auto-compaction-mode", T::kString, "periodic", "", G::kClustering, S::kWorks,
     "periodic or revision: how --auto-compaction-retention is read"},
    {"auto-compaction-retention", T::kString, "0", "", G::kClustering, S::kWorks,
     "history to keep; periodic: a duration, or hours without a unit; revision: a number of "
     "revisions; 0: no automatic compaction"},
    {"v2-deprecation", T::kChoices, "write-only", kV2Stages, G::kClustering, S::kNoEffect,
     "no effect: there is no v2 store"},
    {"corrupt-check-time", T::kDuration, "0s", "", G::kClustering, S::kWorks,
     "interval at which the leader compares the data of all members; 0: never"},
    {"compact-hash-check-time", T::kDuration, "1m0s", "", G::kClustering, S::kWorks,
     "interval at which the leader compares the hashes that compactions make; above 0; needs the "
     "feature gate CompactHashCheck"},
    {"downgrade-check-time", T::kDuration, "5s", "", G::kClustering, S::kNoEffect,
     "no effect: checked whenever the members are asked for their versions"},
    {"max-learners", T::kUint, "1", "", G::kClustering, S::kWorks,
     "learners that the cluster may have at one time"},
    {"cert-file", T::kString, "", "", G::kSecurity, S::kWorks, "certificate to show to clients"},
    {"key-file", T::kString, "", "", G::kSecurity, S::kWorks, "key of --cert-file"},
    {"client-cert-file", T::kString, "", "", G::kSecurity, S::kNoEffect,
     "no effect: the JSON gateway makes no connection to the client port"},
    {"client-key-file", T::kString, "", "", G::kSecurity, S::kNoEffect,
     "no effect, as --client-cert-file"},
    {"client-cert-auth", T::kBool, "false", "", G::kSecurity, S::kWorks,
     "let in only clients with a certificate signed by --trusted-ca-file; with authentication on, "
     "its common name is the user"},
    {"client-crl-file", T::kString, "", "", G::kSecurity, S::kWorks, "revoked client certificates"},
    {"client-cert-allowed-hostname", T::kString, "", "", G::kSecurity, S::kWorks,
     "host names, separated by commas, one of which a client certificate must have (SAN)"},
    {"trusted-ca-file", T::kString, "", "", G::kSecurity, S::kWorks,
     "CA certificates that sign client certificates"},
    {"auto-tls", T::kBool, "false", "", G::kSecurity, S::kWorks,
     "make a self-signed certificate for clients, in DATA-DIR/fixtures/client"},
    {"peer-cert-file", T::kString, "", "", G::kSecurity, S::kWorks,
     "certificate to show to other members"},
    {"peer-key-file", T::kString, "", "", G::kSecurity, S::kWorks, "key of --peer-cert-file"},
    {"peer-client-cert-file", T::kString, "", "", G::kSecurity, S::kWorks,
     "certificate for connections to other members; by default --peer-cert-file"},
    {"peer-client-key-file", T::kString, "", "", G::kSecurity, S::kWorks,
     "key of --peer-client-cert-file"},
    {"peer-client-cert-auth", T::kBool, "false", "", G::kSecurity, S::kWorks,
     "let in only members with a certificate signed by --peer-trusted-ca-file"},
    {"peer-trusted-ca-file", T::kString, "", "", G::kSecurity, S::kWorks,
     "CA certificates that sign member certificates"},
    {"peer-auto-tls", T::kBool, "false", "", G::kSecurity, S::kWorks,
     "make a self-signed certificate for other members, in DATA-DIR/fixtures/peer"},
    {"peer-crl-file", T::kString, "", "", G::kSecurity, S::kWorks, "revoked member certificates"},
    {"peer-cert-allowed-cn", T::kString, "", "", G::kSecurity, S::kWorks,
     "common names, separated by commas, one of which a member certificate must have"},
    {"peer-cert-allowed-hostname", T::kString, "", "", G::kSecurity, S::kWorks,
     "host names, separated by commas, one of which a member certificate must have (SAN)"},
    {"peer-skip-client-san-verification", T::kBool, "false", "", G::kSecurity, S::kWorks,
     "do not compare the address of a member with the names in its certificate"},
    {"self-signed-cert-validity", T::kUint, "1", "", G::kSecurity, S::kWorks,
     "years for which certificates of --auto-tls and --peer-auto-tls are valid"},
    {"cipher-suites", T::kString, "", "", G::kSecurity, S::kWorks,
     "cipher suites by their names in Go, separated by commas; refused when --tls-min-version is "
     "TLS1.3"},
    {"tls-min-version", T::kString, "TLS1.2", "", G::kSecurity, S::kWorks, "lowest TLS version"},
    {"tls-max-version", T::kString, "", "", G::kSecurity, S::kWorks,
     "highest TLS version; empty: the highest there is"},
    {"cors", T::kUrlsOrAll, "*", "", G::kSecurity, S::kWorks,
     "origins that browsers may send requests from (CORS); empty or *: all"},
    {"host-whitelist", T::kString, "*", "", G::kSecurity, S::kWorks,
     "Host headers accepted in HTTP requests without TLS; empty or *: all"},
    {"auth-token", T::kString, "simple", "", G::kAuth, S::kWorks,
     "kind of tokens: simple, jwt with its options, or empty for none"},
    {"bcrypt-cost", T::kUint, "10", "", G::kAuth, S::kWorks,
     "cost of password hashes, 4 to 31; any other number means 10"},
    {"auth-token-ttl", T::kUint, "300", "", G::kAuth, S::kWorks,
     "seconds until an unused simple token ends"},
    {"logger", T::kString, "zap", "", G::kLogging, S::kWorks, "zap is the only choice"},
    {"log-outputs", T::kString, "default", "", G::kLogging, S::kWorks,
     "default, stderr, stdout, systemd/journal or files, separated by commas"},
    {"log-level", T::kString, "info", "", G::kLogging, S::kWorks,
     "debug, info, warn, error, panic or fatal"},
    {"log-format", T::kString, "json", "", G::kLogging, S::kWorks, "json or console"},
    {"enable-log-rotation", T::kBool, "false", "", G::kLogging, S::kWorks,
     "rotate the log file; --log-outputs must name one file"},
    {"log-rotation-config-json", T::kString, kLogRotation, "", G::kLogging, S::kWorks,
     "rotation settings: megabytes, days, number of files"},
    {"listen-metrics-urls", T::kUrls, "", "", G::kMonitoring, S::kWorks,
     "URLs to listen on for /metrics, /health, /livez and /readyz alone; https uses the "
     "certificate for clients"},
    {"enable-pprof", T::kBool, "false", "", G::kMonitoring, S::kWorks,
     "serve a page /debug/pprof/ that says how to make profiles"},
    {"metrics", T::kString, "basic", "", G::kMonitoring, S::kWorks,
     "basic or extensive, which adds the histogram grpc_server_handling_seconds"},
    {"warning-apply-duration", T::kDuration, "100ms", "", G::kMonitoring, S::kWorks,
     "log a warning when entries take longer to apply"},
    {"warning-unary-request-duration", T::kDuration, "300ms", "", G::kMonitoring, S::kWorks,
     "log a warning when a request takes longer; 0 means 300ms"},
    {"enable-distributed-tracing", T::kBool, "false", "", G::kTracing, S::kWorks,
     "send spans of requests to a collector of OpenTelemetry"},
    {"distributed-tracing-address", T::kString, "localhost:4317", "", G::kTracing, S::kWorks,
     "HOST:PORT of the collector, which takes OTLP over gRPC without TLS"},
    {"distributed-tracing-service-name", T::kString, "etcd", "", G::kTracing, S::kWorks,
     "service.name of the spans; the same on all members"},
    {"distributed-tracing-instance-id", T::kString, "", "", G::kTracing, S::kWorks,
     "service.instance.id of the spans; another one on each member"},
    {"distributed-tracing-sampling-rate", T::kInt, "0", "", G::kTracing, S::kWorks,
     "how many of a million calls are traced, unless their traceparent decides"},
    {"feature-gates", T::kFeatureGates, "", "", G::kFeatures, S::kWorks,
     "NAME=true|false, separated by commas; AllAlpha and AllBeta set a whole group"},
    {"unsafe-no-fsync", T::kBool, "false", "", G::kUnsafe, S::kWorks,
     "write without fsync: a crash of the machine loses acknowledged data"},
    {"force-new-cluster", T::kBool, "false", "", G::kUnsafe, S::kWorks,
     "make a cluster of one member from the data directory"},
    {"take-over-etcd-data", T::kBool, "false", "", G::kOwn, S::kWorks,
     "convert a data directory of etcd 3.4 to 3.7 at the start; etcd's files are kept in "
     "DATA-DIR/member.etcd"},
    {"io-threads", T::kInt, "-1", "", G::kOwn, S::kWorks,
     "threads that help with sockets and TLS of clients and peers under load; -1: one for every "
     "two processors beyond the first two, six at most"},
    {"memory-limit-bytes", T::kUint, "0", "", G::kOwn, S::kWorks,
     "memory that this process may use; 0: the limit of its control group, or three quarters of "
     "the machine's memory"},
    {"backup-url", T::kString, "", "", G::kOwn, S::kWorks,
     "back up all writes to file:///PATH or s3://BUCKET/PREFIX; the same on all members"},
    {"backup-restore-if-empty", T::kBool, "false", "", G::kOwn, S::kWorks,
     "with --initial-cluster-state=auto: when all members are empty, restore the newest backup"},
    {"backup-retention", T::kDuration, "7d", "", G::kOwn, S::kWorks,
     "how far back the backup can restore; such as 7d or 36h"},
    {"backup-key-file", T::kString, "", "", G::kOwn, S::kWorks,
     "encrypt the backup with the key in this file"},
    {"backup-base-interval", T::kDuration, "0s", "", G::kOwn, S::kWorks,
     "time between two full copies in the backup; 0: a quarter of the retention, at most 1d"},
    {"backup-proof-interval", T::kDuration, "6h", "", G::kOwn, S::kWorks,
     "time between two trial restores of the backup; one also follows each full copy"},
    {"backup-upload-interval", T::kDuration, "500ms", "", G::kOwn, S::kWorks,
     "time between two uploads of new writes, 100ms to 10m; the loss of all members loses about "
     "this much"},
    {"backup-scratch-dir", T::kString, "", "", G::kOwn, S::kWorks,
     "directory for trial restores, with room for twice the database; empty: the data directory"},
    {"backup-backlog-bytes", T::kUint, "1073741824", "", G::kOwn, S::kWorks,
     "log that a member keeps while the backup's store fails; beyond it the backup gets a gap"},
    {"join-secret-file", T::kString, "", "", G::kOwn, S::kWorks,
     "with --initial-cluster-state=auto: file with a secret of 16 bytes or more that a member "
     "needs to join; the same on all members"},
    {"auto-repair", T::kBool, "true", "", G::kOwn, S::kWorks,
     "repair damaged files with the help of the other members; false: stop and say what to run"},
    {"auto-disarm-nospace", T::kBool, "true", "", G::kOwn, S::kWorks,
     "end a NOSPACE alarm that a member raised when there is room again; false: only `etcdctl "
     "alarm disarm` ends it, as in etcd"},
    {"enable-console", T::kBool, "false", "", G::kOwn, S::kWorks,
     "serve the console for browsers at /console/ on the client URLs"},
    {"console-allow-changes", T::kBool, "false", "", G::kOwn, S::kWorks,
     "let the console edit and delete keys and set quotas, as far as its user may"},
    {"allow-etcd34-clients", T::kBool, "false", "", G::kOwn, S::kWorks,
     "with authentication on, let clients without a user list the members and keep leases alive, "
     "as in etcd 3.4"},
    {"audit-log-path", T::kString, "", "", G::kOwn, S::kWorks,
     "file that gets a line of JSON for each change, login, refusal and act of administration"},
    {"audit-log-max-bytes", T::kUint, "104857600", "", G::kOwn, S::kWorks,
     "size at which the audit log goes on in a new file"},
    {"audit-log-max-files", T::kUint, "10", "", G::kOwn, S::kWorks,
     "old files of the audit log that are kept"},
    {"audit-log-read-prefixes", T::kString, "", "", G::kOwn, S::kWorks,
     "prefixes of keys whose reads and watches go into the audit log too, comma separated"},
    {"audit-log-when-slow", T::kChoice, "drop", "drop|delay", G::kOwn, S::kWorks,
     "when the audit log's disk is slow, full or failing: drop and count lines, or delay requests"},
    {"experimental-join-etcd-cluster", T::kBool, "false", "", G::kOwn, S::kWorks,
     "join a running cluster of etcd 3.4.23, with --initial-cluster-state=existing; experimental"},
    {"cluster-active-size", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"cluster-remove-delay", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"cluster-sync-interval", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"config", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"force", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"max-result-buffer", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"max-retry-attempts", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"peer-heartbeat-interval", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"peer-election-timeout", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"retry-interval", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"snapshot", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"v", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"vv", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"test.coverprofile", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
    {"test.outputdir", T::kDropped, "", "", G::kHidden, S::kDropped, ""},
};

}  // namespace

absl::Span<const FlagRow> AllFlags() { return kFlags; }

const FlagRow* FindFlag(std::string_view name) {
  const auto* row = std::find_if(std::begin(kFlags), std::end(kFlags),
                                 [name](const FlagRow& each) { return each.name == name; });
  return row == std::end(kFlags) ? nullptr : row;
}

std::string_view GroupTitle(FlagGroup group) {
  switch (group) {
    case G::kGeneral: return "General";
    case G::kMember: return "Member";
    case G::kClustering: return "Clustering";
    case G::kSecurity: return "Security";
    case G::kAuth: return "Auth";
    case G::kLogging: return "Logging";
    case G::kMonitoring: return "Profiling and Monitoring";
    case G::kTracing: return "Distributed tracing";
    case G::kFeatures: return "Features";
    case G::kUnsafe: return "Unsafe features";
    case G::kOwn: return "etcdd's own";
    case G::kHidden: return "";
  }
  return "";
}

}  // namespace etcdd::cmd
