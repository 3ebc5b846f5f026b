#!/usr/bin/python3 -B
"""Runs the same clients through the same accidents on etcd and etcdd, and prints the table.

It needs root. It reuses the saved runs of the same binary, and makes those that are missing or
whose set-up has failed. The exit code is 1 if a write took effect twice or vanished, or if a
set-up fails. Otherwise it is 3 if a cell is worse than etcd's.
"""

import argparse
import concurrent.futures
import fnmatch
import hashlib
import json
import os
import shutil
import signal
import sys
import tempfile
import threading
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path += [str(ROOT / "tests/e2e/harness"), str(ROOT / "tests/ecosystem")]

import fault_table         # noqa: E402
import isolated            # noqa: E402
import kube                # noqa: E402
import kubernetes_clients  # noqa: E402
import patroni_client      # noqa: E402
from rows import ACCIDENTS, KUBERNETES_ROWS, PROXY_ROWS, ROWS  # noqa: E402

# A start takes the most CPU, so the starts are spread over the length of a run.
RUN_SECONDS = 36


class Server:
    """A binary, and its saved runs by row and seed."""

    def __init__(self, text, folder):
        self.name, _, self.program = text.partition("=")
        self._path = folder / f"{self.name}.json"
        self._saved = json.loads(self._path.read_text()) if self._path.exists() else {}
        self.rows = self._saved.setdefault("runs", {})

    def copy_program(self, scratch):
        """A build may replace the original meanwhile. The runs of another binary are dropped."""
        self.program = shutil.copy(self.program, tempfile.mkdtemp(dir=scratch))
        digest = hashlib.sha256(Path(self.program).read_bytes()).hexdigest()
        if self._saved.get("sha256") != digest:
            self._saved["sha256"] = digest
            self.rows.clear()

    def add(self, row, seed, result):
        self.rows.setdefault(row, {})[seed] = result
        new = self._path.with_suffix(".new")
        new.write_text(json.dumps(self._saved))
        new.replace(self._path)


def selected_rows(text):
    rows = {}
    for pattern in text.split(","):
        found = fnmatch.filter(ROWS, pattern if "/" in pattern else pattern + "/*")
        if not found:
            raise argparse.ArgumentTypeError(f"no row matches {pattern!r}; see --list")
        rows.update(dict.fromkeys(found))
    return list(rows)


def seeds(text):
    """As strings, since they are keys in JSON."""
    return list(dict.fromkeys(str(int(seed)) for seed in text.split(",")))


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("servers", nargs="*", metavar="NAME[=PROGRAM]",
                        help="a name alone shows its saved runs, and `etcd` is the reference "
                             "(default: etcd 3.7 and the release build)")
    parser.add_argument("--accidents", type=selected_rows,
                        help="for example kill,partition*,full-disk/leader "
                             "(default: all; with --kubernetes, six rows; with --proxy, eight)")
    clients = parser.add_mutually_exclusive_group()
    clients.add_argument("--kubernetes", action="store_true",
                         help="the clients are real API servers and controller managers")
    clients.add_argument("--proxy", action="store_true",
                         help="the clients are behind each server's own grpc-proxy")
    clients.add_argument("--default-patroni", action="store_true",
                         help="Patroni has its default ttl, loop_wait and retry_timeout")
    parser.add_argument("--seeds", type=seeds, default="1,2,3",
                        help="each row runs once with each (default: 1,2,3)")
    parser.add_argument("--at-once", type=int, help="clusters (default: 8; with --kubernetes, 2)")
    parser.add_argument("--results", type=Path, default=ROOT / "build/faults",
                        help="the folder for NAME.json and the logs (default: build/faults)")
    parser.add_argument("--again", action="store_true", help="drop the saved runs of these rows")
    parser.add_argument("--list", action="store_true", help="describe the accidents")
    parser.add_argument("--records", type=argparse.FileType("a"), metavar="FILE",
                        help="add a line of JSON with the sums of each complete row and server")
    options = parser.parse_args()
    if options.kubernetes:
        options.results /= "kubernetes"
        options.accidents = options.accidents or KUBERNETES_ROWS
    if options.proxy:
        options.results /= "proxy"
        options.accidents = options.accidents or PROXY_ROWS
    if options.default_patroni:
        options.results /= "default-patroni"
    if options.at_once is None:
        options.at_once = 2 if options.kubernetes else 8
    options.accidents = options.accidents or list(ROWS)
    if options.at_once < 1:
        parser.error("--at-once must be at least 1")
    return options


def prepare_clients(options, scratch):
    """Returns the part of a job that says which clients run."""
    if options.kubernetes:
        return {"mode": "measure_kubernetes",
                "kubernetes": {name: kube.program(name) for name in kubernetes_clients.PROGRAMS}}
    if options.proxy:
        return {"mode": "measure_proxy", "clients": isolated.build("clients")}
    os.chmod(scratch, 0o755)  # for the user postgres
    patroni_client.make_template(f"{scratch}/postgres")
    return {"mode": "measure", "clients": isolated.build("clients"),
            "balancer": isolated.build("balancer"), "template": f"{scratch}/postgres",
            "patroni_timing": "default" if options.default_patroni else "short"}


def run_missing(servers, options, scratch):
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    for server in servers:
        server.copy_program(scratch)
        for row in options.accidents if options.again else ():
            server.rows.pop(row, None)
    clients = prepare_clients(options, scratch)
    os.nice(-10)  # other work on the machine must not delay the members
    starting, interrupted = threading.Lock(), threading.Event()

    def run(server, row, seed):
        with starting:
            if interrupted.wait(max(1, min(RUN_SECONDS / options.at_once, 5))):
                return None
            logs = options.results.resolve() / server.name / row / time.strftime("%m%d-%H%M%S")
        result = isolated.run(logs, row=row, seed=int(seed), program=server.program, **clients)
        return server, row, seed, {**result, "logs": str(logs)}

    with concurrent.futures.ThreadPoolExecutor(options.at_once) as pool:
        try:
            jobs = [pool.submit(run, server, row, seed) for seed in options.seeds
                    for row in options.accidents for server in servers
                    if "counts" not in server.rows.get(row, {}).get(seed, {})]
            for done, job in enumerate(concurrent.futures.as_completed(jobs), 1):
                server, row, seed, result = job.result()
                server.add(row, seed, result)
                print(f"{done}/{len(jobs)}", server.name, row, f"seed {seed}",
                      result.get("setup_failure", ""), file=sys.stderr)
        finally:
            interrupted.set()


def main():
    options = parse_options()
    if options.list:
        for name, kind in ACCIDENTS.items():
            print(f"{name:20} {','.join(kind.roles):16} {kind.__doc__}")
        return 0
    named = options.servers or [f"etcd={isolated.build()}",
                                f"etcdd={ROOT}/build/release/cmd/etcdd/etcdd"]
    servers = [Server(text, options.results) for text in named]
    if to_run := [server for server in servers if server.program]:
        if os.geteuid() != 0:
            return "namespaces, loop devices and cgroups need root"
        if missing := [each.program for each in to_run if not os.path.isfile(each.program)]:
            return f"no such program: {missing[0]}"
        with tempfile.TemporaryDirectory(prefix="etcdd-faults-") as scratch:
            run_missing(to_run, options, scratch)
    results = {server.name: server.rows for server in servers}
    for server in servers if options.records else ():
        for row in options.accidents:
            if sums := fault_table.sums(server.rows.get(row, {}), options.seeds):
                print(json.dumps({"row": row, "server": server.name, **sums}),
                      file=options.records, flush=True)
    return fault_table.show(results, options.accidents, options.seeds)


if __name__ == "__main__":
    sys.exit(main())
