#!/usr/bin/python3
"""Failover: from kill -9 of the leader to the first acknowledged write through the others.

A client with one connection to each of the other two members puts through both, again every few
milliseconds and without waiting for the earlier puts, until one is acknowledged. The servers take
turns. Each keeps its cluster of three, whose killed member is started again before the next round.

    failover.py etcd=PATH etcdd=PATH [--rounds 50] [--tls]

Prints a Markdown table; progress goes to stderr.
"""

import contextlib
import os
import random
import statistics
import sys
import time

import grpc

import records
import tls_cluster
from tls_cluster import api, member

# How long the cluster runs undisturbed before a kill: heartbeats at a random phase.
_REST_SECONDS = (0.5, 1.0)
_PUT_SECONDS = 10
_RETRY_SECONDS = 0.004


def _ready(members):
    """Waits until all serve and agree on a leader; returns it and clients of the others."""
    clients = {m: api.Client(m.endpoint) for m in members}
    over = member.deadline()
    while True:
        try:
            views = {m: clients[m].Status(api.StatusRequest(), timeout=2) for m in members}
            leaders = {view.leader for view in views.values()}
            applied = {view.raftIndex for view in views.values()}
            if len(leaders) == 1 and len(applied) == 1 and 0 not in leaders:
                break
        except grpc.RpcError:
            for m in members:
                clients[m].close()
            clients = {m: api.Client(m.endpoint) for m in members}
        assert not over(), "the members do not agree"
        time.sleep(0.05)
    leader = next(m for m in members if views[m].header.member_id in leaders)
    clients.pop(leader).close()
    return leader, clients


def _first_write(clients):
    """Puts through both of them again and again until one put is acknowledged. The earlier ones
    stay under way: a member passes them on to the leader it knows, where they may be lost."""
    calls = []
    while True:
        for m in list(clients):
            calls.append(clients[m].Put.future(api.PutRequest(key=b"k", value=b"v"),
                                               timeout=_PUT_SECONDS))
        for call in [call for call in calls if call.done()]:
            if call.exception() is None:
                return
            calls.remove(call)
        time.sleep(_RETRY_SECONDS)


def _round(cluster):
    leader, clients = _ready(cluster.members)
    for client in clients.values():
        client.put(b"k", b"before")   # the connections stand
    time.sleep(random.uniform(*_REST_SECONDS))
    began = time.monotonic()
    leader.kill()
    _first_write(clients)
    took = time.monotonic() - began
    for client in clients.values():
        client.close()
    leader.launch()
    return took


def _start(stack, server, options):
    place = {"program": server.program, "scratch_in": os.path.abspath(options.dir)}
    cluster = stack.enter_context(member.Cluster(
        3, "--logger", "zap", *(["--peer-auto-tls"] if options.tls else []), places=[place] * 3,
        scheme="https" if options.tls else "http"))
    for m in cluster.members:
        m.args += [tls_cluster.fill(flag, shared=cluster.members[0].scratch, own=m.scratch)
                   for flag in server.flags]
        m.launch()
    return cluster


def main():
    parser = tls_cluster.new_parser(__doc__)
    records.add_option(parser)
    parser.add_argument("--rounds", type=int, default=50, help="[%(default)s]")
    parser.add_argument("--tls", action="store_true", help="between the members")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be 1 or more")
    with contextlib.ExitStack() as stack:
        clusters = {server.name: _start(stack, server, options) for server in options.servers}
        took = {name: [] for name in clusters}
        for number in range(options.rounds):
            for name, cluster in clusters.items():
                took[name].append(_round(cluster))
            print(f"round {number + 1} of {options.rounds}: " + ", ".join(
                f"{name} {times[-1]:.3f} s" for name, times in took.items()), file=sys.stderr)
    print("| kill -9 of the leader to the first acknowledged put | median s | 9 of 10 | most |")
    print("|---|---|---|---|")
    for name, times in took.items():
        records.add(options.records, "failover", name, ({"ms": 1000 * s} for s in times))
        ninth = sorted(times)[(len(times) * 9 - 1) // 10]
        print(f"| {name} | {statistics.median(times):.3f} | {ninth:.3f} | {max(times):.3f} |")


if __name__ == "__main__":
    tls_cluster.exit_with(main)
