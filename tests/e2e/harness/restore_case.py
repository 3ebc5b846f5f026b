"""What the tests of `etcddutl backup` and `etcddutl undo` share: members with an archive."""

import glob
import json
import os
import subprocess

import api
import backup_case
import member
from archived import await_archived


def pairs(client, prefix=b""):
    """Values and leases by key."""
    reply = client.get(prefix or b"\0", range_end=api.prefix_end(prefix) if prefix else b"\0")
    return {kv.key: (kv.value, kv.lease) for kv in reply.kvs}


def revision_of(client):
    return client.get(b"none").header.revision


class RestoreTest(backup_case.BackupTest):
    def setUp(self):
        self.archive = self.path("archive")
        self.url = f"file://{self.archive}"
        self.reading = []  # flags that every reader of the archive needs
        self.temporary = self.path("tmp")
        os.mkdir(self.temporary)

    def tearDown(self):
        self.assertEqual(os.listdir(self.temporary), [], "scratch space is left")

    def launch(self, *arguments, variables=None, stdin=subprocess.DEVNULL):
        environment = {name: value for name, value in os.environ.items()
                       if not name.startswith("ETCDCTL_")}
        process = subprocess.Popen(
            [backup_case.utl_binary(), *map(str, arguments)], stdin=stdin, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE, encoding="utf-8",
            env={**environment, "TMPDIR": self.temporary, **(variables or {})})
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def tool(self, *arguments, code=0, **options):
        """Runs etcddutl; returns stdout, and stderr behind it unless JSON was asked for."""
        process = self.launch(*arguments, **options)
        out, err = process.communicate(timeout=member.PATIENCE_SECONDS)
        self.assertEqual(process.returncode, code, f"{arguments}\n{out}{err}")
        return json.loads(out) if "json" in arguments else out + err

    def timelines(self):
        if not glob.glob(f"{self.archive}/*/*/*/*"):
            return []
        return self.tool("backup", "list", self.url, *self.reading, "-w", "json")["timelines"]

    def archiving(self, *args, **options):
        """A member, once its timeline has a base."""
        before = len(self.timelines())
        made = self.member("--backup-url", self.url, *args, **options).start()
        self.until("a base", lambda: sum(bool(one["bases"]) for one in self.timelines()) > before)
        return made

    def shipped(self, client):
        """Waits until the archive has all that the member has; returns the revision."""
        status = client.status()
        await_archived(lambda: [span["to"]["logIndex"]
                                for span in self.timelines()[-1]["restorable"][-1:]],
                       status.raftIndex)
        return status.header.revision
