#!/usr/bin/python3
"""Counts the requests that three members send to S3, for some upload intervals and when idle.

    backup_requests.py [--seconds 600] [--intervals 500ms 5s 1m] PROGRAM

All clusters run side by side, each with an S3 mock on loopback. A client puts one small value ten
times a second. Prints a Markdown table, scaled to 30 days. Bases and restore tests are left out.
"""

import argparse
import collections
import contextlib
import os
import pathlib
import sys
import time

_ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(_ROOT / "tests" / "e2e/harness"))

import api  # noqa: E402
import member  # noqa: E402
import s3_mock  # noqa: E402

_MONTH_SECONDS = 30 * 24 * 3600
_KINDS = ("put", "list", "get", "delete")


def _start(stack: contextlib.ExitStack, size: int,
           interval: str) -> tuple[s3_mock.S3Mock, api.Client]:
    store = s3_mock.S3Mock()
    stack.callback(store.stop)
    os.environ.update(store.environment())
    cluster = member.Cluster(size, "--backup-url", store.url(),
                             "--backup-upload-interval", interval)
    stack.callback(cluster.stop)
    return store, stack.enter_context(api.Client(cluster.start().members[0].endpoint))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--seconds", type=int, default=600)
    parser.add_argument("--intervals", nargs="+", default=["500ms", "5s", "1m"])
    parser.add_argument("--members", type=int, default=3)
    parser.add_argument("--settle-seconds", type=float, default=15, help="before the count begins")
    parser.add_argument("program")
    args = parser.parse_args()
    os.environ.update(ETCDD_BINARY=args.program, AWS_EC2_METADATA_DISABLED="true")
    with contextlib.ExitStack() as stack:
        runs = {interval: _start(stack, args.members, interval) for interval in args.intervals}
        runs["idle"] = _start(stack, args.members, "500ms")
        time.sleep(args.settle_seconds)
        before = {name: collections.Counter(store.counts) for name, (store, _) in runs.items()}
        over = member.deadline(args.seconds)
        while not over():
            for interval in args.intervals:
                runs[interval][1].put(b"key", b"value")
            time.sleep(0.1)
        print("| interval | PUT | LIST | GET | DELETE |\n|---|---|---|---|---|")
        for name, (store, _) in runs.items():
            counts = store.counts - before[name]
            monthly = (counts[kind] * _MONTH_SECONDS // args.seconds for kind in _KINDS)
            print(f"| {name} |", " | ".join(f"{count:,}" for count in monthly), "|")


if __name__ == "__main__":
    main()
