"""Backups from etcdd to etcd and from etcd to etcdd; data directories of etcd taken over.

  backup_test.py [--seeds N]    as many random histories go from etcd to etcdd and back
"""

import json
import os
import shutil
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

import grpc

import api
import backup_case
import member
from logins import (PASSWORD, GrantPermissionRequest, GrantRoleRequest, RoleAddRequest,
                    UserAddRequest, log_in, turn_on)

SEEDS = 20
# Histories at a time: most of their time goes by while somebody starts or syncs.
AT_ONCE = 4
_STOCK = member.installed("etcd") and member.installed("etcdctl")


@unittest.skipUnless(_STOCK, "etcd is not installed")
class LadderTest(backup_case.BackupTest):
    """From one kind of server to the other, and back: nothing that a client sees changes."""

    def climb(self, seed, first_is_stock):
        origin = self.stock() if first_is_stock else self.member()
        origin.start()
        backup_case.live_through(self.client(origin), seed, 250)
        expected = self.facts(origin)
        for step, stock in enumerate([not first_is_stock, first_is_stock]):
            backup = self.save(origin, f"{seed}-{step}.backup")
            status = json.loads(self.etcdctl("snapshot", "status", backup, "-w", "json"))
            ours = json.loads(self.utl("snapshot", "status", backup, "-w", "json"))
            self.assertEqual(ours["hash"], status["hash"])
            self.assertEqual(ours["totalSize"], status["totalSize"])
            origin.stop()
            origin = self.from_backup(backup, f"{seed}-{step}", stock)
            self.assertEqual(self.facts(origin), expected)
        client = self.client(origin)
        self.assertEqual(client.put(b"more", b"x").header.revision, expected["revision"] + 1)
        origin.stop()

    def test_from_etcd_and_back(self):
        self.path("")  # made once, not by each thread
        with ThreadPoolExecutor(AT_ONCE) as pool:
            climbs = {seed: pool.submit(self.climb, seed, first_is_stock=True)
                      for seed in range(SEEDS)}
        for seed, climb in climbs.items():
            with self.subTest(seed):
                climb.result()

    def test_from_etcdd_and_back(self):
        for seed in (1003, 1004):
            with self.subTest(seed):
                self.climb(seed, first_is_stock=False)


class SnapshotTest(backup_case.BackupTest):
    """Maintenance.Snapshot itself."""

    def test_messages(self):
        m = self.member().start()
        client = self.client(m)
        for i in range(30):
            client.put(b"k%d" % i, b"v" * 100_000)
        blobs = list(client.Snapshot(api.message("SnapshotRequest")()))
        total = sum(len(blob.blob) for blob in blobs) - 32
        self.assertEqual(total % 4096, 0)
        for blob in blobs[:-1]:  # MAINT-040
            total -= len(blob.blob)
            self.assertLessEqual(len(blob.blob), 32 << 10)
            self.assertEqual(blob.remaining_bytes, total)
            self.assertEqual(blob.version, "3.7.0")
        self.assertEqual((len(blobs[-1].blob), blobs[-1].remaining_bytes), (32, 0))

    def test_a_client_that_goes_or_stops_reading_holds_up_nobody(self):
        m = self.member().start()
        client = self.client(m)
        for i in range(40):
            client.put(b"k%d" % i, os.urandom(500_000))
        stalled = self.client(m).Snapshot(api.message("SnapshotRequest")())
        next(stalled)
        gone = self.client(m).Snapshot(api.message("SnapshotRequest")())
        next(gone)
        gone.cancel()
        for i in range(40):
            client.put(b"k%d" % i, b"new")
        rest = b"".join(blob.blob for blob in stalled)
        self.assertGreater(len(rest), 20_000_000)  # the state of before
        self.assertEqual(client.value(b"k7"), b"new")
        self.assertEqual(m.terminate(), 0)


class RestoreTest(backup_case.BackupTest):
    """etcddutl snapshot restore, export and hashkv."""

    def test_a_directory_that_etcdctl_restored(self):
        """Its database still names the members of the old cluster, as etcdctl of 3.4 leaves it."""
        origin = self.member().start()
        self.client(origin).put(b"k", b"v")
        backup = self.save(origin, "old.backup")
        cluster = member.Cluster(1)
        self.addCleanup(cluster.stop)
        new = cluster.members[0]
        self.etcdctl("snapshot", "restore", backup, "--data-dir", new.data_dir, "--name", new.name,
                     "--initial-cluster", f"{new.name}={new.peer_url}",
                     "--initial-advertise-peer-urls", new.peer_url)
        cluster.start()
        client = self.client(new)
        self.until("a put", lambda: client.put(b"after", b"x"))
        listed = client.MemberList(api.message("MemberListRequest")()).members
        self.assertEqual([list(m.peerURLs) for m in listed], [[new.peer_url]])
        self.assertIn("restart all clients", new.log_text())

    def test_a_cluster_from_one_backup(self):
        origin = self.member().start()
        backup_case.live_through(self.client(origin), 5, 60)
        expected = self.facts(origin)
        backup = self.save(origin, "cluster.backup")
        cluster = member.Cluster(3)
        self.addCleanup(cluster.stop)
        for m in cluster.members:
            self.utl("snapshot", "restore", backup, "--data-dir", m.data_dir, "--name", m.name,
                     "--initial-cluster", cluster.initial_cluster(),
                     "--initial-advertise-peer-urls", m.peer_url,
                     "--initial-cluster-token", cluster.token)
        cluster.start()
        for m in cluster.members:
            self.assertEqual(self.facts(m), expected)
        # One that joins gets the whole state, not only the log that began with the restore.
        cluster.members[0].kill()
        shutil.rmtree(cluster.members[0].data_dir)
        client = self.client(cluster.members[1])
        # The killed one may have been the leader, whose office is vacant for a while.
        self.until("a put", lambda: client.put(b"after", b"x"))
        ids = {m.name: m.ID for m in client.MemberList(api.message("MemberListRequest")()).members}
        client.MemberRemove(api.message("MemberRemoveRequest")(ID=ids[cluster.members[0].name]))
        lost = cluster.members[0]
        cluster.forget(lost)
        joiner = cluster.joiner()
        request = api.message("MemberAddRequest")(peerURLs=[joiner.peer_url])
        self.until("an addition", lambda: client.MemberAdd(request, timeout=10))
        joiner.start()
        self.assertEqual(self.facts(joiner), self.facts(cluster.members[0]))

    def test_bump_revision(self):
        origin = self.member().start()
        client = self.client(origin)
        last = client.put(b"k", b"v").header.revision
        backup = self.save(origin, "bump.backup")
        self.assertIn("--mark-compacted", self.utl(
            "snapshot", "restore", backup, "--bump-revision", "1000", code=128))
        data_dir = self.path("bumped")
        self.utl("snapshot", "restore", backup, "--data-dir", data_dir, "--bump-revision", "1000",
                 "--mark-compacted")
        bumped = self.client(self.member(data_dir=data_dir).start())
        reply = bumped.put(b"k", b"w")
        self.assertEqual(reply.header.revision, last + 1001)
        self.assertEqual(bumped.hash_kv().compact_revision, last + 1000)
        self.assertEqual(bumped.value(b"k"), b"w")

    def test_refusals_leave_nothing(self):
        origin = self.member().start()
        self.client(origin).put(b"k", b"v" * 10_000)
        backup = self.save(origin, "good.backup")
        with open(backup, "rb") as file:
            good = file.read()
        damaged, cut = self.path("damaged.backup"), self.path("cut.backup")
        with open(damaged, "wb") as file:
            file.write(good[:9000] + b"?" + good[9001:])
        with open(cut, "wb") as file:
            file.write(good[:-5000])
        data_dir = self.path("refused")
        for path, text in ((damaged, "sha256"), (cut, "skip-hash-check"), ("none", "none")):
            self.assertIn(text, self.utl("snapshot", "restore", path, "--data-dir", data_dir,
                                         code=1))
            self.assertFalse(os.path.exists(os.path.join(data_dir, "member")))
        self.utl("snapshot", "restore", backup, "--data-dir", data_dir)
        self.assertIn("not empty", self.utl("snapshot", "restore", backup, "--data-dir", data_dir,
                                            code=1))

    def test_a_stopped_member_and_an_older_etcd(self):
        origin = self.member().start()
        backup_case.live_through(self.client(origin), 6, 60)
        expected = self.facts(origin)
        out = self.path("exported.backup")
        self.assertIn("runs on", self.utl("snapshot", "export", origin.data_dir, out, code=1))
        self.assertEqual(origin.terminate(), 0)
        self.utl("snapshot", "export", origin.data_dir, out, "--target-version", "3.5")
        found = json.loads(self.utl("hashkv", out, "-w", "json"))
        self.assertEqual((found["hash"], found["hashRevision"]),
                         (expected["hashes"][-1], expected["revision"]))
        self.assertEqual(json.loads(self.utl("snapshot", "status", out, "-w", "json"))["version"],
                         "")
        if _STOCK:
            self.assertEqual(self.facts(self.from_backup(out, "older", stock=True)), expected)


class CompletionTest(backup_case.BackupTest):
    """What bash offers for a line of etcddutl."""

    def offered(self, line):
        script = """
            source <(etcddutl completion bash)
            COMP_LINE=$1 COMP_POINT=${#1}
            _etcddutl
            printf '%s\\n' "${COMPREPLY[@]}" """
        path = os.path.dirname(backup_case.utl_binary()) + ":" + os.environ["PATH"]
        return subprocess.run(["bash", "-ec", script, "bash", line], check=True,
                              stdout=subprocess.PIPE, encoding="utf-8",
                              env={**os.environ, "PATH": path}).stdout.split()

    def test_bash(self):
        self.assertEqual(self.offered("etcddutl sn"), ["snapshot"])
        self.assertEqual(self.offered("etcddutl snapshot "), ["status", "restore", "export"])
        self.assertEqual(self.offered("etcddutl snapshot restore old.db --data-dir x --wal"),
                         ["--wal-dir"])
        self.assertIn("--write-out", self.offered("etcddutl -w json hashkv --"))
        self.assertEqual(self.offered("etcddutl hashkv "), [])  # bash offers files then
        self.assertNotIn("__complete", self.offered("etcddutl "))
        for shell in "zsh", "fish", "powershell":
            self.assertIn("etcddutl __complete", self.utl("completion", shell))


@unittest.skipUnless(_STOCK, "etcd is not installed")
class AuthenticationTest(backup_case.BackupTest):
    """Users, roles, permissions and the switch go along, and logins work afterwards."""

    ROOT = ("--user", f"root:{PASSWORD}")

    def lived(self, of):
        client = self.client(of)
        client.put(b"anna/k", b"v")
        for name, key, range_end, kind in (("reader", b"anna", b"b", 0), ("writer", b"log", b"", 1),
                                           ("gone", b"\0", b"\0", 2)):
            client.RoleAdd(RoleAddRequest(name=name), timeout=20)
            client.RoleGrantPermission(GrantPermissionRequest(
                name=name, perm={"permType": kind, "key": key, "range_end": range_end}), timeout=20)
        client.UserAdd(UserAddRequest(name="carl", options={"no_password": True}), timeout=20)
        for role in ("reader", "writer", "gone"):
            client.UserGrantRole(GrantRoleRequest(user="carl", role=role), timeout=20)
        client.RoleDelete(api.message("AuthRoleDeleteRequest")(role="gone"), timeout=20)
        turn_on(client, "anna", "ben")
        root = log_in(client, "root")
        client.UserGrantRole(GrantRoleRequest(user="ben", role="reader"), timeout=20, metadata=root)
        client.UserChangePassword(api.message("AuthUserChangePasswordRequest")(
            name="ben", password="new"), timeout=20, metadata=root)
        return of

    def rights(self, of):
        """Who there is and what they may do, as root sees it; then everybody else tries."""
        nobody = self.client(of)
        self.assert_code(grpc.StatusCode.INVALID_ARGUMENT, "user name is empty",
                         nobody.put, b"k", b"v")
        for user, password in (("ben", PASSWORD), ("carl", ""), ("dora", PASSWORD)):
            with self.assertRaises(grpc.RpcError):
                log_in(nobody, user, password)
        anna = self.client(of, metadata=log_in(nobody, "anna"))
        ben = self.client(of, metadata=log_in(nobody, "ben", "new"))
        self.assertEqual(anna.value(b"anna/k"), b"v")
        self.assertEqual(ben.value(b"anna/k"), b"v")
        for client, key in (anna, b"ben/k"), (ben, b"anna/k"), (anna, b"log"):
            self.assert_code(grpc.StatusCode.PERMISSION_DENIED, "", client.put, key, b"v")
        login = log_in(nobody, "root")
        root = self.client(of, metadata=login)
        users = root.UserList(api.message("AuthUserListRequest")(), timeout=20).users
        roles = root.RoleList(api.message("AuthRoleListRequest")(), timeout=20).roles
        return (
            {name: sorted(root.UserGet(api.message("AuthUserGetRequest")(name=name),
                                       timeout=20).roles) for name in users},
            {name: [str(perm) for perm in root.RoleGet(api.message("AuthRoleGetRequest")(role=name),
                                                       timeout=20).perm] for name in roles},
            self.facts(of, login))

    def climb(self, origin, stock):
        """From a member to one of the other kind and back, by backups."""
        expected = self.rights(self.lived(origin.start()))
        self.assertEqual(set(expected[0]), {"root", "anna", "ben", "carl"})
        self.assertEqual(expected[0]["carl"], ["reader", "writer"])
        for kind in stock, not stock:
            backup = self.save(origin, f"auth-{kind}.backup", *self.ROOT)
            origin.stop()
            origin = self.from_backup(backup, f"auth-{kind}", kind)
            self.assertEqual(self.rights(origin), expected)
        return origin, expected

    def test_from_etcdd_and_back(self):
        origin, expected = self.climb(self.member("--bcrypt-cost", "4"), stock=True)
        # Without a member, for an older etcd.
        self.assertEqual(origin.terminate(), 0)
        backup = self.path("auth-exported.backup")
        self.utl("snapshot", "export", origin.data_dir, backup, "--target-version", "3.4")
        self.assertEqual(self.rights(self.from_backup(backup, "auth-older", stock=True)), expected)

    def test_from_etcd_and_back(self):
        stock, expected = self.climb(self.stock(), stock=False)
        # Its data directory instead of a backup.
        stock.kill()
        data_dir = self.path("auth-imported")
        self.utl("import", "--data-dir", stock.data_dir, "--to", data_dir)
        self.assertEqual(self.rights(self.member(data_dir=data_dir).start()), expected)


@unittest.skipUnless(_STOCK, "etcd is not installed")
class TakeOverTest(backup_case.BackupTest):
    """Data directories of etcd."""

    def lived(self, seed, **options):
        stock = self.stock(**options).start()
        backup_case.live_through(self.client(stock), seed, 150)
        return stock, self.facts(stock)

    def test_import_after_a_kill(self):
        stock, expected = self.lived(7)
        self.assertIn("lock", self.utl("import", "--data-dir", stock.data_dir, "--to",
                                       self.path("busy"), code=1))
        stock.kill()  # part of it is in the log only
        data_dir = self.path("imported")
        self.utl("import", "--data-dir", stock.data_dir, "--to", data_dir)
        ours = self.member(data_dir=data_dir).start()
        self.assertEqual(self.facts(ours), expected)
        stock.start()  # nothing of it was changed
        self.assertEqual(self.facts(stock), expected)
        self.assertEqual(self.client(ours).status().header.member_id,
                         self.client(stock).status().header.member_id)

    def test_take_over_in_place_and_back(self):
        stock, expected = self.lived(8)
        stock.kill()
        refused = self.member(data_dir=stock.data_dir)
        self.assertEqual(refused.run_to_end(), 1)
        self.assertIn("--take-over-etcd-data", refused.log_text())
        ours = self.member("--take-over-etcd-data", data_dir=stock.data_dir).start()
        self.assertEqual(self.facts(ours), expected)
        self.client(ours).put(b"new", b"x")
        ours.kill()
        ours.start()  # the flag changes nothing any more
        self.assertEqual(self.client(ours).value(b"new"), b"x")
        self.assertEqual(ours.terminate(), 0)
        os.rename(os.path.join(stock.data_dir, "member"), self.path("ours"))
        os.rename(self.path("ours/member.etcd"), os.path.join(stock.data_dir, "member"))
        stock.start()
        self.assertEqual(self.facts(stock), expected)

    def test_a_fresh_restore_needs_no_flag(self):
        stock, expected = self.lived(10)
        backup = self.save(stock, "fresh.db")
        data_dir = self.path("restored")
        self.etcdctl("snapshot", "restore", backup, "--data-dir", data_dir)
        ours = self.member(data_dir=data_dir).start()
        self.assertEqual(self.facts(ours), expected)
        # One that etcd has run on is refused as ever.
        data_dir = self.path("run")
        self.etcdctl("snapshot", "restore", backup, "--data-dir", data_dir)
        again = self.stock(data_dir=data_dir).start()
        again.terminate()
        refused = self.member(data_dir=data_dir)
        self.assertEqual(refused.run_to_end(), 1)
        self.assertIn("--take-over-etcd-data", refused.log_text())

    def test_take_over_with_a_log_elsewhere(self):
        wal_dir = self.path("wal")
        stock, expected = self.lived(9)
        stock.terminate()
        os.rename(os.path.join(stock.data_dir, "member", "wal"), wal_dir)
        ours = self.member("--take-over-etcd-data", "--wal-dir", wal_dir,
                           data_dir=stock.data_dir).start()
        self.assertEqual(self.facts(ours), expected)
        self.client(ours).put(b"new", b"x")
        ours.terminate()
        kept = self.path("kept")
        os.makedirs(kept)
        os.rename(os.path.join(stock.data_dir, "member/member.etcd"), os.path.join(kept, "member"))
        self.assertEqual(self.facts(self.stock(data_dir=kept).start()), expected)


if __name__ == "__main__":
    if "--seeds" in sys.argv:
        at = sys.argv.index("--seeds")
        SEEDS = int(sys.argv[at + 1])
        del sys.argv[at:at + 2]
    unittest.main()
