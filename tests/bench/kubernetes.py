#!/usr/bin/python3
"""The store of a Kubernetes cluster of so many nodes: three members with TLS, whose leader is
killed halfway. cmd/etcdd-bench/kubernetes/README.md says what is asked and checked.

    kubernetes.py --nodes 5000,50000 --json results.json etcd=PATH etcdd=PATH
    kubernetes.py --nodes 5000 --find --seconds 40 etcd=PATH "etcdd=PATH --io-threads 2"

Prints a Markdown table with a row for each run. A run is held if it reaches 99 % of the offered
writes, events and pages, with a p99 of at most 100 ms for writes and 250 ms for events.
Exit code 1: a program has failed. 2: an answer or an argument was wrong.
BENCH names another load generator than the release build's.
"""

import contextlib
import json
import math
import os
import pathlib
import select
import subprocess
import time

import grpc

import tls_cluster

_GIB = 1 << 30
_REST_SECONDS_MAX = 60
_CATCH_UP_SECONDS = 10
# --find ends when the most nodes held and the fewest not held are this close.
_FIND_RATIO = 1.15
_FIND_NODES = range(100, 1_000_001)
_COLUMNS = ["server", "nodes", "verdict", "writes/s offered / reached", "write p99 ms",
            "event p99 ms", "pages/s offered / reached", "failover: pause / recovery s",
            "cores: members / client", "cores of the busiest loop", "GiB a member: memory / disk",
            "load s"]


def _disk_bytes(folder):
    total = 0
    for parent, _, names in os.walk(folder):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(os.path.join(parent, name)).st_blocks * 512
    return total


class Sampler:
    """What the members use in each second of a run, over the kill and the restart."""

    def __init__(self, members):
        self._members = members
        self._last = {m.process: tls_cluster.usage(m.process.pid) for m in members}
        self.seconds = []

    def sample(self):
        cpu, main_threads, anonymous, resident = 0, [0], [0], [0]
        for m in self._members:
            if not m.alive():
                continue
            now = tls_cluster.usage(m.process.pid)
            before = self._last.get(m.process, tls_cluster.Usage(0, 0, 0, 0, 0))
            self._last[m.process] = now
            cpu += now.cpu_s - before.cpu_s
            main_threads.append(now.main_thread_cpu_s - before.main_thread_cpu_s)
            anonymous.append(now.anonymous_bytes)
            resident.append(now.resident_bytes)
        self.seconds.append({"members_cores": round(cpu, 2),
                             "main_thread_cores": round(max(main_threads), 3),
                             "member_anonymous_bytes": max(anonymous),
                             "member_resident_bytes": max(resident),
                             "member_disk_bytes": max(_disk_bytes(m.data_dir)
                                                      for m in self._members)})

    def summary(self):
        """Means of the CPU, and peaks of the largest member's memory and disk."""
        columns = {name: [second[name] for second in self.seconds] for name in self.seconds[0]}
        return {name: max(values) if name.endswith("bytes") else sum(values) / len(values)
                for name, values in columns.items()}


def _read_report(bench):
    line = bench.stdout.readline()
    if not line:
        raise ChildProcessError(f"etcdd-bench ended with exit code {bench.wait()}")
    return json.loads(line)


def _accompany(cluster, sampler, began, options, is_over):
    """Samples each second, kills the leader, and starts it again, until the run is over."""
    def find_leader():
        nonlocal leader
        leader = cluster.leader()

    leader = None
    kill_at = options.seconds / 2
    steps = [(second, sampler.sample) for second in range(1, math.ceil(options.seconds) + 1)]
    steps += [(kill_at - 0.5, find_leader), (kill_at, lambda: leader.kill()),
              (kill_at + options.failover_seconds / 2, lambda: leader.launch())]
    # The kill goes before the sample of the same second, which takes a while.
    for at, step in sorted(reversed(steps), key=lambda pair: pair[0]):
        time.sleep(max(0, began + at - time.monotonic()))
        step()
        if sampler.seconds and is_over():
            return


def _lagging_member(cluster, revision):
    """Why the cluster is not whole at this revision, or None."""
    end = time.monotonic() + _CATCH_UP_SECONDS
    for m in cluster.members:
        while True:
            if not m.alive():
                return f"{m.name} has ended: " + "".join(m.log_text().splitlines()[-1:])
            with contextlib.suppress(grpc.RpcError):
                if cluster.status(m).header.revision >= revision:
                    break
            if time.monotonic() > end:
                return f"{m.name} has not caught up"
            time.sleep(0.1)
    return None


def _drive(cluster, nodes, options):
    leader = cluster.leader()
    members = sorted(cluster.members, key=lambda m: m is not leader)
    command = cluster.bench_command(
        "kubernetes", "--wait", "--nodes", nodes, "--seconds", options.seconds,
        "--endpoints", ",".join(m.endpoint for m in members), "--kill-at", options.seconds / 2,
        "--failover-seconds", options.failover_seconds, "--list-seconds", options.list_seconds,
        "--compact-seconds", options.compact_seconds, "--give-up-seconds", options.give_up_seconds)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          text=True) as bench:
        try:
            result = _read_report(bench)
            cluster.usage_when_idle(_REST_SECONDS_MAX)
            print(file=bench.stdin, flush=True)
            began = _read_report(bench)["began_monotonic_s"]
            sampler = Sampler(members)
            # The generator says nothing more until its end.
            _accompany(cluster, sampler, began, options,
                       lambda: select.select([bench.stdout], [], [], 0)[0])
            series = []
            while "second" in (report := _read_report(bench)):
                series.append(report)
        finally:
            bench.kill()
    for second, sample in zip(series, sampler.seconds):
        second.update(sample)
    return {**result, **report, **sampler.summary(), "series": series}


def _run(server, nodes, options):
    result = {"server": server.name, "nodes": nodes, "kill_at_s": options.seconds / 2,
              "failover_s": options.failover_seconds}
    with tls_cluster.TlsCluster(server, options.dir) as cluster:
        try:
            result.update(_drive(cluster, nodes, options))
        except TimeoutError as error:
            return {**result, "held": 0, "ended_early": str(error)}
        if "ended_early" not in result and (why := _lagging_member(cluster, result["revision"])):
            result.update(held=0, lagging_member=why)
    return result


def _row(r):
    reason = r.get("ended_early") or r.get("lagging_member")
    verdict = ("held" if r["held"] else "WRONG ANSWER" if r.get("errors") else "not held")
    cells = [r["server"], f"{r['nodes']:,}", verdict + (f": {reason}" if reason else "")]
    if not r["held"] and not reason and not r.get("errors"):
        late = r["write_p99_ms"] > 100 or r["event_p99_ms"] > 250
        cells[-1] += ": too slow" if late else ": rate not reached"
    if "ended_early" not in r:  # or the figures would lack the slowest requests
        cells += [f"{r['writes_offered_per_s']:,.0f} / {r['writes_reached_per_s']:,.0f}",
                  f"{r['write_p99_ms']:,.0f}", f"{r['event_p99_ms']:,.0f}",
                  f"{r['pages_offered_per_s']:.1f} / {r['pages_reached_per_s']:.1f}",
                  f"{r['failover_pause_s']:.1f} / {r['failover_recovery_s']:.1f}",
                  f"{r['members_cores']:.2f} / {r['client_cores']:.2f}",
                  f"{r['main_thread_cores']:.2f}",
                  f"{r['member_resident_bytes'] / _GIB:.2f} / {r['member_disk_bytes'] / _GIB:.2f}",
                  f"{r['load_s']:.0f}"]
    elif "series" in r:
        cells.append(f"{r['writes_offered_per_s']:,.0f} / {r['writes_reached_per_s']:,.0f}")
    return "| " + " | ".join(cells) + " |"


def _next_to_try(results):
    """Doubles or halves the nodes until the verdict turns, and then bisects. None: found."""
    held = max((r["nodes"] for r in results if r["held"]), default=0)
    failed = min((r["nodes"] for r in results if not r["held"] and r["nodes"] > held), default=0)
    if held and failed and failed / held <= _FIND_RATIO:
        return None
    nodes = math.sqrt(held * failed) or held * 2 or failed / 2
    nodes = int(float(f"{nodes:.2g}"))
    return nodes if nodes in _FIND_NODES else None


def numbers(text):
    return [int(number) for number in text.split(",")]


def _earlier_results(parser, path):
    """Tries the file at once: a run takes minutes."""
    try:
        path.open("a").close()
        results = json.loads(path.read_text() or "[]")
        if not isinstance(results, list):
            raise ValueError("it holds something else than results")
        return results
    except (OSError, ValueError) as error:
        return parser.error(f"--json {path}: {error}")


def _parse_options():
    parser = tls_cluster.new_parser(__doc__)
    parser.add_argument("--nodes", required=True, help="one number, or several with commas",
                        type=numbers)
    parser.add_argument("--find", action="store_true",
                        help="go on from --nodes to the most that each server holds")
    parser.add_argument("--json", type=pathlib.Path, help="add the results to this file")
    parser.add_argument("--seconds", type=tls_cluster.seconds, default=600,
                        help="of a run [%(default)s]")
    parser.add_argument("--compact-seconds", type=tls_cluster.seconds,
                        help="between compactions [300, or half of a shorter run]")
    parser.add_argument("--failover-seconds", type=tls_cluster.seconds,
                        help="after the kill, left out of the p99; the member starts again after "
                             "half of them [10, or a third of a shorter run]")
    parser.add_argument("--list-seconds", type=tls_cluster.seconds, default=300,
                        help="in which each API server lists everything [%(default)s]")
    parser.add_argument("--give-up-seconds", type=tls_cluster.seconds, default=20,
                        help="a run ends when anything is this late [%(default)s]")
    options = parser.parse_args()
    if not all(10 <= nodes <= _FIND_NODES[-1] for nodes in options.nodes):
        parser.error(f"--nodes must be from 10 to {_FIND_NODES[-1]}")
    options.compact_seconds = options.compact_seconds or min(300, options.seconds / 2)
    options.failover_seconds = options.failover_seconds or min(10, options.seconds / 3)
    if options.failover_seconds >= options.seconds / 2:
        parser.error("the failover must end before the run does")
    options.earlier = _earlier_results(parser, options.json) if options.json else []
    return options


def main():
    options = _parse_options()
    results = []

    def run(server, nodes):
        results.append(_run(server, nodes, options))
        print(_row(results[-1]), flush=True)
        if options.json:
            text = json.dumps(options.earlier + results, separators=(",", ":"))
            options.json.write_text(text + "\n")

    print("| " + " | ".join(_COLUMNS) + " |\n" + "|---" * len(_COLUMNS) + "|", flush=True)
    for nodes in options.nodes:
        for server in options.servers:
            run(server, nodes)
    searching = list(options.servers) if options.find else []
    while searching:
        server = searching.pop(0)
        if nodes := _next_to_try([r for r in results if r["server"] == server.name]):
            run(server, nodes)
            searching.append(server)
    return 2 if any(r.get("errors") for r in results) else 0


if __name__ == "__main__":
    tls_cluster.exit_with(main)
