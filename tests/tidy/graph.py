"""Who may include what: the dependency picture of docs and top CMakeLists.txt as data."""

import re

from source import inside

_FLOOR = ["server/base/", "server/metrics/", "server/config/version.h", "proto/"]
_ADVICE = ["server/health/advice.h"]
_MVCC_WORDS = ["mvcc/event.h", "mvcc/lease_attacher.h", "mvcc/read_options.h", "mvcc/record.h",
               "mvcc/revision.h", "mvcc/usage.h"]
_DOMAIN = ["server/membership/", "server/lease/", "server/auth/"]
_CORE = _FLOOR + _ADVICE + _DOMAIN + [
    "raft/", "wal/", "snap/", "mvcc/", "server/config/", "server/os/memory/", "server/apply/",
    "server/consensus/"]
_MEMBER = _CORE + [
    "server/start/", "server/datadir/", "server/images/", "server/upkeep/", "server/member/",
    "server/health/"]

# Zone -> the places its files may include besides the zone itself. The longest zone that a path
# starts with counts.
OURS = {
    "server/base/": [],
    "proto/": ["server/base/wire_fields.h"],
    "raft/": _FLOOR,
    "wal/": _FLOOR,
    "snap/": _FLOOR,
    "mvcc/": _FLOOR,
    "mvcc/index/": _FLOOR + ["mvcc/backend/"] + _MVCC_WORDS,
    "mvcc/store/": _FLOOR + ["mvcc/backend/", "mvcc/index/"] + _MVCC_WORDS,
    "mvcc/watch/": _FLOOR + ["mvcc/backend/", "mvcc/store/store.h"] + _MVCC_WORDS,
    "mvcc/backend/": _FLOOR + ["mvcc/revision.h"],
    "mvcc/bolt/": _FLOOR + ["mvcc/backend/"],
    "server/os/": ["server/base/"],
    "server/backup/objects/": ["server/base/", "server/os/"],
    "server/metrics/": ["server/base/"],
    "server/os/memory/": ["server/base/"],
    "server/config/": ["server/base/", "server/os/", "server/os/memory/"],
    "server/crypto/": [],
    "server/membership/": _FLOOR + _ADVICE + ["mvcc/backend/"],
    "server/lease/": _FLOOR + ["mvcc/backend/", "mvcc/lease_attacher.h"],
    "server/auth/": _FLOOR + [
        "mvcc/backend/", "mvcc/read_options.h", "mvcc/usage.h", "server/crypto/"],
    "server/apply/": _FLOOR + _ADVICE + ["mvcc/"] + _DOMAIN,
    "server/consensus/": _FLOOR + ["raft/", "wal/", "snap/"],
    "server/start/": _CORE,
    "server/datadir/": _CORE + ["server/start/"],
    "server/images/": _CORE + ["server/start/"],
    "server/upkeep/": _CORE,
    "server/metrics/top/": _FLOOR,
    "server/member/": _MEMBER + ["server/metrics/top/"],
    "server/health/": _FLOOR + ["server/config/config.h"],
    "server/backup/": _MEMBER,
    "server/backup/archive/": _MEMBER + ["server/backup/", "server/backup/objects/"],
    "server/backup/archive/shipping/": _MEMBER + [
        "server/backup/", "server/backup/archive/", "server/backup/objects/",
        "server/backup/replay/"],
    "server/concurrency/": _MEMBER,
    "server/backup/replay/": _MEMBER + [
        "server/backup/archive/", "server/backup/", "server/backup/objects/"],
    "server/lifecycle/joining/": _MEMBER,
    "server/lifecycle/repair/": _MEMBER + ["server/lifecycle/joining/"],
    "server/lifecycle/": _MEMBER + ["server/lifecycle/joining/", "server/lifecycle/repair/"],
    "server/rpc/": _MEMBER + ["server/backup/", "server/concurrency/", "server/metrics/top/"],
    "server/rpc/audit/": _MEMBER + ["server/rpc/"],
    "server/rpc/tracing/": _FLOOR + [
        "raft/types.h", "server/apply/wire.h", "server/consensus/progress_observer.h",
        "server/crypto/", "server/rpc/"],
    "server/net/": ["server/base/", "server/crypto/", "server/os/", "server/rpc/call.h"],
    "server/process/": ["server/base/", "server/os/memory/", "server/net/", "server/os/"],
    "server/transport/": _FLOOR + [
        "raft/", "server/consensus/transport.h", "server/http/amended_exchange.h",
        "server/membership/peer_client.h", "server/membership/peer_identity.h", "server/net/"],
    "server/client/": _FLOOR + [
        "server/config/url.h", "server/net/tls/tls_context.h", "server/net/tls/tls_socket.h",
        "server/net/tls/tls_verify.h", "server/os/"],
    "server/discovery/": _FLOOR + [
        "server/client/", "server/config/", "server/membership/", "server/os/"],
    "server/http/": _FLOOR + _ADVICE + [
        "raft/describe.h", "server/member/", "server/rpc/", "server/net/http1/http1.h",
        "server/metrics/top/", "server/images/snapshot_provider.h",
        "server/membership/peer_hash.h"],
    "server/http/console/": ["server/base/", "server/http/", "server/net/http1/http1.h"],
    "server/daemon/": ["raft/", "wal/", "snap/", "mvcc/", "proto/", "server/"],
    "server/daemon/health/": _MEMBER + [
        "server/backup/archive/", "server/backup/archive/shipping/", "server/lifecycle/",
        "server/lifecycle/joining/", "server/os/"],
    "server/proxy/": [
        "proto/", "server/base/", "server/discovery/", "server/http/health_text.h", "server/net/",
        "server/client/", "server/os/", "server/process/", "server/rpc/call.h",
        "server/rpc/api_services.h", "server/rpc/methods.h", "server/rpc/request_keys.h",
        "server/rpc/proxied_connection.h", "server/rpc/retry_pacer.h",
        "server/rpc/watch_refusal.h"],
    "cmd/etcdd/": ["server/"],
    "cmd/etcddutl/": ["server/", "proto/", "raft/", "wal/", "snap/", "mvcc/", "cmd/etcdd/flags.h",
                      "cmd/etcdd/flag_table.h", "cmd/etcdd/secret_files.h",
                      "cmd/etcdd/flag_values.h", "cmd/etcdd/old_flags.h",
                      "cmd/etcdd/yaml_value.h"],
    "cmd/etcddutl/usage/": ["cmd/etcddutl/", "server/base/", "server/client/", "proto/", "mvcc/"],
    "cmd/etcdd-bench/": ["server/base/", "server/net/", "server/os/", "proto/"],
    "tests/": [""],
    "tests/support/": _FLOOR,
}

# Only code that builds a member or wires it to services may include the whole server.
_WHOLE_SERVER = "server/member/etcd_server.h"
_WIRING = ("server/member/etcd_server", "server/lifecycle/member_run.", "server/rpc/services.cc",
           "server/daemon/daemon.cc", "server/daemon/clients.cc", "server/daemon/host.cc",
           "tests/")

_RIM = ["server/net/", "server/http/", "server/transport/", "server/client/", "server/process/",
        "server/backup/objects/", "server/daemon/", "server/proxy/", "cmd/", "tests/"]

# Header name pattern -> where it may be included, and what to do instead.
THIRD_PARTY = [
    (r"spdlog/|fmt/", ["server/base/log.cc"], "log with server/base/log.h"),
    (r"curl/|pugixml", ["server/backup/objects/s3/"], "use server/backup/objects/object_store.h"),
    (r"rocksdb/", ["mvcc/backend/rocks_*", "tests/mvcc/", "tests/bench/cleanup_bench.cc"],
     "use mvcc/backend/backend.h"),
    (r"boost/context/", ["server/base/threads/pausable_work.cc"], "use base::PausableWork"),
    (r"nghttp2/|boost/(?!context/)", _RIM, "the network lives at the rim; take an interface"),
    (r"openssl/|crypt\.h", _RIM + ["server/auth/", "server/backup/", "server/membership/",
                                   "server/crypto/", "server/rpc/audit/chain.cc"],
     "cryptography lives at the rim, in auth, backup (checksums) and membership (ids)"),
    (r"grpc\+\+/|grpcpp/|grpc/", ["server/client/", "server/rpc/tracing/exporter.cc", "tests/"],
     "call with server/client/client.h"),
    (r"gtest/|gmock/|benchmark/", ["tests/"], "test libraries stay in tests/"),
    (r"CLI/|yaml-cpp/", ["cmd/", "server/daemon/", "tests/"], "configuration is read in cmd/"),
    (r"google/protobuf/", ["proto/", "server/http/", "server/rpc/", "server/proxy/", "cmd/",
                           "tests/"],
     "use the messages of proto/, or write by hand with server/base/coding.h"),
]
_THIRD_PARTY = [(re.compile(name), places, advice) for name, places, advice in THIRD_PARTY]

# raft/ is a pure state machine: it must not even be able to reach a thread, clock, file or socket.
_IMPURE = re.compile(
    r"(thread|mutex|shared_mutex|condition_variable|future|atomic|chrono|fstream|filesystem|ctime|"
    r"unistd\.h|fcntl\.h|sys/.*|absl/synchronization/.*|absl/time/clock\.h|"
    r"server/base/(clock|strand|file_system|metrics)\.h)$")


_TOPS = ("cmd/", "mvcc/", "proto/", "raft/", "server/", "snap/", "tests/", "wal/")


def is_ours(target):
    """Whether an include names a file of this tree; all others are third-party."""
    return target.startswith(_TOPS)


def zone_of(path):
    """The zone a source lies in; None when the graph does not know its folder."""
    best = None
    for zone in OURS:
        if path.startswith(zone) and (best is None or len(zone) > len(best)):
            best = zone
    return best


def own_include_allowed(path, target):
    zone = zone_of(path)
    if zone is None:
        return False
    if target == _WHOLE_SERVER:
        return path.startswith(_WIRING)
    target_zone = zone_of(target) or target
    if target_zone == zone:
        return True
    # An inner folder of server/ with a zone of its own must be named: server/rpc/ does not grant
    # server/rpc/audit/. Elsewhere a folder includes its inner folders (mvcc/ its backend/).
    is_inner = re.fullmatch(r"server/\w+/\w+/", target_zone) is not None
    for place in OURS[zone]:
        if place in ("", target, target_zone):
            return True
        if place.endswith("/") and target.startswith(place) and (
                place == "server/" or not is_inner):
            return True
    return target.startswith(zone) and not is_inner


def third_party_advice(path, target):
    """None when path may include target, else what to do instead."""
    for name, places, advice in _THIRD_PARTY:
        if name.match(target) and not inside(path, places):
            return advice
    return None


def is_impure(target):
    return _IMPURE.match(target) is not None
