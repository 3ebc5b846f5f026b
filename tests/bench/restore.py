#!/usr/bin/env python3
"""Restores and undos from an archive in a directory: their time and their memory.

  restore.py replay [--entries 1000000]      entries a second, at this length and at ten times it
  restore.py memory [--gb 5] [--limit-mib 512]   a restore in a memory cgroup; 0: without one
  restore.py undo [--keys 100000]            deleted and compacted keys come back, beside puts

Prints a Markdown table. --build names the build directory; the data lies in $BENCH_DIR.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import time
from typing import Any, Callable, Sequence

_HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(os.path.dirname(_HERE), "e2e/harness"))

import api  # noqa: E402
import member  # noqa: E402
import memory_group  # noqa: E402

_SHIPPING_SECONDS_MAX = 1800


class Bench:
    """One member with an archive, from its first base on."""

    def __init__(self, build: str) -> None:
        self.build = build
        self.member = member.Member("--quota-backend-bytes", str(1 << 40),
                                    program=self.program("etcdd"),
                                    scratch_in=os.environ.get("BENCH_DIR", "/var/tmp"))
        self.url = f"file://{self.member.scratch}/archive"
        self.member.args += ["--backup-url", self.url]

    def __enter__(self) -> "Bench":
        self.member.start().wait_for_log("saved a base of the backup")
        self.client = api.Client(self.member.endpoint, timeout_seconds=600)
        return self

    def __exit__(self, *_: object) -> None:
        self.client.close()
        self.member.stop()

    def program(self, name: str) -> str:
        return os.path.join(self.build, "cmd", name, name)

    def tool(self, *words: str, prefix: Sequence[str] = (),
             meanwhile: Callable[[], None] = lambda: time.sleep(0.005)) -> tuple[Any, float, float]:
        """What etcddutl printed, its seconds, and its largest resident size in MiB."""
        with open(os.path.join(self.member.scratch, "printed"), "w+b") as printed:
            began = time.monotonic()
            process = subprocess.Popen([*prefix, self.program("etcddutl"), *words, "-w", "json"],
                                       stdout=printed)
            while (ended := os.wait4(process.pid, os.WNOHANG))[0] == 0:
                meanwhile()
            seconds = time.monotonic() - began
            process.returncode = os.waitstatus_to_exitcode(ended[1])
            assert process.returncode == 0, f"{words} ended with {process.returncode}"
            printed.seek(0)
            return json.load(printed), seconds, ended[2].ru_maxrss / 1024

    def load(self, keys: int, value_bytes: int, times: int = 1) -> int:
        """Returns the revision, once the archive has it."""
        subprocess.run([self.program("etcdd-bench"), "load", "--endpoint", self.member.endpoint,
                        "--keys", str(keys), "--value-size", str(value_bytes), "--times",
                        str(times), "--random"], check=True, stdout=subprocess.DEVNULL)
        revision = self.client.status().header.revision
        over = member.deadline(_SHIPPING_SECONDS_MAX)
        while self.timeline()["restorable"][-1]["to"]["revision"] < revision:
            assert not over(), "the archive does not get the writes"
            time.sleep(0.2)
        return revision

    def timeline(self) -> Any:
        return self.tool("backup", "list", self.url)[0]["timelines"][-1]

    def restore(self, from_first_base: bool,
                prefix: Sequence[str] = ()) -> tuple[Any, float, float]:
        """Requires: the member has stopped."""
        if from_first_base:
            for base in self.timeline()["bases"][1:]:
                os.remove(os.path.join(self.member.scratch, "archive", base["name"]))
        target = os.path.join(self.member.scratch, "restored")
        shutil.rmtree(target, ignore_errors=True)
        return self.tool("backup", "restore", self.url, "--data-dir", target, prefix=prefix)


def replay(args: argparse.Namespace) -> None:
    print("| entries | seconds | entries a second | MiB |\n|---|---|---|---|")
    keys = max(args.entries // 10, 1)
    for rounds in (10, 100):
        with Bench(args.build) as bench:
            for _ in range(rounds // 5):
                bench.client.compact(bench.load(keys, 256, times=5))
            bench.member.terminate()
            result, seconds, mib = bench.restore(from_first_base=True)
        print(f"| {result['entries']} | {seconds:.1f} | {result['entries'] / seconds:.0f} | "
              f"{mib:.0f} |", flush=True)


def memory(args: argparse.Namespace) -> None:
    print(f"| {args.gb} GB in values of 10 KB | entries replayed | seconds | MiB |")
    print("|---|---|---|---|")
    with Bench(args.build) as bench:
        bench.load(int(args.gb * 100_000), 10_000)
        bench.member.terminate()
        shutil.rmtree(bench.member.data_dir)
        for name, from_first_base in (("newest base", False), ("first base", True)):
            group = args.limit_mib and memory_group.MemoryGroup("restore", args.limit_mib << 20)
            try:
                result, seconds, mib = bench.restore(from_first_base,
                                                     group.prefix() if group else ())
            finally:
                if group:
                    group.remove()
            print(f"| {name} | {result['entries']} | {seconds:.1f} | {mib:.0f} |", flush=True)


def undo(args: argparse.Namespace) -> None:
    print("| keys | seconds | MiB | puts meanwhile | longest put ms |\n|---|---|---|---|---|")
    with Bench(args.build) as bench:
        revision = bench.load(args.keys, 256)
        bench.client.compact(bench.client.delete(b"\0", range_end=b"\0").header.revision)
        waits = []

        def put() -> None:
            began = time.monotonic()
            bench.client.put(b"other", b"v")
            waits.append(time.monotonic() - began)
            time.sleep(0.005)
        result, seconds, mib = bench.tool(
            "undo", "--endpoints", bench.member.endpoint, "--prefix", "", "--revision",
            str(revision), "--from", bench.url, "--keep-new", "--yes", meanwhile=put)
        assert result["written"] == args.keys and result["source"] == "archive", result["counts"]
    print(f"| {args.keys} | {seconds:.1f} | {mib:.0f} | {len(waits)} | {max(waits) * 1000:.0f} |")


def main() -> None:
    measurements = {"replay": replay, "memory": memory, "undo": undo}
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("measurement", choices=measurements)
    parser.add_argument("--entries", type=int, default=1_000_000)
    parser.add_argument("--gb", type=float, default=5)
    parser.add_argument("--limit-mib", type=int, default=512)
    parser.add_argument("--keys", type=int, default=100_000)
    parser.add_argument("--build", default=os.path.join(_HERE, "../../build/release"))
    args = parser.parse_args()
    measurements[args.measurement](args)


if __name__ == "__main__":
    main()
