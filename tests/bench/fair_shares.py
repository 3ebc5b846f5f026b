#!/usr/bin/python3
"""The puts of quiet clients, while a careless client keeps three members as busy as it can.

A quiet client sends one small put at a time, at most 50 a second. The careless one has 64 calls
under way on one connection. Both use the leader, unless the row's name says otherwise. Each run has
a new cluster, and the servers take turns. The rows with "disk" need root (limited_cluster.py).

Prints a Markdown table with the medians of the rounds; failed calls are summed.
"""

import argparse
import concurrent.futures
import contextlib
import multiprocessing
import os
import socket
import ssl
import statistics
import sys
import time
from typing import Callable, NamedTuple

import grpc

import limited_cluster
import records
import repeated_calls
import tls_cluster
from tls_cluster import api, member

import logins  # tls_cluster has put the harness on the path

_WARMUP_SECONDS = 1
_QUIET_PERIOD_SECONDS = 0.02
_HANDSHAKES_AT_ONCE = 64
_CARELESS = "careless"  # its user, and the prefix of its keys
_ALL_KEYS = {"key": b"careless/", "range_end": b"careless0"}


def _puts(numbers: range, value_bytes: int) -> list[dict]:
    return [{"request_put": {"key": b"careless/%07d" % n, "value": os.urandom(value_bytes)}}
            for n in numbers]


def _call(method: str, **fields: object) -> tuple[str, bytes]:
    request = api.message(method.partition("/")[2] + "Request")(**fields)
    return "/etcdserverpb." + method, request.SerializeToString()


_PUT = _call("KV/Put", key=b"careless", value=os.urandom(100_000))
_SMALL_PUT = _call("KV/Put", key=b"careless", value=os.urandom(256))
_TXN = _call("KV/Txn", success=_puts(range(128), 8000))


class Row(NamedTuple):
    call: tuple[str, bytes] | None = _PUT  # of the careless client
    careless_at: tuple[int, ...] = (0,)  # the member of each connection; 0 is the leader
    at_once: int = 64  # on each connection
    quiet_at: tuple[int, ...] = (0,)  # the member of each quiet client
    keys: int = 0
    has_users: bool = False
    has_handshakes: bool = False
    round_trip_ms: int = 0
    disk_mib_per_second: int = 0
    disk_delay_ms: int = 0
    disk_jitter_ms: int = 0


_ROWS = {
    "nothing": Row(None),
    "small-puts": Row(_SMALL_PUT),
    "lease-grants": Row(_call("Lease/LeaseGrant", TTL=3600)),
    "lists": Row(_call("KV/Range", **_ALL_KEYS), keys=30_000),
    "range-compares": Row(_call("KV/Txn", success=_puts(range(1), 1), compare=[
        {"result": "GREATER", "target": "MOD", "mod_revision": 0, **_ALL_KEYS}]), keys=30_000),
    "puts-100k": Row(),
    "txns-1m": Row(_TXN),
    "alone-small-puts": Row(_SMALL_PUT, quiet_at=()),
    "alone-puts-100k": Row(quiet_at=()),
    "alone-txns-1m": Row(_TXN, quiet_at=()),
    "alone-20ms": Row(quiet_at=(), round_trip_ms=20),
    "20ms": Row(round_trip_ms=20),
    "careless-at-follower": Row(careless_at=(1,)),
    "quiet-at-follower": Row(quiet_at=(1,)),
    "careless-at-all": Row(careless_at=(0, 1, 2), at_once=21),
    "ten-users": Row(careless_at=(0,) * 50, at_once=4, quiet_at=(0,) * 9, has_users=True),
    "handshakes": Row(None, has_handshakes=True),
    "limited-disk": Row(disk_mib_per_second=50),
    "alone-limited-disk": Row(quiet_at=(), disk_mib_per_second=50),
    "slow-disk": Row(disk_mib_per_second=1000, disk_delay_ms=2),
    "jittering-disk": Row(disk_mib_per_second=1000, disk_jitter_ms=20),
    "bad-disk": Row(disk_mib_per_second=1000, disk_jitter_ms=300),
}


class Figures(NamedTuple):
    p50_ms: float | None
    p99_ms: float | None
    quiet_rate: float | None  # of the slowest quiet client
    careless_rate: float
    failed: int


def _flood(row: Row, endpoints: list[str], login: list, begin: float,
           end: float) -> tuple[int, int]:
    connections = [repeated_calls.Connection(endpoints[at], *row.call, row.at_once, login)
                   for at in row.careless_at if row.call]
    repeated_calls.run_until(connections, begin)
    return repeated_calls.run_until(connections, end)


def _shake_hands(endpoint: str, begin: float, end: float) -> tuple[int, int]:
    """Leaves after the server's first answer, which has cost the server its signature."""
    hello = ssl.MemoryBIO()
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), hello,
                                                              server_hostname="localhost")
    with contextlib.suppress(ssl.SSLWantReadError):
        client.do_handshake()
    first_message, (host, port) = hello.read(), endpoint.rsplit(":", 1)
    waiting, answers = [], []
    while (now := time.monotonic()) < end:
        while len(waiting) < _HANDSHAKES_AT_ONCE:
            waiting.append(socket.create_connection((host, int(port)), timeout=30))
            waiting[-1].sendall(first_message)
        with waiting.pop(0) as oldest:
            is_handshake_record = oldest.recv(1) == b"\x16"
        if now >= begin:
            answers.append(is_handshake_record)
    return answers.count(True), answers.count(False)


def _put_quietly(client: api.Client, key: str, begin: float, end: float) -> list[tuple]:
    """The milliseconds of each put that ends after `begin`, and whether it has succeeded."""
    puts = []
    while (sent := time.monotonic()) < end:
        succeeded = False
        with contextlib.suppress(grpc.RpcError):
            client.put(key.encode(), b"v")
            succeeded = True
        if (now := time.monotonic()) >= begin:
            puts.append((1000 * (now - sent), succeeded))
        time.sleep(max(0, sent + _QUIET_PERIOD_SECONDS - now))
    return puts


def _start(stack: contextlib.ExitStack, server: tls_cluster.Server, row: Row,
           folder: str) -> tuple[list[str], Callable[..., api.Client]]:
    """Returns the endpoints with the leader's first, and what connects to one."""
    if row.has_handshakes:
        secure = stack.enter_context(tls_cluster.TlsCluster(server, folder))
        return [secure.leader().endpoint], secure.client
    if row.disk_mib_per_second:
        disks = stack.enter_context(
            limited_cluster.started(server, 3, folder, row.disk_delay_ms, row.disk_jitter_ms))
        for disk in disks.values():
            disk.limit(row.disk_mib_per_second)
        members = list(disks)
    else:
        places = [{"program": server.program, "scratch_in": os.path.abspath(folder)}] * 3
        cluster = stack.enter_context(member.Cluster(
            3, "--quota-backend-bytes", str(64 << 30), places=places))
        for m in cluster.members:
            m.args += [tls_cluster.fill(flag, shared=cluster.members[0].scratch, own=m.scratch)
                       for flag in server.flags]
        if row.round_trip_ms:
            limited_cluster.delay_peers(stack, cluster.members, row.round_trip_ms / 2000)
        members = cluster.start().members
    leader = limited_cluster.leader(members)
    return [m.endpoint for m in sorted(members, key=lambda m: m is not leader)], api.Client


def _measure(server: tls_cluster.Server, row: Row, options: argparse.Namespace,
             careless: concurrent.futures.Executor) -> Figures:
    with contextlib.ExitStack() as stack:
        endpoints, connect = _start(stack, server, row, options.dir)
        admin = stack.enter_context(connect(endpoints[0]))
        for first in range(0, row.keys, 100):
            admin.txn(_puts(range(first, first + 100), 500))
        quiet = {f"quiet{n}": stack.enter_context(connect(endpoints[at]))
                 for n, at in enumerate(row.quiet_at)}
        if row.has_users:
            logins.turn_on(admin, _CARELESS, *quiet)
        login = logins.log_in(admin, _CARELESS) if row.has_users else []
        for name, client in quiet.items():
            if row.has_users:
                client.metadata = logins.log_in(admin, name)
                client.reconnect()
            client.put(name.encode(), b"v")
        begin = time.monotonic() + _WARMUP_SECONDS
        end = begin + options.seconds
        load = (careless.submit(_shake_hands, endpoints[0], begin, end) if row.has_handshakes else
                careless.submit(_flood, row, endpoints, login, begin, end))
        with concurrent.futures.ThreadPoolExecutor(len(quiet) + 1) as threads:
            puts = list(threads.map(lambda key: _put_quietly(quiet[key], key, begin, end), quiet))
        answered, failed = load.result()
    if not puts:
        return Figures(None, None, None, answered / options.seconds, failed)
    waits = sorted(ms for of_client in puts for ms, _ in of_client)
    successes = [sum(succeeded for _, succeeded in of_client) for of_client in puts]
    return Figures(statistics.median(waits), waits[len(waits) * 99 // 100],
                   min(successes) / options.seconds, answered / options.seconds,
                   failed + len(waits) - sum(successes))


def _line(row: str, server: str, runs: list[Figures]) -> str:
    *columns, failed = zip(*runs)
    cells = ["" if None in column else f"{statistics.median(column):,.1f}" for column in columns]
    return "| " + " | ".join([row, server, *cells, str(sum(failed))]) + " |"


def _main() -> None:
    parser = tls_cluster.new_parser(__doc__)
    records.add_option(parser)
    parser.add_argument("--rows", type=tls_cluster.some_of(_ROWS), default=list(_ROWS),
                        help="with commas between them: " + ", ".join(_ROWS))
    parser.add_argument("--rounds", type=int, default=3, help="[%(default)s]")
    parser.add_argument("--seconds", type=tls_cluster.seconds, default=8,
                        help="of each run, after a second of warm-up [%(default)s]")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if os.geteuid() != 0 and any(_ROWS[name].disk_mib_per_second for name in options.rows):
        parser.error('the rows with "disk" need root; choose others with --rows')
    print("| row | server | quiet p50, ms | quiet p99, ms | slowest quiet client, puts/s "
          "| careless calls/s | failed |\n|---|---|---|---|---|---|---|", flush=True)
    # In this process, the careless client would hold the quiet ones' interpreter lock.
    spawn = multiprocessing.get_context("spawn")
    with concurrent.futures.ProcessPoolExecutor(1, spawn) as careless:
        careless.submit(os.getpid).result()  # its start is not measured
        for name in options.rows:
            runs = [(server, []) for server in options.servers]
            for server, figures in runs * options.rounds:
                figures.append(_measure(server, _ROWS[name], options, careless))
                if options.rounds > 1:
                    print("one run:", _line(name, server.name, figures[-1:]), file=sys.stderr)
            for server, figures in runs:
                records.add(options.records, name, server.name, map(Figures._asdict, figures))
                print(_line(name, server.name, figures), flush=True)


if __name__ == "__main__":
    tls_cluster.exit_with(_main)
