"""Three machines with `auto` and an encrypted archive on a share, and what an operator does there.

Each member has `settings`, a dictionary of flags that counts from its next start. A symbolic link
stands in for its mount of the share.
"""

import collections
import contextlib
import os
import pathlib
import re
import secrets
import shlex
import shutil
import time

import api
import logins
from archived import await_archived, restorable_by
from doctor_case import DoctorCase, utl
from http_pages import fetch

# The times are those of its first attempt and of its acknowledgement.
Write = collections.namedtuple("Write", "key began ended revision")


class Installation(DoctorCase):

    def install(self, has_peer_tls):
        self.machines = self.cluster(3, scheme="https" if has_peer_tls else "http")
        self.members = self.machines.members
        self.share = pathlib.Path(self.other_disk(), "share")
        self.share.mkdir()
        self.key = secrets.token_hex(32)
        self.secret_flag = "peer-tls-secret-file" if has_peer_tls else None
        # The intended lines of each secret file. Peer TLS begins in the middle of a rotation.
        self.secrets = [secrets.token_hex(32) for _ in range(2 if has_peer_tls else 1)]
        self.writes = []
        self.lost_writes = []  # by a failover; the archive has them
        self.put_back = set()  # the keys of lost writes that the operator has fetched
        self.has_users = False
        self.common = {
            "initial-cluster-state": "auto",
            "initial-cluster-token": "shop", "bcrypt-cost": "4", "backup-retention": "1h",
            "backup-upload-interval": "100ms"}
        for m in self.members:
            self.set_up_machine(m)
        self.start(*self.members)

    def set_up_machine(self, m):
        m.mount, m.key_file = pathlib.Path(m.scratch, "mount"), pathlib.Path(m.scratch, "key")
        m.key_file.write_text(self.key)
        m.secret_file = pathlib.Path(m.scratch, "secret")
        self.write_secrets(m)
        m.disks = {"data-dir": m.data_dir}
        self.mount(m)
        m.settings = self.right_settings(m)

    def right_settings(self, m):
        secret = {self.secret_flag: m.secret_file} if self.secret_flag else {}
        return {**self.common, **secret, **m.disks, "name": m.name,
                "initial-cluster": self.machines.initial_cluster(),
                "initial-advertise-peer-urls": m.peer_url, "backup-url": f"file://{m.mount}",
                "backup-key-file": m.key_file}

    def write_secrets(self, m):
        m.secret_file.touch(0o600)
        m.secret_file.write_text("\n".join(self.secrets))

    def mount(self, m):
        while not m.mount.is_symlink():
            shutil.rmtree(m.mount, ignore_errors=True)
            with contextlib.suppress(FileExistsError):  # the running member has written there again
                m.mount.symlink_to(self.share)

    def start(self, *members, flags=()):
        for m in members:
            m.args = [*(f"--{name}={value}" for name, value in m.settings.items()), *flags]
            m.secrets_in_use = m.secret_file.read_text().split()
            m.key_in_use = m.key_file.read_text()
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
    def lose_disks(*members, only=None):
        """Replaces their disks with empty ones. `only`: the flag of a single disk."""
        for m in members:
            m.kill()
        for m in members:
            for flag in [only] if only else m.disks:
                shutil.rmtree(m.disks[flag])
                os.mkdir(m.disks[flag], 0o700)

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

    def await_last_write(self):
        running = [m for m in self.members if m.alive()]
        await_archived(restorable_by(*running), self.writes[-1].revision, pause_seconds=0.2)

    def keys(self, m):
        return {pair.key for pair in self.ask(m, lambda c: c.get(b"key/", range_end=b"key0")).kvs}

    def examine(self):
        login = ["--user", f"root:{logins.PASSWORD}"] if self.has_users else []
        return self.doctor(self.members, *login)

    def restore(self, *flags):
        """Restores each stopped member from its own settings. The first one gets the flags."""
        first, *others = self.members
        said = self.backup(first, "restore", "--set-aside-old-data", *flags)
        printed = shlex.split(re.search("restore the other members with: (.*)", said)[1])
        for m in others:
            self.backup(m, "restore", "--set-aside-old-data", *printed)

    def backup(self, m, command, *flags):
        """Runs `etcddutl backup` with the member's environment file. Returns what it prints."""
        path = os.path.join(m.scratch, "environment")
        pathlib.Path(path).write_text("".join(
            f"ETCD_{name.upper().replace('-', '_')}={value}\n"
            for name, value in m.settings.items()))
        done = utl("backup", command, "--env-file", path, *flags)
        self.assertEqual(done.returncode, 0, done)
        return done.stdout + done.stderr
