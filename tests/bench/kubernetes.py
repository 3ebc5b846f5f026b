#!/usr/bin/python3
"""The store of a Kubernetes cluster of so many nodes: three members with TLS, whose leader is
killed halfway. cmd/etcdd-bench/kubernetes/README.md says what is asked and checked.

    kubernetes.py --nodes 5000,50000 --json results.json etcd=PATH etcdd=PATH
    kubernetes.py --nodes 5000 --find --seconds 40 etcd=PATH "etcdd=PATH --io-threads 2"
    kubernetes.py --nodes 5000 \\
        "backup=PATH --backup-url file://{shared}/backup --audit-log-path {own}/audit.log"

Prints a Markdown table with a row for each run. A run is held if it reaches 99 % of the offered
writes, events and pages, with a p99 of at most 100 ms for writes and 250 ms for events.
Below the table stand each run's CPU by thread and its stalls, with what probes.py saw of them.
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

import probes
import records
import stalls
import tls_cluster

_GIB = 1 << 30
_REST_SECONDS_MAX = 60
_CATCH_UP_SECONDS = 10
# --find ends when the most nodes held and the fewest not held are this close.
_FIND_RATIO = 1.15
_FIND_NODES = range(100, 1_000_001)
_COLUMNS = ["server", "nodes", "verdict", "writes/s offered / reached", "write p99 ms",
            "longest write ms", "event p99 ms", "pages/s offered / reached",
            "failover: pause / recovery s", "cores: members / client", "cores of the busiest loop",
            "GiB a member: memory / disk", "load s"]
# These show whether the backup and the audit log did their work.
_METRICS = {"--backup-url": ["etcdd_backup_shipped_bytes_total", "etcdd_backup_lag_seconds",
                             "etcdd_backup_gaps_total", "etcdd_backup_failures_total"],
            "--audit-log-path": ["etcdd_audit_log_lines_total",
                                 "etcdd_audit_log_dropped_lines_total"]}


def _disk_bytes(member):
    """With the files that the member has deleted but keeps open."""
    total = 0
    for parent, _, names in os.walk(member.data_dir):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(os.path.join(parent, name)).st_blocks * 512
    deleted = {}
    for descriptor in os.scandir(f"/proc/{member.process.pid}/fd") if member.alive() else ():
        with contextlib.suppress(FileNotFoundError):
            if (file := descriptor.stat()).st_nlink == 0:
                deleted[file.st_ino] = file.st_blocks * 512
    return total + sum(deleted.values())


def _machine_cpu_s():
    """The idle time of all processors, and the time that the host took from them."""
    with open("/proc/stat", encoding="ascii") as stat:
        times = [int(word) / os.sysconf("SC_CLK_TCK") for word in stat.readline().split()[1:]]
    return {"idle_cores": times[3] + times[4], "stolen_cores": times[7]}


class Sampler:
    """What the members and the generator use in each second, over the kill and the restart."""

    def __init__(self, members, client_pid):
        self._members = members
        self._client_pid = client_pid
        self._last = {m.process: tls_cluster.usage(m.process.pid) for m in members}
        self._last_others = self._others_cpu_s()
        self._last_time = time.monotonic()
        self.seconds = []

    def _others_cpu_s(self):
        return {"client_cores": tls_cluster.usage(self._client_pid).cpu_s, **_machine_cpu_s()}

    def sample(self):
        # After a stall of this script, the next samples follow at once.
        elapsed = max(time.monotonic() - self._last_time, 0.1)
        others_before, self._last_others = self._last_others, self._others_cpu_s()
        self._last_time = time.monotonic()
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
        self.seconds.append({"members_cores": round(cpu / elapsed, 2),
                             "main_thread_cores": round(max(main_threads) / elapsed, 3),
                             **{name: round((cpu_s - others_before[name]) / elapsed, 2)
                                for name, cpu_s in self._last_others.items()},
                             "member_anonymous_bytes": max(anonymous),
                             "member_resident_bytes": max(resident),
                             "member_disk_bytes": max(map(_disk_bytes, self._members))})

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


def _accompany(cluster, sampler, began, options, is_over, restart):
    """Samples each second, kills the leader, and starts it again, until the run is over."""
    def find_leader():
        nonlocal leader
        leader = cluster.leader()

    leader = None
    kill_at = options.seconds / 2
    steps = [(second, sampler.sample) for second in range(1, math.ceil(options.seconds) + 1)]
    steps += [(kill_at - 0.5, find_leader), (kill_at, lambda: leader.kill()),
              (kill_at + options.failover_seconds / 2, lambda: restart(leader))]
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


def _observations(report, series, findings, log, options):
    """The result's fields from the probes and the logs."""
    found = stalls.find(series)
    if report.get("ended_early", "").endswith(" s late"):  # such work has no latency
        found.append({"second": round(report["ran_s"] - options.give_up_seconds, 2),
                      "longest_ms": 1000 * options.give_up_seconds})
    stalls.explain(found, findings, log)
    for second in series:
        second.update(findings.machine(second["second"], second["second"] + 1))
    return {"stalls": found, **findings.machine(0, report["ran_s"]),
            "probe_cores": round(findings.cpu_s / report["ran_s"], 4),
            "probe_real_time": findings.real_time, "warnings": stalls.count_warnings(log),
            "cpu_s_by_thread": findings.cpu_s_by_thread(report["ran_s"])}


def _drive(cluster, nodes, options):
    def keep_log(m):
        log.extend(stalls.timed_log(m.name, m.log(), began + time.time() - time.monotonic()))

    def restart(m):
        keep_log(m)  # a start empties it
        watchers.follow(m.name, m.launch().process.pid)

    log = []
    leader = cluster.leader()
    members = sorted(cluster.members, key=lambda m: m is not leader)
    command = cluster.bench_command(
        "kubernetes", "--wait", "--nodes", nodes, "--seconds", options.seconds,
        "--endpoints", ",".join(m.endpoint for m in members), "--kill-at", options.seconds / 2,
        "--failover-seconds", options.failover_seconds, "--list-seconds", options.list_seconds,
        "--compact-seconds", options.compact_seconds, "--give-up-seconds", options.give_up_seconds,
        "--slow-ms", options.slow_ms, *(["--end-when-lost"] if options.end_when_lost else []))
    with contextlib.ExitStack() as stack:
        bench = stack.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE,
                                                     stdout=subprocess.PIPE, text=True))
        stack.callback(bench.kill)
        result = _read_report(bench)
        watchers = stack.enter_context(probes.Probes(options.dir))
        for m in members:
            watchers.follow(m.name, m.process.pid)
        cluster.usage_when_idle(_REST_SECONDS_MAX)
        print(file=bench.stdin, flush=True)
        began = _read_report(bench)["began_monotonic_s"]
        sampler = Sampler(members, bench.pid)
        # The generator says nothing more until its end.
        _accompany(cluster, sampler, began, options,
                   lambda: select.select([bench.stdout], [], [], 0)[0], restart)
        series = []
        while "second" in (report := _read_report(bench)):
            series.append(report)
        findings = watchers.finish(began)
    for m in members:
        keep_log(m)
    for second, sample in zip(series, sampler.seconds):
        second.update(sample)
    return {**result, **sampler.summary(), **report,
            **_observations(report, series, findings, log, options), "series": series}


def _metrics(cluster, flags):
    """Sums over the members. That of the killed one begins with its second start."""
    sums = {name: 0 for flag in flags for name in _METRICS.get(flag.partition("=")[0], ())}
    for m in cluster.members if sums else ():
        try:
            lines = cluster.metrics(m).splitlines()
        except OSError:  # it is down, and the verdict says so
            continue
        for name, _, value in (line.partition(" ") for line in lines):
            if name in sums:
                sums[name] += float(value)
    return sums


def _run(server, nodes, options):
    result = {"server": server.name, "flags": server.flags, "nodes": nodes,
              "kill_at_s": options.seconds / 2, "failover_s": options.failover_seconds}
    with contextlib.ExitStack() as stack:
        disks = []
        if options.jitter_ms:
            import limited_cluster  # only this option needs pyfuse3
            disks = limited_cluster.new_disks(stack, 3, options.dir, 0, options.jitter_ms)
            result["jitter_ms"] = options.jitter_ms
        cluster = stack.enter_context(
            tls_cluster.TlsCluster(server, options.dir, [disk.path for disk in disks]))
        try:
            result.update(_drive(cluster, nodes, options))
        except (TimeoutError, tls_cluster.polling.Timeout) as error:
            return {**result, "held": 0, "ended_early": str(error)}
        if "ended_early" not in result and (why := _lagging_member(cluster, result["revision"])):
            result.update(held=0, lagging_member=why)
        result["metrics"] = _metrics(cluster, server.flags)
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
                  f"{r['write_p99_ms']:,.0f}", f"{r['write_max_ms']:,.0f}",
                  f"{r['event_p99_ms']:,.0f}",
                  f"{r['pages_offered_per_s']:.1f} / {r['pages_reached_per_s']:.1f}",
                  f"{r['failover_pause_s']:.1f} / {r['failover_recovery_s']:.1f}",
                  f"{r['members_cores']:.2f} / {r['client_cores']:.2f}",
                  f"{r['main_thread_cores']:.2f}",
                  f"{r['member_resident_bytes'] / _GIB:.2f} / {r['member_disk_bytes'] / _GIB:.2f}",
                  f"{r['load_s']:.0f}"]
    elif "series" in r:
        cells.append(f"{r['writes_offered_per_s']:,.0f} / {r['writes_reached_per_s']:,.0f}")
    return "| " + " | ".join(cells) + " |"


def _details(r):
    def listed(figures):
        return ", ".join(f"{name} {round(value, 2):,.12g}" for name, value in figures.items())

    lines = [f"\n{r['server']}, {r['nodes']:,} nodes:\n",
             f"- CPU seconds by thread, of all members: {listed(r['cpu_s_by_thread'])}.",
             f"- Cores: idle {r['idle_cores']:.2f}, taken by the host {r['stolen_cores']:.2f}, "
             f"probes {r['probe_cores']:.3f}.",
             f"- Probes in the whole run: {stalls.machine_text(r)}."]
    if not r["probe_real_time"]:
        lines.append("- The probes had no real-time priority, so busy members also delay a timer.")
    lines += [f"- {name.capitalize()}: {listed(r[name])}." for name in ("metrics", "warnings")
              if r.get(name)]
    return "\n".join(lines + [line for stall in r["stalls"] for line in stalls.describe(stall)])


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
    records.add_option(parser)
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
    parser.add_argument("--end-when-lost", action="store_true",
                        help="end a run once its p99 is sure to miss the limit; --find does so")
    parser.add_argument("--slow-ms", type=int, default=500,
                        help="a longer write outside of the failover is reported [%(default)s]")
    tls_cluster.add_jitter_option(parser)
    options = parser.parse_args()
    if options.jitter_ms and os.geteuid() != 0:
        parser.error("--jitter-ms needs root: it creates loop devices")
    options.end_when_lost |= options.find
    if not 0 <= options.slow_ms <= 86_400_000:
        parser.error("--slow-ms must be from 0 to a day")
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
        records.add(options.records, str(nodes), server.name, results[-1:])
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
    for result in results:
        if "stalls" in result:
            print(_details(result))
    return 2 if any(r.get("errors") for r in results) else 0


if __name__ == "__main__":
    tls_cluster.exit_with(main)
