"""A PostgreSQL primary under Patroni. Its writes fail while Patroni has demoted it."""

import os
import shutil
import subprocess

import psycopg2

import postgres
from scene import until
from scheduled_clients import ScheduledClients

# Patroni demands that loop_wait + 2 * retry_timeout <= ttl. Its shortest lease lasts 20 s.
TIMINGS = {"short": {"ttl": 20, "loop_wait": 2, "retry_timeout": 9},
           "default": {"ttl": 30, "loop_wait": 10, "retry_timeout": 10}}


def make_template(folder):
    """Makes the data directory that each run copies, because initdb takes a second of CPU."""
    os.mkdir(folder)
    postgres.give(folder)
    subprocess.run([f"{postgres.bin_dir()}/initdb", "--no-sync", "--auth=trust", "--wal-segsize=1",
                    folder], user="postgres", cwd="/", stdout=subprocess.DEVNULL, check=True)


class _Node(postgres.Node):
    def __init__(self, endpoints, timing):
        self._timing = TIMINGS[timing]
        super().__init__("one", {"hosts": endpoints}, scope="faults")

    def _settings(self, store, scope):
        settings = super()._settings(store, scope)
        settings["bootstrap"]["dcs"].update(self._timing)
        return settings


class PatroniClient(ScheduledClients):
    failures = (psycopg2.Error,)

    def __init__(self, scene, journal, plan, template, timing, logs):
        super().__init__(scene, journal, plan)
        self._node = _Node(scene.endpoints, timing)
        subprocess.run(["cp", "-a", template, f"{self._node.scratch}/data"], check=True)
        # Patroni picks a member at random, and stays with it. It must be the victim.
        scene.refuse_clients_at_others(True)
        self._node.start()
        scene.addCleanup(shutil.copy, self._node.log_path, logs)
        scene.addCleanup(self._node.process.kill)
        until("Patroni leads", self._node.cycles_as_leader)
        scene.refuse_clients_at_others(False)
        lease = scene.ask("Range", key=b"/service/faults/leader").kvs[0].lease
        journal.add("session", "patroni session", stream=0, lease=lease)
        # Only a primary can assign a transaction ID.
        self.repeat("patroni write", lambda *_: self._node.sql("SELECT txid_current()"))
