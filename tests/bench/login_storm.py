#!/usr/bin/python3
"""What a storm of logins does to everybody else.

A member with authentication on takes puts at a steady load, first alone, then while many clients
log in as fast as they are let: half of them with the right password. etcd and etcdd by turns.

  login_storm.py [--clients 32] [--seconds 4] [--rounds 3] [--etcdd PATH] [--bench PATH]

Prints a Markdown table; progress goes to stderr.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
import threading

import grpc

_HERE = os.path.dirname(os.path.abspath(__file__))
_ROOT = os.path.dirname(os.path.dirname(_HERE))
sys.path.insert(0, os.path.join(os.path.dirname(_HERE), "e2e/harness"))

import api      # noqa: E402
import member   # noqa: E402

_USER, _PASSWORD = "root", "secret"


def _enable_auth(client):
    client.UserAdd(api.message("AuthUserAddRequest")(name=_USER, password=_PASSWORD))
    client.UserGrantRole(api.message("AuthUserGrantRoleRequest")(user=_USER, role="root"))
    client.AuthEnable(api.message("AuthEnableRequest")())


def _login(client, password):
    return client.Authenticate(api.message("AuthenticateRequest")(name=_USER, password=password),
                               timeout=30).token


class _Storm:
    """Clients that log in again and again."""

    def __init__(self, endpoint, clients):
        self._endpoint = endpoint
        self._over = threading.Event()
        self.logins = 0
        self._threads = [threading.Thread(target=self._run, args=(i,)) for i in range(clients)]
        for thread in self._threads:
            thread.start()

    def _run(self, number):
        with api.Client(self._endpoint) as client:
            while not self._over.is_set():
                try:
                    _login(client, _PASSWORD if number % 2 else "guess")
                    self.logins += 1
                except grpc.RpcError:
                    pass  # a wrong password, or too many at once

    def stop(self):
        self._over.set()
        for thread in self._threads:
            thread.join()


def _puts(args, endpoint, token):
    out = subprocess.run([args.bench, "--endpoint", endpoint, "--token", token, "--op", "put",
                          "--outstanding", "16", "--keys", "10000", "--seconds", str(args.seconds),
                          "--json"], capture_output=True, text=True, check=True)
    report = json.loads(out.stdout)
    return report["rate"], report["p99_us"] / 1000


def _round(args, make):
    m = make().start()
    try:
        with api.Client(m.endpoint) as client:
            _enable_auth(client)
            token = _login(client, _PASSWORD)
        alone = _puts(args, m.endpoint, token)
        storm = _Storm(m.endpoint, args.clients)
        meanwhile = _puts(args, m.endpoint, token)
        storm.stop()
        return (*alone, *meanwhile, storm.logins / args.seconds)
    finally:
        m.stop()


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--clients", type=int, default=32)
    parser.add_argument("--seconds", type=float, default=4)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--etcdd", default=os.path.join(_ROOT, "build/release/cmd/etcdd/etcdd"))
    parser.add_argument("--bench", default=os.path.join(
        _ROOT, "build/release/cmd/etcdd-bench/etcdd-bench"))
    args = parser.parse_args()
    makers = {"etcd": member.StockEtcd, "etcdd": lambda: member.Member(program=args.etcdd)}
    measured = {name: [] for name in makers}
    for number in range(args.rounds):
        for name, results in measured.items():
            results.append(_round(args, makers[name]))
            print(f"round {number + 1}, {name}: {results[-1]}", file=sys.stderr)
    print("| | puts /s alone | p99 ms | during the storm | p99 ms | logins /s |\n"
          "|---|---|---|---|---|---|")
    for name, results in measured.items():
        before, p99, during, p99_during, logins = map(statistics.median, zip(*results))
        print(f"| {name} | {before:,.0f} | {p99:.1f} | {during:,.0f} | {p99_during:.1f} | "
              f"{logins:.0f} |")


if __name__ == "__main__":
    main()
