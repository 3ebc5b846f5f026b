#!/usr/bin/python3
"""What the write window costs a cluster of three, on steady and jittering disks at three distances.

Each run has a new cluster on disks of 50 MiB/s. A client first sends puts of 500 KB as fast as it
can, with more bytes under way than the window holds. Then it sends them at 80 % of the rate that
the same round has reached without the window. Needs root (limited_cluster.py).

Prints a Markdown table. Its cells are the medians of the rounds, without / with the window; failed
puts are summed.
"""

import argparse
import concurrent.futures
import itertools
import os
import statistics
import time
from typing import NamedTuple

import grpc

import limited_cluster
import tls_cluster
from tls_cluster import api

_VALUE = os.urandom(500_000)
_AT_ONCE = 128
_DISK_MIB_PER_SECOND = 50


class Figures(NamedTuple):
    flood_rate: float
    steady_p99_ms: float
    flood_failures: int
    steady_failures: int


def _send(client: api.Client, delays: list[float]) -> list[float]:
    """Sends a put after each delay. Returns the seconds from then on, for those that succeed."""
    begin = time.monotonic()

    def put(number: int, delay: float) -> float | None:
        time.sleep(max(0, begin + delay - time.monotonic()))
        try:
            client.put(b"key%d" % number, _VALUE)
        except grpc.RpcError:
            return None
        return time.monotonic() - begin - delay

    with concurrent.futures.ThreadPoolExecutor(_AT_ONCE) as threads:
        waits = sorted(w for w in threads.map(put, itertools.count(), delays) if w is not None)
    if not waits:
        raise ConnectionError("all puts have failed")
    return waits


def _measure(server: tls_cluster.Server, options: argparse.Namespace, jitter_ms: int,
             round_trip_ms: int, capacity: float | None = None) -> Figures:
    with limited_cluster.started(server, 3, options.dir, 0, jitter_ms,
                                 round_trip_ms / 2000) as disks:
        for disk in disks.values():
            disk.limit(_DISK_MIB_PER_SECOND)
        with api.Client(limited_cluster.leader(list(disks)).endpoint) as client:
            flood = _send(client, [0] * options.flood_puts)
            flood_rate = len(flood) / flood[-1]
            rate = 0.8 * (capacity or flood_rate)
            delays = [n / rate for n in range(max(1, round(rate * options.seconds)))]
            steady = _send(client, delays)
    return Figures(flood_rate, 1000 * steady[len(steady) * 99 // 100],
                   options.flood_puts - len(flood), len(delays) - len(steady))


def _summary(runs: list[Figures]) -> tuple[float, ...]:
    rates, waits, *failures = zip(*runs)
    return statistics.median(rates), statistics.median(waits), *map(sum, failures)


def _main() -> None:
    parser = tls_cluster.new_parser(__doc__)
    parser.add_argument("--rounds", type=int, default=3, help="[%(default)s]")
    parser.add_argument("--flush-ms", type=int, nargs="+", default=[0, 20, 300],
                        help="the longest flush of each disk %(default)s")
    parser.add_argument("--round-trip-ms", type=int, nargs="+", default=[0, 20, 60],
                        help="%(default)s")
    parser.add_argument("--flood-puts", type=int, default=320, help="[%(default)s]")
    parser.add_argument("--seconds", type=tls_cluster.seconds, default=5,
                        help="of the puts at 80 %% [%(default)s]")
    options = parser.parse_args()
    if len(options.servers) != 1 or options.rounds < 1 or os.geteuid() != 0:
        parser.error("this needs one server, at least one round, and root")
    server = options.servers[0]
    without = server._replace(flags=[*server.flags, "--feature-gates=WriteWindow=false"])
    print("| longest flush, ms | round trip, ms | flood, puts/s | p99 at 80 %, ms "
          "| failed in the flood | failed at 80 % |\n|---|---|---|---|---|---|", flush=True)
    for setting in itertools.product(options.flush_ms, options.round_trip_ms):
        off, on = [], []
        for _ in range(options.rounds):
            off.append(_measure(without, options, *setting))
            on.append(_measure(server, options, *setting, off[-1].flood_rate))
        cells = [f"{a:,.0f} / {b:,.0f}" for a, b in zip(_summary(off), _summary(on))]
        print("| " + " | ".join([*map(str, setting), *cells]) + " |", flush=True)


if __name__ == "__main__":
    tls_cluster.exit_with(_main)
