#!/usr/bin/python3
"""The leader's disk stalls while clients renew leases through all three members, each lease three
times in its TTL, and one client writes. Tells how many leases are lost. strace holds the syncs.

  stalled_disk_leases.py etcd=PATH etcdd=PATH [--leases 1000] [--ttl 5] [--stall 30]
"""

import argparse
import os
import subprocess
import threading
import time
from typing import Iterator

import grpc

import lease_bench
from lease_bench import api

_STREAMS_PER_MEMBER = 4


class Holder(threading.Thread):
    """Renews leases on one stream, which it opens again when it breaks."""

    def __init__(self, client: api.Client, leases: list, ttl: int) -> None:
        super().__init__(daemon=True)
        self.client, self.leases, self.ttl = client, leases, ttl
        self.over = False
        self.longest_gap = 0.0  # between two answers

    def _requests(self) -> Iterator:
        while not self.over:
            for lease in self.leases:
                yield api.LeaseKeepAliveRequest(ID=lease)
                time.sleep(self.ttl / 3 / len(self.leases))

    def run(self) -> None:
        last = time.monotonic()
        while not self.over:
            try:
                for _ in self.client.LeaseKeepAlive(self._requests()):
                    previous, last = last, time.monotonic()
                    self.longest_gap = max(self.longest_gap, last - previous)
            except grpc.RpcError:
                time.sleep(0.1)


def _stall(pid: int, seconds: float) -> None:
    delay = f"inject=fsync,fdatasync:delay_enter={int(2 * seconds * 1e6)}"
    with subprocess.Popen(["strace", "-f", "-o", os.devnull, "-p", str(pid), "-e",
                           "trace=fsync,fdatasync", "-e", delay], stderr=subprocess.PIPE) as tracer:
        try:
            assert b"attached" in tracer.stderr.readline(), "strace cannot attach"
            time.sleep(seconds)
        finally:
            tracer.kill()


def _measure(three: lease_bench.Three, options: argparse.Namespace) -> list:
    streams = 3 * _STREAMS_PER_MEMBER
    holders = []
    for number in range(streams):
        client = three.clients[number % 3]
        leases = list(range(number + 1, options.leases + 1, streams))
        for lease in leases:
            client.grant(options.ttl, lease)
        holders.append(Holder(client, leases, options.ttl))
        holders[-1].start()
    with lease_bench.writes(three.clients[1], pause=0.05):
        _stall(three.members[0].process.pid, options.stall)
        time.sleep(options.ttl + 2)  # a lease that was due would be gone
    three.clients[1].get(b"other")  # its list is up to date afterwards
    left = three.clients[1].leases()
    for holder in holders:
        holder.over = True
    for holder in holders:
        holder.join()
    cells = []
    at_leader = holders[::3]
    for group in (at_leader, [holder for holder in holders if holder not in at_leader]):
        held = {lease for holder in group for lease in holder.leases}
        cells += [f"{len(held - left)} of {len(held)}",
                  f"{max(holder.longest_gap for holder in group):.1f}"]
    return cells


def main() -> None:
    parser = lease_bench.new_parser(__doc__)
    parser.add_argument("--leases", type=int, default=1000)
    parser.add_argument("--ttl", type=int, default=5)
    parser.add_argument("--stall", type=float, default=30)
    lease_bench.print_table(
        parser.parse_args(), ["lost, renewed at the stalled member", "longest silence s",
                              "lost, renewed at the others", "longest silence s"], _measure)


if __name__ == "__main__":
    main()
