#!/usr/bin/python3
"""A modest client beside greedy ones, for each server in a memory cgroup; prints a Markdown table.

Exit code 1: the last server has failed a call of the modest client, or taken a second for one.
"""

import argparse
import contextlib
import os
import sys
import tempfile
import time

from limited_server import MIB, LimitedServer  # puts the harness on the path

import api
import greedy

_ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))


def measure(args, binary, limit_mib, kinds):
    """Returns the cell of the table, and whether the modest client was served well."""
    with tempfile.TemporaryDirectory(dir=args.directory) as directory, LimitedServer(
            "greedy", binary, directory, limit_mib * MIB or None, 5 << 30) as server:
        server.launch_in()
        with api.Client(server.endpoint) as client:
            client.Put(api.PutRequest(key=b"up"), timeout=60, wait_for_ready=True)
            greedy.load(client)
        modest = greedy.Modest(server.endpoint, timeout_seconds=10)
        with contextlib.ExitStack() as clients:
            for kind in kinds:
                with contextlib.suppress(ConnectionError):  # the server was killed
                    client = clients.enter_context(greedy.Greedy(kind, server, args.bench))
                    client.saturated.wait(60)
            end = time.monotonic() + args.seconds
            while time.monotonic() < end and server.alive():
                modest.round()
        if server.kills():
            return "killed", False
        for failure in modest.failures[:3]:
            print(failure, file=sys.stderr)
        seconds, call = modest.slowest
        return (f"{len(modest.failures)} failed, {seconds:.2f} s ({call}), "
                f"{server.memory()[1]:.0f} MiB"), not modest.failures and seconds < 1


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("servers", nargs="+", metavar="NAME=PROGRAM")
    parser.add_argument("--limit-mib", type=int, nargs="+", default=[256, 1024, 0],
                        help="0: no limit")
    parser.add_argument("--kind", nargs="+", choices=[*greedy.KINDS, "all"],
                        default=[*greedy.KINDS, "all"])
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--directory", default="/var/tmp")
    parser.add_argument("--bench", default=f"{_ROOT}/build/release/cmd/etcdd-bench/etcdd-bench")
    args = parser.parse_args()
    servers = dict(each.split("=", 1) for each in args.servers)
    print("| limit | greedy client | " + " | ".join(servers) + " |")
    print("|---" * (2 + len(servers)) + "|")
    is_good = True
    for limit in args.limit_mib:
        for kind in args.kind:
            kinds = sorted(greedy.KINDS, reverse=True) if kind == "all" else [kind]
            results = [measure(args, binary, limit, kinds) for binary in servers.values()]
            cells = " | ".join(cell for cell, _ in results)
            print(f"| {f'{limit} MiB' if limit else 'none'} | {kind} | {cells} |", flush=True)
            is_good &= results[-1][1]
    return 0 if is_good else 1


if __name__ == "__main__":
    sys.exit(main())
