"""Three machines with `auto` and an encrypted archive on a share, and what an operator does there.

Each member has `settings`, a dictionary of flags that counts from its next start. A symbolic link
stands in for its mount of the share.
"""

import collections
import os
import pathlib
import secrets
import shutil
import time

import api
import logins
from archive_case import backup_metric
from doctor_case import DoctorCase, utl
from http_pages import fetch

# The times are those of its first attempt and of its acknowledgement.
Write = collections.namedtuple("Write", "key began ended revision")


class Installation(DoctorCase):

    def install(self):
        self.machines = self.cluster(3)
        self.members = self.machines.members
        self.share = pathlib.Path(self.members[0].scratch, "share")
        self.share.mkdir()
        self.key = secrets.token_hex(32)
        self.writes = []
        self.has_users = False
        self.common = {
            "initial-cluster": self.machines.initial_cluster(), "initial-cluster-state": "auto",
            "initial-cluster-token": "shop", "bcrypt-cost": "4", "backup-retention": "1h",
            "backup-upload-interval": "100ms"}
        for m in self.members:
            self.set_up_machine(m)
        self.start(*self.members)

    def set_up_machine(self, m):
        m.mount, m.key_file = pathlib.Path(m.scratch, "mount"), pathlib.Path(m.scratch, "key")
        m.key_file.write_text(self.key)
        self.mount(m)
        m.settings = self.right_settings(m)

    def right_settings(self, m):
        return {**self.common, "name": m.name, "data-dir": m.data_dir,
                "initial-advertise-peer-urls": m.peer_url, "backup-url": f"file://{m.mount}",
                "backup-key-file": m.key_file}

    def mount(self, m):
        if not m.mount.is_symlink():
            shutil.rmtree(m.mount, ignore_errors=True)
            m.mount.symlink_to(self.share)

    def start(self, *members, flags=()):
        for m in members:
            m.args = [*(f"--{name}={value}" for name, value in m.settings.items()), *flags]
            m.launch()
        self.await_ready(*members)

    def await_ready(self, *members):
        for m in members:
            self.until(f"{m.name} is ready", lambda: self.is_ready(m))

    def is_ready(self, m):
        self.assertTrue(m.alive(), m.alive() or m.log_text()[-2000:])
        try:
            return fetch(m.port, "/readyz")[0] == 200 or time.sleep(0.2)
        except OSError:
            return time.sleep(0.2)

    def restart(self, *members):
        """One at a time."""
        for m in members:
            m.terminate()
            self.start(m)

    @staticmethod
    def lose_disks(*members):
        for m in members:
            m.kill()
        for m in members:
            shutil.rmtree(m.data_dir)

    def ask(self, m, request):
        def once():
            with api.Client(m.endpoint, 5) as client:
                login = logins.log_in(client, "root") if self.has_users else None
            with api.Client(m.endpoint, 5, login) as client:
                return request(client)
        return self.until(f"an answer of {m.endpoint}", once)

    def write(self):
        key, began = b"key/" + secrets.token_hex(8).encode(), time.time()
        reply = self.ask(next(m for m in self.members if m.alive()), lambda c: c.put(key, b""))
        self.writes.append(Write(key, began, time.time(), reply.header.revision))

    def await_archived(self):
        self.until("the writes in the archive", lambda: time.sleep(0.2) or any(
            backup_metric(m, "revision") >= self.writes[-1].revision
            and backup_metric(m, "restorable_from_timestamp_seconds")
            for m in self.members if m.alive()))

    def keys(self, m):
        return {pair.key for pair in self.ask(m, lambda c: c.get(b"key/", range_end=b"key0")).kvs}

    def examine(self):
        login = ["--user", f"root:{logins.PASSWORD}"] if self.has_users else []
        return self.doctor(self.members, *login)

    def backup(self, m, command, *flags):
        """Runs `etcddutl backup` with the member's environment file. Returns what it prints."""
        path = os.path.join(m.scratch, "environment")
        pathlib.Path(path).write_text("".join(
            f"ETCD_{name.upper().replace('-', '_')}={value}\n"
            for name, value in m.settings.items()))
        done = utl("backup", command, "--env-file", path, *flags)
        self.assertEqual(done.returncode, 0, done)
        return done.stdout + done.stderr
