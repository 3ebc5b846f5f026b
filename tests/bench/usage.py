#!/usr/bin/python3 -B
"""What usage and quotas cost: `du` on many keys, the memory of a key, and the latency of one tenant
while another writes against its quota.

    tests/bench/usage.py --etcdd build/release/cmd/etcdd/etcdd --keys 10000000 [--before OLD_ETCDD]
        --bench build/release/cmd/etcdd-bench/etcdd-bench
"""

import argparse
import contextlib
import glob
import os
import statistics
import subprocess
import sys
import time
from typing import Callable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "../e2e/harness"))

import api                                   # noqa: E402
import member                                # noqa: E402
import polling                               # noqa: E402
from http_pages import fetch                 # noqa: E402
from process_memory import anonymous_bytes   # noqa: E402
from usage_case import call                  # noqa: E402

NO_LIMIT = "--quota-backend-bytes=-1"
PUTS_PER_TXN = 128


def key_of(number: int) -> bytes:
    """Half of the keys are in one flat level, and half in a tree of 30 times 30 prefixes."""
    scattered = number * 2654435761 % 2**32
    if number % 2 == 0:
        return b"/flat/%010d" % scattered
    return b"/tree/%02d/%02d/%010d" % (scattered % 30, scattered // 30 % 30, scattered)


def load(client: api.Client, keys: int) -> None:
    """Writes every tenth key twice."""
    numbers = [*range(keys), *range(0, keys, 10)]
    for first in range(0, len(numbers), PUTS_PER_TXN):
        keys_of_txn = {key_of(number) for number in numbers[first:first + PUTS_PER_TXN]}
        client.txn([{"request_put": {"key": key, "value": b"v" * 32}} for key in keys_of_txn])


def cpu_seconds(pid: int) -> float:
    nanoseconds = 0
    for path in glob.glob(f"/proc/{pid}/task/*/schedstat"):
        with (contextlib.suppress(FileNotFoundError, ProcessLookupError),
              open(path, encoding="ascii") as file):
            nanoseconds += int(file.read().split()[0])
    return nanoseconds / 1e9


def latencies_us(ask: Callable[[], object], seconds: float) -> list[float]:
    took, end = [], time.monotonic() + seconds
    while len(took) < 2 or time.monotonic() < end:
        began = time.perf_counter()
        ask()
        took.append((time.perf_counter() - began) * 1e6)
    return took


def await_idle(pid: int) -> None:
    for _ in range(120):
        before = cpu_seconds(pid)
        time.sleep(1)
        if cpu_seconds(pid) - before < 0.02:
            return


def measure_du(m: member.Member, client: api.Client, seconds: float) -> None:
    largest = {"limit": 100, "largest_first": True}
    questions = {
        "total of all keys": ("Usage/List", {}),
        "total of /tree/07/": ("Usage/List", {"prefix": b"/tree/07/"}),
        "prefixes of /tree/, largest first": ("Usage/List", {"prefix": b"/tree/", **largest}),
        "prefixes of /flat/": ("Usage/List", {"prefix": b"/flat/", **largest}),
        "100 largest keys of /flat/": (
            "Usage/List", {"prefix": b"/flat/", "with_keys": True, **largest}),
        "a step of a search": ("Usage/Search", {"text": b"absent"})}
    print("\n| question | server CPU, us | round trip, median, us |\n|---|---|---|")
    for name, (method, fields) in questions.items():
        before = cpu_seconds(m.process.pid)
        took = latencies_us(lambda: call(client, method, **fields), seconds)
        spent = (cpu_seconds(m.process.pid) - before) * 1e6 / len(took)
        print(f"| {name} | {spent:.0f} | {statistics.median(took):.0f} |")


def measure_keys(program: str, options: argparse.Namespace, with_du: bool) -> None:
    with member.Member(NO_LIMIT, program=program).start() as m, api.Client(m.endpoint) as client:
        load(client, options.keys)
        await_idle(m.process.pid)
        page = fetch(m.port, "/metrics")[2]
        index = float(page.split('etcdd_memory_part_bytes{part="index"} ')[1].split()[0])
        print(f"\n{program}: {index / options.keys:.1f} bytes of index and "
              f"{anonymous_bytes(m.process.pid) / options.keys:.1f} of the process for a key")
        if with_du:
            measure_du(m, client, options.seconds)


def measure_tenants(options: argparse.Namespace) -> None:
    """The keys of etcdd-bench begin with k."""
    with (member.Member(NO_LIMIT, program=options.etcdd).start() as m,
          api.Client(m.endpoint) as client):
        call(client, "Quota/Set", prefix=b"k", limits={"bytes": 1 << 16})
        call(client, "Quota/Set", prefix=b"/quiet/", limits={"bytes": 1 << 30})

        def p99_us() -> float:
            took = latencies_us(lambda: client.put(b"/quiet/k", b"v" * 256), options.seconds)
            return statistics.quantiles(took, n=100)[98]

        def refused() -> float:
            page = fetch(m.port, "/metrics")[2]
            count = page.partition('etcdd_quota_refusals_total{prefix="k"} ')[2]
            return float(count.split()[0]) if count else 0
        alone = p99_us()
        with subprocess.Popen(
                [options.bench, "--endpoint", m.endpoint, "--op", "put", "--keys", "100000000",
                 "--outstanding", "64", "--seconds", str(options.seconds + 60)],
                stdout=subprocess.DEVNULL) as flood:
            polling.until("a refusal of the other tenant", refused)
            beside = p99_us()
            has_lasted = flood.poll() is None
            flood.terminate()
        if not has_lasted:
            sys.exit("the other tenant did not write against its quota all the time")
        print(f"\np99 of a tenant's puts: {alone:.0f} us alone, {beside:.0f} us while "
              f"{refused():.0f} puts of another were refused")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("--etcdd", required=True)
    parser.add_argument("--before", help="an etcdd without usage, to compare the memory")
    parser.add_argument("--bench", help="etcdd-bench; without it the tenants are not measured")
    parser.add_argument("--keys", type=int, default=1_000_000)
    parser.add_argument("--seconds", type=float, default=5, help="of each measurement")
    options = parser.parse_args()
    measure_keys(options.etcdd, options, with_du=True)
    if options.before:
        measure_keys(options.before, options, with_du=False)
    if options.bench:
        measure_tenants(options)


if __name__ == "__main__":
    main()
