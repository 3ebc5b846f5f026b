"""The clients that must not notice a switch: a writer, sessions, and PostgreSQL under Patroni."""

import contextlib
import functools
import itertools
import re
import shutil
import tempfile
import time

import grpc
import psycopg2

import api
import evidence
import logins
import polling
import postgres
from background import Background
from checked_writer import CheckedWriter

# A request that a leader change has dropped must be given up well within the longest allowed gap.
_REQUEST_SECONDS = 1
_WRITES_PER_SECOND = 20
_SESSION_SECONDS = 10
_RETRY_SECONDS = 0.1


class Sessions(Background):
    """Keeps a lease with a key alive through each machine, and through the next when that fails."""

    def __init__(self, bed):
        super().__init__()
        self._bed = bed
        self.leases = {}  # by their keys
        with bed.connect(bed.machines[0], "app") as client:
            for turn in range(len(bed.machines)):
                lease = client.grant(_SESSION_SECONDS).ID
                key = b"app/session/%x" % lease
                client.put(key, b"", lease)
                self.leases[key] = lease
                self._start(self._keep_alive, lease, bed.machines[turn:] + bed.machines[:turn])

    def _keep_alive(self, lease, machines):
        request = api.LeaseKeepAliveRequest(ID=lease)
        for machine in itertools.cycle(machines):
            with contextlib.suppress(grpc.RpcError), \
                    self._bed.connect(machine, "app", _REQUEST_SECONDS) as client:
                while not self._over.is_set():
                    list(client.LeaseKeepAlive(iter([request]), timeout=_REQUEST_SECONDS))
                    self._over.wait(1)
            if self._over.wait(_RETRY_SECONDS):
                return

    def check(self, client):
        self._check_threads()
        for key, lease in self.leases.items():
            assert [pair.lease for pair in client.get(key).kvs] == [lease], f"{key} has expired"


class Patroni:
    """Two nodes on this machine, which log in with a password."""

    def __init__(self, bed, cleanups):
        folder = cleanups.enter_context(tempfile.TemporaryDirectory(prefix="etcdd-patroni-"))
        shutil.copytree(bed.client_files, folder, dirs_exist_ok=True)
        postgres.give(folder)
        store = {"hosts": [m.endpoint for m in bed.machines], "protocol": "https",
                 "cacert": f"{folder}/ca.crt", "username": "patroni", "password": logins.PASSWORD}
        if bed.setup.demands_client_certificates:
            store |= {"cert": f"{folder}/client.crt", "key": f"{folder}/client.key"}
        scope = f"test-{time.monotonic_ns()}"
        self._nodes = [postgres.Node(name, store, scope, bed.setup.has_patroni_4)
                       for name in ("one", "two")]
        for node in self._nodes:
            cleanups.callback(node.stop)
            evidence.note(lambda node=node: f"{node.name}:\n{node.log()[-50_000:]}")
        self._nodes[0].start()
        self._until("a primary", lambda: self._nodes[0].sql("CREATE TABLE kept (i int)") == [])
        self._nodes[1].start()
        self._await_roles()

    def _until(self, what, condition):
        def with_logs():
            return what + "".join(f"\n\n{n.name}:\n{n.log()[-3000:]}" for n in self._nodes)
        return polling.until(with_logs, condition, postgres.PATIENCE_SECONDS, pause_seconds=0.3,
                             ignored=(psycopg2.Error, AssertionError))

    def _await_roles(self):
        """Returns the primary and the replica, once a new row has reached the replica."""
        def roles():
            by_role = {node.role(): node for node in self._nodes}
            return by_role.keys() == {"master", "replica"} and by_role

        by_role = self._until("a primary and a replica", roles)
        primary, replica = by_role["master"], by_role["replica"]
        primary.sql("INSERT INTO kept VALUES (0)")
        count = "SELECT count(*) FROM kept"
        self._until("replication", lambda: replica.sql(count) == primary.sql(count))
        return primary, replica

    def primary_since(self):
        """Differs after each demotion, because that restarts PostgreSQL."""
        primary, _ = self._await_roles()
        return primary.name, primary.sql("SELECT pg_postmaster_start_time()")

    def switch_over(self):
        """patronictl is a new client, so this also shows that a Patroni can still start."""
        primary, replica = self._await_roles()
        self._until("the replica is listed",
                    lambda: len(re.findall("running|streaming", primary.control("list"))) == 2)
        primary.control("switchover", "--leader", primary.name, "--candidate", replica.name,
                        "--force")
        self._until(f"{replica.name} is the primary", lambda: replica.role() == "master")
        assert self._await_roles() == (replica, primary)


class Clients(contextlib.AbstractContextManager):
    """They run from the start of a `with` block to its end."""

    def __init__(self, bed):
        self._bed = bed

    def __enter__(self):
        with contextlib.ExitStack() as cleanups:
            self.patroni = Patroni(self._bed, cleanups)
            self.sessions = cleanups.enter_context(Sessions(self._bed))
            self.writer = cleanups.enter_context(CheckedWriter(
                [self._bed.machines], _WRITES_PER_SECOND, prefix=b"app/%d/" % time.monotonic_ns(),
                connect=functools.partial(self._bed.connect, user="app",
                                          timeout_seconds=_REQUEST_SECONDS)))
            self.await_writes()
            self._cleanups = cleanups.pop_all()
        return self

    def __exit__(self, *_):
        self._cleanups.close()

    def await_writes(self):
        self.writer.wait_for(5, seconds=postgres.PATIENCE_SECONDS)

    def longest_gap(self, since=0):
        self.await_writes()
        return self.writer.longest_gap(since)

    def check_data(self):
        """Each member has each acknowledged write and each session."""
        self._bed.await_serving()
        for machine in self._bed.machines:
            with self._bed.connect(machine, "app") as client:
                self.writer.check(client)
                self.sessions.check(client)

    def check(self):
        self.patroni.switch_over()
        self.check_data()
