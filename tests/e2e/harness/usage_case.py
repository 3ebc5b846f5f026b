"""What the tests of `etcddutl du` and `etcddutl quota` share."""

import collections
import json
import os
import pty
import subprocess

import api
from backup_case import BackupTest, utl_binary
from case import ProcessesTest
from member import PATIENCE_SECONDS

v1 = api.package("etcdd.v1")


def call(client, method, **fields):
    """A method of proto/usage.proto, such as "Usage/List"."""
    name = method.replace("/", "")
    stub = client.channel.unary_unary(
        "/etcdd.v1." + method, request_serializer=api.serialized,
        response_deserializer=getattr(v1, name + "Response").FromString)
    return stub(getattr(v1, name + "Request")(**fields), timeout=client.timeout_seconds,
                metadata=client.metadata)


def update(client, key, value):
    """As Kubernetes creates and updates an object."""
    revision = sum(kv.mod_revision for kv in client.get(key).kvs)
    return client.txn([{"request_put": {"key": key, "value": value}}],
                      compare=[{"key": key, "target": "MOD", "mod_revision": revision}])


def counted(client, prefix, compacted=0):
    """The row of `du`, from all values and all events behind the compact revision."""
    def sizes(revision):
        kvs = client.get(b"\0", range_end=b"\0", revision=revision).kvs
        return {kv.key: len(kv.key) + len(kv.value) for kv in kvs if kv.key.startswith(prefix)}
    first = max(compacted, 1)
    live, history = collections.Counter(sizes(first)), 0
    for _, events in client.history(first + 1, client.get(b"any").header.revision):
        for event in events:
            key = event.kv.key
            history += live.pop(key, 0)
            if key.startswith(prefix) and event.type == 0:
                live[key] = len(key) + len(event.kv.value)
    return {"prefix": prefix.decode(), "keys": len(live), "bytes": sum(live.values()),
            "history_bytes": history}


class UsageCase(BackupTest, ProcessesTest):

    def ask(self, of, *arguments, code=0):
        return self.utl(*arguments, "--endpoints", of.endpoint, code=code)

    def set_quota(self, of, *arguments, answer=None, code=0, agrees=True):
        """What `quota set` says on stderr. With an `answer` it runs on a terminal."""
        if agrees and answer is None:
            arguments += ("--yes",)
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        os.write(keyboard, f"{answer}\n".encode())
        ended = subprocess.run(
            [utl_binary(), "quota", "set", *arguments, "--endpoints", of.endpoint],
            stdin=subprocess.DEVNULL if answer is None else terminal, capture_output=True,
            text=True, timeout=PATIENCE_SECONDS, check=False)
        self.assertEqual(ended.returncode, code, ended.stderr)
        return ended.stderr.removeprefix(f"Cluster to change: {of.endpoint}\n")

    def level(self, of):
        return call(self.client(of), "Quota/List").feature_level

    def du(self, of, *arguments):
        return json.loads(self.ask(of, "du", "-w", "json", *arguments))

    def du_offline(self, *arguments):
        return json.loads(self.utl("du", "-w", "json", *arguments))

    def quotas(self, of):
        return json.loads(self.ask(of, "quota", "list", "-w", "json"))
