"""A PostgreSQL primary under Patroni. Its writes fail while Patroni has demoted it."""

import os
import shutil
import subprocess

import psycopg2

import postgres
from scene import until
from scheduled_clients import ScheduledClients

# Patroni's shortest lease. It demands that loop_wait + 2 * retry_timeout <= ttl.
_TIMING = {"ttl": 20, "loop_wait": 2, "retry_timeout": 9}


def make_template(folder):
    """Makes the data directory that each run copies, because initdb takes a second of CPU."""
    os.mkdir(folder)
    postgres.give(folder)
    subprocess.run([f"{postgres.bin_dir()}/initdb", "--no-sync", "--auth=trust", "--wal-segsize=1",
                    folder], user="postgres", cwd="/", stdout=subprocess.DEVNULL, check=True)


class _Node(postgres.Node):
    def _settings(self, store, scope):
        settings = super()._settings(store, scope)
        settings["bootstrap"]["dcs"].update(_TIMING)
        return settings


class PatroniClient(ScheduledClients):
    failures = (psycopg2.Error,)

    def __init__(self, scene, journal, plan, template, logs):
        super().__init__(scene, journal, plan)
        self._node = _Node("one", {"hosts": scene.endpoints}, scope="faults")
        subprocess.run(["cp", "-a", template, f"{self._node.scratch}/data"], check=True)
        # Patroni picks a member at random, and stays with it. It must be the victim.
        self._refuse_at_others("-A")
        self._node.start()
        scene.addCleanup(shutil.copy, self._node.log_path, logs)
        scene.addCleanup(self._node.process.kill)
        until("Patroni leads", self._node.cycles_as_leader)
        self._refuse_at_others("-D")
        lease = scene.ask("Range", key=b"/service/faults/leader").kvs[0].lease
        journal.add("session", "patroni session", stream=0, lease=lease)
        # Only a primary can assign a transaction ID.
        self.repeat("patroni write", lambda *_: self._node.sql("SELECT txid_current()"))

    def _refuse_at_others(self, action):
        for m in self.scene.others:
            self.scene.inside(m, f"iptables -w {action} INPUT -p tcp --dport {m.port}"
                                 " -j REJECT --reject-with tcp-reset")
