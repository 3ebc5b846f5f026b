"""Three members in a network of their own. The first is the victim of the accident."""

import os
import subprocess
import time
import unittest

import grpc

import api
import member
import netns
import polling
from journal import WATCHED_PREFIX


class SetupFailure(Exception):
    """The run says nothing about the server, for example because its accident had no effect."""


def require(condition, what):
    if not condition:
        raise SetupFailure(f"expected that {what}")


def eventually(condition, seconds):
    """The first true value of condition(), or None. A failed request counts as false."""
    return polling.result_or_none(condition, seconds, pause_seconds=0.2, ignored=grpc.RpcError)


def until(what, condition, seconds=member.PATIENCE_SECONDS):
    value = eventually(condition, seconds)
    require(value, f"{what} within {seconds} s")
    return value


def call(to, method, timeout=3, **fields):
    """One request on a new connection, so that no earlier failure delays it."""
    with api.Client(to.endpoint) as client:
        return getattr(client, method)(api.METHODS[method].request(**fields), timeout=timeout)


def leads(m):
    status = call(m, "Status")
    return status.leader == status.header.member_id


class Scene(unittest.TestCase):
    """It is a TestCase only for its cleanups, which the disks of the harness need.
    Requires: the process has the namespaces of isolated.py, whose end removes the network."""

    def __init__(self, program, peer_scheme):
        super().__init__()
        self.network = netns.Network(3)
        # `ip netns exec` mounts a new /sys, which would hide a member's cgroup from it.
        self._places = [
            {"host": host, "prefix": ("nsenter", f"--net=/run/netns/{space}"), "program": program}
            for host, space in zip(self.network.hosts, self.network.spaces[1:])]
        self.cluster = member.Cluster(3, places=self._places, scheme=peer_scheme)
        self.members = self.cluster.members
        self.victim, *self.others = self.members
        self.endpoints = [m.endpoint for m in self.members]
        self.ids = {}
        for m in self.members:
            m.has_io_thread = False

    def start(self):
        self.addCleanup(self.kill, *self.members)
        self.cluster.start()
        for m in self.members:
            self.ids[m] = until("a member answers", lambda: call(m, "Status")).header.member_id

    def spawn(self, command, **options):
        process = self.enterContext(subprocess.Popen(command, **options))
        self.addCleanup(process.kill)
        return process

    def kill(self, *members):
        running = [m for m in members if m.alive()]
        for m in running:
            m.process.kill()
        for m in running:
            m.wait()

    def launch_stopped(self):
        for m in self.members:
            if not m.alive():
                m.launch()

    def inside(self, m, command):
        """Runs a command in the member's network namespace, and returns its output."""
        prefix = self._places[self.members.index(m)]["prefix"]
        return subprocess.check_output([*prefix, *command.split()], text=True)

    def refuse_clients_at_others(self, refuses):
        """While it is true, a client can reach only the victim."""
        for m in self.others:
            self.inside(m, f"iptables -w {'-A' if refuses else '-D'} INPUT -p tcp --dport {m.port}"
                           " -j REJECT --reject-with tcp-reset")

    def make_leader(self, wanted):
        def moved():
            for m in self.members:
                if m is not wanted and leads(m):
                    call(m, "MoveLeader", targetID=self.ids[wanted])
            return leads(wanted)
        until(f"{wanted.name} leads", moved)

    def ask(self, method, **fields):
        """Repeats a request at a healthy member until it succeeds."""
        return until(f"{method} succeeds", lambda: call(self.others[0], method, **fields))

    def put_watched(self, prefix=WATCHED_PREFIX):
        """Returns the revision. Each try has a new key, since a failed put may take effect."""
        return until("a put succeeds", lambda: call(
            self.others[0], "Put", key=prefix + b"%d" % time.time_ns())).header.revision

    def write(self, count, size):
        """Puts random values, and stops at the first failure. Returns whether all succeeded."""
        with api.Client(self.others[0].endpoint, timeout_seconds=3) as client:
            try:
                for number in range(count):
                    client.put(b"/bulk/%d" % number, os.urandom(size))
            except grpc.RpcError:
                return False
        return True
