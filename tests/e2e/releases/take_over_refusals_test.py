#!/usr/bin/env python3
"""A take-over that cannot lead to a serving member is refused while the directory is etcd's."""

import os
import shutil
import signal
import socket
import unittest

import api
import backup_case
import case
import directories
import member
import mixed_case
import wal_file

_ETCD = "3.7.4"
_FORCE = "--force-new-cluster"


class TakeOverRefusalsTest(backup_case.BackupTest, case.ProcessesTest):
    def running_etcd(self):
        etcd = self.member(program=mixed_case.program(_ETCD)).start()
        self.client(etcd).put(b"early", b"value")
        return etcd

    def assert_refused(self, data_dir, flags, *texts):
        before = directories.digest(data_dir), os.listdir(data_dir)
        heir = self.member("--take-over-etcd-data", *flags, data_dir=data_dir)
        self.assertEqual(heir.run_to_end(), 1)
        self.assertEqual((directories.digest(data_dir), os.listdir(data_dir)), before)
        for text in texts:
            self.assertIn(text, heir.log()[-1]["error"])

    def assert_database_restores(self, etcd):
        for flags in (), (_FORCE,):
            self.assert_refused(etcd.data_dir, flags, "nothing was converted",
                                "replace this member", "--skip-hash-check")
        restored = self.path("restored")
        self.utl("snapshot", "restore", f"{etcd.data_dir}/member/snap/db", "--skip-hash-check",
                 "--data-dir", restored)
        self.assertEqual(self.client(self.member(data_dir=restored).start()).value(b"late"),
                         b"value")

    def test_a_database_that_is_ahead_of_its_wal(self):
        etcd = self.running_etcd()
        etcd.signal(signal.SIGSTOP)
        shutil.copytree(etcd.wal_dir(), self.path("old-wal"))
        etcd.signal(signal.SIGCONT)
        self.client(etcd).put(b"late", b"value")
        etcd.terminate()
        shutil.rmtree(etcd.wal_dir())
        shutil.move(self.path("old-wal"), etcd.wal_dir())
        self.assert_database_restores(etcd)

    def test_a_corrupt_wal(self):
        etcd = self.running_etcd()
        self.client(etcd).put(b"late", b"value")
        etcd.terminate()
        segment = etcd.wal_segments()[-1]
        with open(segment, "rb") as file:
            wal_file.flip(segment, file.read(1 << 20).index(b"early"))
        self.assert_database_restores(etcd)

    def test_ports_and_files_that_cannot_be_used(self):
        etcd = self.running_etcd()
        etcd.terminate()
        missing = self.path("missing")
        with socket.create_server(("127.0.0.1", 0)) as taken:
            taken_url = f"http://127.0.0.1:{taken.getsockname()[1]}"
            tls_url = f"https://127.0.0.1:{member.free_port()}"
            cases = [
                (["--listen-client-urls", taken_url], "in use"),
                (["--listen-metrics-urls", taken_url], "in use"),
                (["--listen-peer-urls", taken_url], "in use"),
                (["--listen-client-urls", tls_url, "--cert-file", missing, "--key-file", missing],
                 missing),
                (["--listen-peer-urls", tls_url, "--peer-cert-file", missing, "--peer-key-file",
                  missing], missing),
                (["--auth-token", f"jwt,priv-key={missing},sign-method=RS256"], missing),
                (["--audit-log-path", etcd.data_dir], "--audit-log-path"),
                (["--audit-log-path", f"{etcd.data_dir}/member/snap/db/log"], "--audit-log-path")]
            for flags, text in cases:
                for force in [], [_FORCE]:
                    with self.subTest(flags=flags + force):
                        self.assert_refused(etcd.data_dir, flags + force, text)
        heir = self.member("--take-over-etcd-data", data_dir=etcd.data_dir).start()
        self.assertEqual(self.client(heir).value(b"early"), b"value")

    def test_a_removed_member(self):
        cluster = self.started(2, kind=mixed_case.kind_of(_ETCD, verifies=False, compares=False))
        leader = self.leader_of(cluster)  # a follower may not learn of its removal
        client = self.client(leader)
        request = api.message("MemberRemoveRequest")(ID=client.status().header.member_id)
        self.until("the removal", lambda: not leader.alive() or
                   client.MemberRemove(request, timeout=5))
        leader.wait()
        for flags in (), (_FORCE,):
            self.assert_refused(leader.data_dir, flags, "was removed from its cluster")

    def test_a_copy_of_a_member_that_runs(self):
        cluster = self.started(2, kind=mixed_case.kind_of(_ETCD, verifies=False, compares=False))
        self.put_somewhere(cluster.members, b"key", b"value")
        original = cluster.members[0]
        original.terminate()
        shutil.copytree(original.data_dir, self.path("copy"))
        original.start()
        self.assert_refused(self.path("copy"), (), "is a copy of its directory")


if __name__ == "__main__":
    unittest.main()
