"""`etcddutl check` and `etcddutl salvage` on members that were killed, are one of three, still run,
or have no room for a copy."""

import json
import os
import shutil
import subprocess
import unittest

import grpc

import api
import wal_file
from backup_case import utl_binary, utl_json
from case import ProcessesTest

IS_ROOT = os.geteuid() == 0


class SalvageTest(ProcessesTest):

    def killed(self, *args):
        """A member that was killed with the newest keys in its log alone."""
        m = self.member("--snapshot-count", "100", *args).start()
        with api.Client(m.endpoint) as client:
            self.fill(client, 0, 150)
            m.wait_for_log("saved snapshot")
            self.fill(client, 150, 40)
        m.kill()
        return m

    def fill(self, client, begin, count):
        for i in range(begin, begin + count):
            client.put(b"key%03d" % i, b"%d" % i + os.urandom(2000))

    def salvaged(self, source, *args):
        """A member on what was saved, and the report."""
        to = os.path.join(source.scratch, "saved")
        run = utl_json("salvage", source.data_dir, "--to", to)
        self.assertEqual(run.returncode, 0, run.stderr)
        return self.member(*args, data_dir=to).start(), json.loads(run.stdout)

    def keys(self, m):
        with api.Client(m.endpoint) as client:
            kvs = client.get(b"key", range_end=b"kez").kvs
            client.put(b"goes", b"on")
        for kv in kvs:
            self.assertEqual(int(kv.key[3:]), int(kv.value[:-2000]))
        return len(kvs)

    def test_killed_member(self):
        m = self.killed()
        before = {path: os.stat(path).st_mtime_ns for path in self.files(m)}
        checked = utl_json("check", m.data_dir)
        self.assertEqual(checked.returncode, 0, checked.stdout)
        self.assertGreater(json.loads(checked.stdout)["lastIndex"], 190)
        new, report = self.salvaged(m)
        self.assertTrue(report["complete"], report)
        self.assertGreater(report["entries"], 0)
        self.assertEqual(self.keys(new), 190)
        self.assertEqual({path: os.stat(path).st_mtime_ns for path in self.files(m)}, before)

    def test_check_says_when_its_figures_leave_out_writes(self):
        def checked():
            return subprocess.check_output([utl_binary(), "check", m.data_dir], text=True)

        m = self.killed()
        self.assertRegex(checked(), r"^whole: .*\n.* leave out the writes after index \d+")
        self.assertEqual(self.keys(m.start()), 190)
        m.terminate()
        self.assertRegex(checked(), r"^whole: revision 192, .*\n\Z")

    def test_check_raises_its_limit_of_open_files(self):
        m = self.member()
        for number in range(12):
            with api.Client(m.start().endpoint) as client:
                self.fill(client, number * 10, 10)
            m.terminate()
        checked = subprocess.run(["prlimit", "--nofile=8:", utl_binary(), "check", m.data_dir],
                                 capture_output=True, text=True, check=False)
        self.assertEqual(checked.returncode, 0, checked)

    def test_an_unfinished_repair_is_not_whole(self):
        m = self.killed()
        with open(os.path.join(m.data_dir, "member", "etcdd.damaged"), "w") as note:
            json.dump({"part": "storage", "found": "a wrong checksum"}, note)
        checked = utl_json("check", m.data_dir)
        self.assertEqual(checked.returncode, 1)
        self.assertIn("a repair has not ended; the member found: a wrong checksum", checked.stdout)

    def files(self, m):
        return [os.path.join(folder, name) for folder, _, names in os.walk(m.data_dir)
                for name in names]

    def damage_table(self, m):
        tables = [path for path in self.files(m) if path.endswith(".sst")]
        largest = max(tables, key=os.path.getsize)
        with open(largest, "r+b") as file:
            file.seek(os.path.getsize(largest) // 2)
            file.write(b"damaged")
        checked = utl_json("check", m.data_dir)
        self.assertEqual(checked.returncode, 1)
        self.assertIn(os.path.basename(largest), checked.stdout)

    def test_killed_member_with_a_damaged_table(self):
        m = self.killed()
        self.damage_table(m)
        new, report = self.salvaged(m)
        self.assertTrue(report["complete"] and report["rebuilt"], report)
        self.assertEqual((report["revision"], self.keys(new)), (191, 190))
        self.assertNotIn("restart all clients", str(report) + new.log_text())

    def test_authentication_is_on_after_an_entry_that_cannot_be_read(self):
        m = self.killed()
        with open(m.wal_segments()[-1], "r+b") as segment:
            segment.seek(segment.read().index(b"key180") - 100)
            segment.write(os.urandom(3000))
        new, report = self.salvaged(m)
        self.assertIn("auth disable", str(report["warnings"]))
        with self.assertRaisesRegex(Exception, "user name is empty"):
            self.keys(new)

    def test_only_the_wal_is_left(self):
        m = self.killed()
        shutil.rmtree(m.backend_dir())
        self.assertEqual(self.keys(self.salvaged(m)[0]), 190)

    def test_the_wal_does_not_show_a_bumped_revision(self):
        m = self.killed()
        m.args += ["--force-new-cluster", "--force-new-cluster-bump-amount", "1000"]
        m.start().terminate()
        self.damage_table(m)
        new, report = self.salvaged(m)
        self.assertGreater(report["revision"], 1000)
        self.assertIn("restart all clients", str(report["warnings"]))
        self.assertIn("restart all clients", new.log_text())
        self.assertIn("revisions", report["lost"][-1]["lost"])
        found = self.keys(new)
        self.assertLess(found, 190)
        self.assertGreater(found, 150)

    def test_one_of_three(self):
        cluster = self.started(3)
        client = self.clients[cluster.members[0]]
        self.fill(client, 0, 50)
        client.put(b"last", b"v")  # with it the logs note that the others are committed
        self.same_hashes(cluster.members)
        # A member with a slow disk applies entries that its own log does not have yet.
        self.until("the log has it", lambda: any(
            b"last" in record
            for _, record in wal_file.records(cluster.members[1].wal_segments()[-1])))
        for m in cluster.members:
            m.kill()
        new, report = self.salvaged(cluster.members[1], "--force-new-cluster")
        self.assertTrue(report["complete"] and report["forceNewCluster"], report)
        self.assertEqual(self.keys(new), 50)

    def test_a_restarted_survivor_gives_a_snapshot(self):
        cluster = self.started(2)
        m = self.leader_of(cluster)
        self.until("a version", lambda: any("cluster version is updated" in one.messages()
                                            for one in cluster.members))
        self.fill(self.clients[m], 0, 10)
        self.clients[m].put(b"last", b"v")  # with it the log notes that the others are committed
        for one in cluster.members:
            one.kill()
        exported, sent = m.scratch + "/exported", m.scratch + "/sent"
        before = os.listdir(m.scratch)
        run = utl_json("snapshot", "export", m.data_dir, exported)
        self.assertCountEqual(os.listdir(m.scratch), [*before, "exported"], run.stderr)

        def snapshot():
            with api.Client(m.endpoint) as client:
                parts = client.Snapshot(api.message("SnapshotRequest")(), timeout=20)
                return b"".join(part.blob for part in parts)
        m.launch()
        with open(sent, "wb") as file:
            file.write(self.until("a snapshot", snapshot))
        for path, keys in (exported, [11]), (sent, [10, 11]):
            self.assertIn(json.loads(utl_json("snapshot", "status", path).stdout)["totalKey"], keys)

    def test_a_member_that_never_had_data_gives_no_snapshot(self):
        m = self.cluster(2, "--election-timeout", "500").members[0].launch()
        client = self.client(m)
        self.until("its status", client.status)
        with self.assertRaises(grpc.RpcError):
            next(client.Snapshot(api.message("SnapshotRequest")(), timeout=2))

    def test_refused_while_a_member_runs(self):
        m = self.member().start()
        for command in ["check", m.data_dir], ["salvage", m.data_dir, "--to", m.scratch + "/new"]:
            run = utl_json(*command)
            self.assertEqual(run.returncode, 1)
            self.assertIn("a member runs on", run.stderr)
        self.assertFalse(os.path.exists(m.scratch + "/new"))

    @unittest.skipUnless(IS_ROOT, "mounts a file system")
    def test_without_room_nothing_is_written(self):
        m = self.killed()
        small = os.path.join(m.scratch, "small")
        os.mkdir(small)
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4m", "tmpfs", small],
                          stderr=subprocess.DEVNULL, check=False).returncode != 0:
            self.skipTest("mount is not allowed here")
        self.addCleanup(subprocess.run, ["umount", small], check=True)
        run = utl_json("salvage", m.data_dir, "--to", os.path.join(small, "new"))
        self.assertEqual(run.returncode, 1)
        self.assertIn("No space left on device", run.stderr)
        self.assertEqual(os.listdir(small), [])


if __name__ == "__main__":
    unittest.main()
