"""What the tests of backups share: random histories, hashes of all revisions, the offline tool."""

import os
import random
import subprocess

import api
import case
import etcdctl
import member

KEYS = [b"k%02d" % i for i in range(40)]


def utl_binary():
    """etcddutl; CMake names it in the environment, by hand it is the one built with etcdd."""
    beside = os.path.join(os.path.dirname(os.path.dirname(member.etcdd_binary())),
                          "etcddutl", "etcddutl")
    return os.environ.get("ETCDDUTL_BINARY", beside)


def utl_json(*arguments):
    """Runs etcddutl with JSON output, and returns the ended process."""
    return subprocess.run([utl_binary(), *arguments, "-w", "json"],
                          capture_output=True, text=True, check=False)


def live_through(client, seed, steps):
    """A random history: puts, deletions, transactions, leases, compactions, a few big values."""
    rng = random.Random(seed)
    leases = []
    for _ in range(steps):
        kind = rng.randrange(100)
        key = rng.choice(KEYS)
        if kind < 55:
            size = 300_000 if rng.randrange(60) == 0 else rng.randrange(200)
            client.put(key, rng.randbytes(size), lease=rng.choice(leases + [0]))
        elif kind < 70:
            client.delete(key, range_end=rng.choice([b"", api.prefix_end(key[:2])]))
        elif kind < 85:
            keys = rng.sample(KEYS, 3)
            client.txn([api.RequestOp(request_put=api.PutRequest(key=keys[0], value=b"txn")),
                        api.RequestOp(request_delete_range=api.DeleteRangeRequest(key=keys[1])),
                        api.RequestOp(request_put=api.PutRequest(key=keys[2], value=b"txn"))])
        elif kind < 90:
            leases.append(client.grant(rng.randrange(5000, 9000), rng.randrange(1, 1 << 62)).ID)
        elif kind < 92 and leases:
            client.LeaseRevoke(api.LeaseRevokeRequest(ID=leases.pop(0)))
        elif kind < 94:
            now = client.get(b"none").header.revision
            compacted = client.hash_kv().compact_revision
            if now - 20 > max(compacted, 1):
                client.compact(now - rng.randrange(20), physical=rng.randrange(2) == 0)


class BackupTest(case.ClusterTest):
    """Members, backups of them, and what they become."""

    def path(self, name):
        """A place of this test's own."""
        if not hasattr(self, "scratch"):
            self.scratch = member.Member()  # never started: it has a directory that goes
            self.addCleanup(self.scratch.stop)
        return os.path.join(self.scratch.scratch, name)

    def utl(self, *arguments, code=0):
        """Runs etcddutl; returns what it printed, with what it said on stderr behind it."""
        ended = subprocess.run([utl_binary(), *arguments], stdout=subprocess.PIPE,
                               stderr=subprocess.PIPE, encoding="utf-8", check=False,
                               stdin=subprocess.DEVNULL, timeout=member.PATIENCE_SECONDS)
        self.assertEqual(ended.returncode, code, f"{arguments}\n{ended.stdout}{ended.stderr}")
        return ended.stdout + (ended.stderr if code else "")

    def etcdctl(self, *arguments, endpoint="127.0.0.1:1"):
        ended = etcdctl.Etcdctl(endpoint).run(*arguments)
        self.assertEqual(ended.code, 0, ended)
        return ended.out

    def stock(self, **options):
        made = member.StockEtcd(**options)
        self.addCleanup(made.stop)
        return made

    def save(self, of, name, *flags):
        path = self.path(name)
        self.etcdctl(*flags, "snapshot", "save", path, endpoint=of.endpoint)
        return path

    def from_backup(self, backup, name, stock):
        """A member of the other or the same kind that begins with the backup."""
        data_dir = self.path(name)
        if stock:
            self.etcdctl("snapshot", "restore", backup, "--data-dir", data_dir)
            return self.stock(data_dir=data_dir).start()
        self.utl("snapshot", "restore", backup, "--data-dir", data_dir)
        return self.member(data_dir=data_dir).start()

    def facts(self, of, login=None):
        """All that clients can see of a store: pairs, leases, and the hash of each revision that is
        kept. The compact revision's own hash is left out: a member may remember it from before."""
        client = self.client(of, metadata=login)
        pairs = client.get(b"\0", range_end=b"\0")
        last = pairs.header.revision
        first = client.hash_kv().compact_revision + 1
        return {"revision": last,
                "pairs": [kv.SerializeToString() for kv in pairs.kvs],
                "leases": client.leases(),
                "hashes": [client.hash_kv(rev).hash for rev in range(max(first, 1), last + 1)]}
