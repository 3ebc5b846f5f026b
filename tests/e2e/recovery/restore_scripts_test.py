"""Restore scripts that were written for etcd work any number of times, and keep the version."""

import os
import pathlib
import shutil
import subprocess
import unittest

import mixed_case
from backup_case import BackupTest

RELEASE = "3.6.4"
TICKS = ("--heartbeat-interval", "10", "--election-timeout", "100")


def etcdutl(*arguments):
    script = pathlib.Path(__file__).resolve().parents[1] / "build_etcd.sh"
    program = subprocess.check_output([script, RELEASE, "etcdutl"], text=True).strip()
    ended = subprocess.run([program, *arguments], check=False, capture_output=True, text=True)
    assert ended.returncode == 0, ended.stderr


class RestoreScriptsTest(mixed_case.MixedCase, BackupTest):

    def setUp(self):
        self.etcd = mixed_case.kind_of(RELEASE)(*TICKS)
        self.addCleanup(self.etcd.stop)
        self.client(self.etcd.start()).put(b"k", b"saved")
        self.until("a version", lambda: self.version_of(self.etcd) == "3.6.0")
        self.backup = self.save(self.etcd, "backup")
        self.etcd.terminate()

    def migrated(self):
        m = self.member(*TICKS, "--take-over-etcd-data", data_dir=self.etcd.data_dir).start()
        self.client(m).put(b"k", b"later")
        m.terminate()
        m.args.remove("--take-over-etcd-data")
        return m

    def assert_restored(self, m):
        client = self.client(m.start())
        self.assertEqual(client.value(b"k"), b"saved")
        client.put(b"k", b"later")
        self.assertIn("3.6.", pathlib.Path(m.data_dir, "member/etcd-cluster").read_text())
        m.kill()

    def test_a_script_deletes_member(self):
        m = self.migrated()
        for is_upgraded in False, False, True:
            if is_upgraded:  # where 1.2.0 kept them
                shutil.move(m.data_dir + "/member/member.etcd", m.data_dir)
                m.start().terminate()
            shutil.rmtree(m.data_dir + "/member")
            etcdutl("snapshot", "restore", self.backup, "--data-dir", m.data_dir)
            self.assert_restored(m)

    def test_no_empty_store_serves_after_old_files_have_stopped_a_script(self):
        m = self.migrated()
        old = m.data_dir + "/member"
        for name in "member.etcd", "member.removed", "member.replaced.1", "member.unused.1":
            old = shutil.move(old, f"{m.data_dir}/{name}")
            self.assertEqual(m.run_to_end(), 1)
            self.assertIn("old data is set aside in " + old, m.log_text())
        shutil.rmtree(old)
        etcdutl("snapshot", "restore", self.backup, "--data-dir", m.data_dir)
        self.assert_restored(m)

    def test_a_script_moves_restored_files_in(self):
        m = self.migrated()
        shutil.move(m.data_dir + "/member/member.etcd", m.data_dir)
        for turn, names in enumerate([["member"], *[["member/snap", "member/wal"]] * 2]):
            made = self.path(f"made{turn}")
            etcdutl("snapshot", "restore", self.backup, "--data-dir", made)
            for name in names:
                shutil.rmtree(f"{m.data_dir}/{name}")
                shutil.move(f"{made}/{name}", f"{m.data_dir}/{name}")
            self.assert_restored(m)
            self.assertEqual(os.listdir(m.data_dir), ["member"])

    def test_etcd_joins_a_restored_cluster(self):
        cluster = self.cluster(2, *self.ticks, *mixed_case.OURS)
        for m, tool in zip(cluster.members, (self.utl, etcdutl)):
            tool("snapshot", "restore", self.backup, "--data-dir", m.data_dir, "--name", m.name,
                 "--initial-cluster", cluster.initial_cluster(), "--initial-cluster-token",
                 cluster.token, "--initial-advertise-peer-urls", m.peer_url)
        self.clients = {m: self.client(m) for m in cluster.start().members}
        back = self.add(cluster, mixed_case.kind_of("3.6.17"), mixed_case.ETCD_FLAGS)
        reply = self.until("a read", lambda: self.clients[back].get(b"k"))
        self.assertEqual([pair.value for pair in reply.kvs], [b"saved"])
        self.assertEqual(self.version_of(m), "3.6.0")


if __name__ == "__main__":
    unittest.main()
