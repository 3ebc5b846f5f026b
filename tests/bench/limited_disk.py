#!/usr/bin/python3
"""Puts on disks with a limit, one for each member, with a round trip of 1 ms between members.

    limited_disk.py etcd=PATH etcdd=PATH [--rows steady-25,full-25] [--members 3] [--delay-ms 2]

Rows; each disk also has a limit of 3,000 writes a second:
  steady-25, steady-40, steady-125   a fixed rate of large puts, at so many MiB/s
  full-25          as many puts as the disk takes, 64 outstanding
  quiet, quiet-10x a store of 300 or 3,000 MiB. Few keys change, and it is compacted 20 times.
                   The round ends with the last compaction, which can take minutes
  cluster          steady-25 with three members
  snapshot         a follower returns, and needs a snapshot of 100 MiB
  backup           base backups and restore tests of 50 MiB, one after the other. The archive is
                   on another disk. A server without --backup-url runs without a backup
  day              a small cluster: ten small puts a second
  fill-50-2k, fill-80-2k, fill-95-2k, fill-50-32k, fill-80-32k, fill-95-32k
                   random values of 2 or 32 KB take so many percent of --quota-mib. One client
                   overwrites random keys in transactions of 128 KB, and compacts after each 3 %
                   of the quota. It first writes the data 1.5 times over, so that the garbage
                   levels off, and then twice for the figures. The latency is that of a
                   transaction. etcd gets the same load and a quota that does not limit it

In the other rows, half of each value compresses. Latency counts from when a put was due.

The servers run by turns on new disks, and the table has the medians of the rounds; each round goes
to stderr. Bytes, CPU and memory are those of the member that used the most. Bytes include the file
system's journal, but not what a server still holds in memory at the end. Needs root
(limited_cluster.py).
"""

import argparse
import concurrent.futures
import functools
import os
import random
import statistics
import subprocess
import sys
import threading
import time
from typing import Callable, Iterable, NamedTuple, Sequence

import grpc

import limited_cluster
import records
import tls_cluster
from tls_cluster import api, member


class Row(NamedTuple):
    mib_per_second: int
    puts_per_second: int  # 0: no limit
    value_bytes: int
    seconds: float
    members: int = 1
    stored_mib: int = 0
    quota_percent: int = 0


_ROWS = {"steady-25": Row(25, 200, 10000, 45),
         "steady-40": Row(40, 500, 8000, 25),
         "steady-125": Row(125, 500, 10000, 20),
         "full-25": Row(25, 0, 10000, 15),
         "quiet": Row(125, 50, 600, 60, stored_mib=300),
         "quiet-10x": Row(125, 50, 600, 60, stored_mib=3000),
         "cluster": Row(25, 200, 10000, 45, members=3),
         "snapshot": Row(25, 100, 2000, 10, members=3, stored_mib=100),
         "backup": Row(25, 100, 2000, 35, members=3, stored_mib=50),
         "day": Row(125, 10, 600, 20, members=3),
         **{f"fill-{percent}-{kb}k": Row(125, 0, kb * 1000, 0, quota_percent=percent)
            for kb in (2, 32) for percent in (50, 80, 95)}}
# With the digits after the point.
_COLUMNS = {"puts/s": 0, "p50 ms": 1, "p99 ms": 1, "longest ms": 0, "disk bytes a byte": 2,
            "disk GB a day": 1, "% of a core": 1, "resident MiB": 0, "snapshot s": 1,
            "restore tests": 0}
_OBJECT_BYTES = 2048
_COMPACTIONS = 20
_COMPACTIONS_SECONDS_MAX = 3600
_SETTLE_SECONDS_MAX = 120
# Of the fill rows. A record adds its key and revision to the value.
_RECORD_OVERHEAD_BYTES = 50
_TXN_BYTES = 128_000
_HISTORY_SHARE = 0.03
_WARM_UP_PASSES = 1.5
_MEASURED_PASSES = 2


def _put(key: bytes, size: int):
    return api.PutRequest(key=key, value=random.randbytes(size // 2).ljust(size, b"-"))


def _write(client: api.Client, prefix: bytes, numbers: Iterable[int], size: int) -> int:
    """Returns the bytes of the values."""
    puts = [api.RequestOp(request_put=_put(b"%s/%08d" % (prefix, n), size)) for n in numbers]
    client.txn(puts)
    return len(puts) * size


def _change_and_compact(client: api.Client, objects: int, seconds: float) -> tuple:
    """Each round stands for five minutes of Kubernetes. Returns the bytes of the values, and a
    call that ends when all compactions have finished."""
    began, choice, sent = time.monotonic(), random.Random(1), 0
    for done in range(_COMPACTIONS):
        time.sleep(max(0, began + done * seconds / _COMPACTIONS - time.monotonic()))
        revision = client.get(b"none").header.revision
        for _ in range(6):
            sent += _write(client, b"object", choice.sample(range(objects), 50), _OBJECT_BYTES)
        for _ in range(30):
            sent += _write(client, b"lease", range(50), 512)
        if done + 1 < _COMPACTIONS:
            client.compact(revision, physical=False)
    return sent, client.Compact.future(api.CompactionRequest(revision=revision, physical=True),
                                       timeout=_COMPACTIONS_SECONDS_MAX)


def _rejoin(follower: member.Member) -> float:
    began = time.monotonic()
    follower.launch()
    while '"applied snapshot"' not in follower.log_text():
        if time.monotonic() > began + member.PATIENCE_SECONDS:
            raise TimeoutError("the follower has applied no snapshot")
        time.sleep(0.1)
    return time.monotonic() - began


def _send_puts(client: api.Client, row: Row, may_end: Callable[[], bool]) -> list:
    """Returns the sorted latencies in ms."""
    outstanding = 5000 if row.puts_per_second else 64
    slots, latencies, errors = threading.Semaphore(outstanding), [], []

    def finish(due: float, call: grpc.Future) -> None:
        latencies.append((time.monotonic() - due) * 1000)
        if call.exception():
            errors.append(call.details())
        slots.release()

    began, sent = time.monotonic(), 0
    while not errors and (time.monotonic() < began + row.seconds or not may_end()):
        request = _put(b"pod/%d" % (sent % 5000), row.value_bytes)
        slots.acquire()
        due = began + sent / row.puts_per_second if row.puts_per_second else time.monotonic()
        time.sleep(max(0, due - time.monotonic()))
        call = client.Put.future(request, timeout=client.timeout_seconds)
        call.add_done_callback(functools.partial(finish, due))
        sent += 1
    for _ in range(outstanding):
        slots.acquire()
    if errors:
        raise ChildProcessError(f"a put has failed: {errors[0]}")
    return sorted(latencies)


def _settle(disks: Iterable[limited_cluster.Disk]) -> None:
    """Waits until the members have finished their background writes."""
    over, before = member.deadline(_SETTLE_SECONDS_MAX), -sys.maxsize
    while (now := sum(disk.written_bytes() for disk in disks)) - before > 1 << 19 and not over():
        before = now
        time.sleep(1)


def _counters(of: member.Member, disk: limited_cluster.Disk) -> tuple:
    cpu_s = tls_cluster.usage(of.process.pid).cpu_s if of.alive() else 0
    return disk.written_bytes(), cpu_s, of.log_text().count('"proved that')


def _used_since(before: list, disks: dict) -> Iterable:
    """The largest growth of each counter."""
    return map(max, zip(*([new - old for new, old in zip(_counters(*each), earlier)]
                          for each, earlier in zip(disks.items(), before))))


def _latency_and_memory(latencies: list, disks: dict) -> dict:
    return {"p50 ms": statistics.median(latencies),
            "p99 ms": latencies[len(latencies) * 99 // 100], "longest ms": latencies[-1],
            "resident MiB": max(tls_cluster.usage(m.process.pid).resident_bytes
                                for m in disks) / 2**20}


def _write_and_compact(client: api.Client, numbers: Sequence[int], size: int) -> list:
    """Writes random values. Returns the latencies of the transactions in ms."""
    latencies, step = [], _TXN_BYTES // size
    for first in range(0, len(numbers), step):
        txn = api.TxnRequest()
        for number in numbers[first:first + step]:
            put = txn.success.add().request_put
            put.key, put.value = b"object/%08d" % number, random.randbytes(size)
        began = time.monotonic()
        revision = client.Txn(txn, timeout=client.timeout_seconds).header.revision
        latencies.append((time.monotonic() - began) * 1000)
    client.compact(revision)
    return latencies


def _measure_fill(row: Row, quota_bytes: int, disks: dict) -> dict:
    capacity = quota_bytes // (row.value_bytes + _RECORD_OVERHEAD_BYTES)
    keys, changed = range(capacity * row.quota_percent // 100), int(capacity * _HISTORY_SHARE)
    choice, latencies = random.Random(1), []
    leader = limited_cluster.leader(list(disks))
    with api.Client(leader.endpoint, member.PATIENCE_SECONDS) as client:
        _write_and_compact(client, keys, row.value_bytes)
        for disk in disks.values():
            disk.limit(row.mib_per_second)
        for _ in range(round(_WARM_UP_PASSES * len(keys) / changed)):
            _write_and_compact(client, choice.sample(keys, changed), row.value_bytes)
        _settle(disks.values())
        before, began = [_counters(*each) for each in disks.items()], time.monotonic()
        compactions = round(_MEASURED_PASSES * len(keys) / changed)
        for _ in range(compactions):
            latencies += _write_and_compact(client, choice.sample(keys, changed), row.value_bytes)
    seconds, puts = time.monotonic() - began, compactions * changed
    _settle(disks.values())  # a server whose cleanup lags has not yet written its bytes
    written, cpu_s, _ = _used_since(before, disks)
    return {"puts/s": puts / seconds, **_latency_and_memory(sorted(latencies), disks),
            "disk bytes a byte": written / (puts * row.value_bytes),
            "% of a core": cpu_s / (time.monotonic() - began) * 100}


def _measure(name: str, row: Row, disks: dict) -> dict:
    leader = limited_cluster.leader(list(disks))
    objects = (row.stored_mib << 20) // _OBJECT_BYTES
    with api.Client(leader.endpoint, member.PATIENCE_SECONDS) as client, \
            concurrent.futures.ThreadPoolExecutor() as pool:
        if name == "snapshot":
            follower = next(m for m in disks if m is not leader)
            follower.kill()
        for first in range(0, objects, 128):
            _write(client, b"object", range(first, first + 128), _OBJECT_BYTES)
        if name == "snapshot":  # the leader must drop the entries that the follower lacks
            subprocess.check_output([tls_cluster.BENCH, "load", "--keys", "21000", "--outstanding",
                                     "500", "--endpoint", leader.endpoint])
        client.put(b"connected", b"")
        if name != "backup":
            _settle(disks.values())
        before = [_counters(*each) for each in disks.items()]
        for disk in disks.values():
            disk.limit(row.mib_per_second)
        began = time.monotonic()
        rejoin = pool.submit(_rejoin, follower) if name == "snapshot" else None
        changes = (pool.submit(_change_and_compact, client, objects, row.seconds)
                   if name.startswith("quiet") else None)
        latencies = _send_puts(client, row, lambda: all(f.done() for f in (rejoin, changes) if f))
        seconds = time.monotonic() - began
        sent = len(latencies) * row.value_bytes
        if changes:  # a server whose compactions fall behind has not yet written their bytes
            changed_bytes, compactions = changes.result()
            sent += changed_bytes
            print("waiting for the last compaction", file=sys.stderr)
            compactions.result()
            _settle(disks.values())
    whole_seconds = time.monotonic() - began
    written, cpu_s, tests = _used_since(before, disks)
    return {"puts/s": len(latencies) / seconds, **_latency_and_memory(latencies, disks),
            "disk bytes a byte": written / sent,
            **({"disk GB a day": written / seconds * 86400 / 1e9} if name == "day" else {}),
            "% of a core": cpu_s / whole_seconds * 100,
            **({"snapshot s": rejoin.result()} if rejoin else {}),
            **({"restore tests": tests} if name == "backup" else {})}


def _line(name: str, server: tls_cluster.Server, figures: dict) -> str:
    cells = [f"{figures[column]:,.{digits}f}" if column in figures else ""
             for column, digits in _COLUMNS.items()]
    return f"| {name} | {server.name} | {' | '.join(cells)} |"


def _has_flag(server: tls_cluster.Server, flag: bytes) -> bool:
    return flag in subprocess.check_output([server.program, "--help"], stderr=subprocess.STDOUT)


def _run(name: str, server: tls_cluster.Server, options: argparse.Namespace) -> dict:
    row = _ROWS[name]._replace(seconds=options.seconds or _ROWS[name].seconds)
    if name == "backup" and _has_flag(server, b"--backup-url"):
        server = server._replace(flags=["--backup-url=file://{shared}/backup",
                                        "--backup-base-interval=5s", *server.flags])
    quota_bytes = options.quota_mib << 20
    # Only etcdd has this flag. etcd needs more space for the same data.
    if row.quota_percent and _has_flag(server, b"--auto-disarm-nospace"):
        server = server._replace(flags=[f"--quota-backend-bytes={quota_bytes}", *server.flags])
    with limited_cluster.started(server, max(options.members, row.members), options.dir,
                                 options.delay_ms, options.jitter_ms) as disks:
        figures = (_measure_fill(row, quota_bytes, disks) if row.quota_percent
                   else _measure(name, row, disks))
    print("round:", _line(name, server, figures), file=sys.stderr)
    return figures


def main() -> None:
    parser = tls_cluster.new_parser(__doc__)
    records.add_option(parser)
    parser.add_argument("--rows", type=tls_cluster.some_of(_ROWS), default=list(_ROWS),
                        help="with commas [all]")
    parser.add_argument("--members", type=int, choices=(1, 3, 5), default=1,
                        help="at least so many in each row [%(default)s]")
    parser.add_argument("--seconds", type=tls_cluster.seconds, help="of a round [10 to 60, by row]")
    parser.add_argument("--rounds", type=int, default=3, help="[%(default)s]")
    parser.add_argument("--delay-ms", type=float, default=0,
                        help="each disk answers a write so much later; needs FUSE [%(default)s]")
    tls_cluster.add_jitter_option(parser)
    parser.add_argument("--quota-mib", type=int, default=128, help="of the fill rows [%(default)s]")
    options = parser.parse_args()
    if not 0 <= options.delay_ms <= 1000:
        parser.error("--delay-ms must be from 0 to 1000")
    if not 16 <= options.quota_mib <= 4096:
        parser.error("--quota-mib must be from 16 to 4096")
    if options.rounds < 1:
        parser.error("--rounds must be 1 or more")
    if os.geteuid() != 0:
        parser.error("run it as root: it creates loop devices and cgroups")
    print(f"| row | server | {' | '.join(_COLUMNS)} |")
    print("|---" * (2 + len(_COLUMNS)) + "|", flush=True)
    for name in options.rows:
        rounds = [[_run(name, server, options) for server in options.servers]
                  for _ in range(options.rounds)]
        for server, runs in zip(options.servers, zip(*rounds)):
            delay = f"-delay-{options.delay_ms:g}ms" if options.delay_ms else ""
            records.add(options.records, name + delay, server.name, runs)
            medians = {key: statistics.median(run[key] for run in runs) for key in runs[0]}
            print(_line(name, server, medians), flush=True)


if __name__ == "__main__":
    tls_cluster.exit_with(main)
