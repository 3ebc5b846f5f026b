"""Each remedy of server/health/advice.h runs as it is printed, in three set-ups.

Afterwards there is one cluster, with every key whose loss was not announced. tests/tidy demands a
test here for each remedy.
"""

import json
import re
import shlex
import subprocess
import types
import unittest

import repair_case
import setups
from manual import machine, reader

JOIN = "To join the cluster again, |To join the others, |has replaced that cluster, "


class Remedies:

    def damage_wal(self, m, data_dir=None):
        wal = m.path(f"{data_dir or self.data_dir}/member/wal")
        segments = sorted(wal.glob("*.wal"))
        repair_case.damage_log(types.SimpleNamespace(wal_segments=lambda: segments))

    def remove(self, m, *others):
        own_id = self.header(m)["member_id"]
        self.stop(m)
        self.ctl(f"etcdctl member remove {own_id:x}", *others)

    def remedy_of(self, name, m):
        said = self.ctl(f"etcddutl doctor -w json 2>/dev/null | grep '\"{name}\"'", m)
        return next(one["remedy"] for one in json.loads(said)["conditions"] if one["name"] == name)

    def fail_over(self, survivor):
        """Returns the revision of its first write."""
        for m in self.members:
            if m is not survivor:
                self.stop(m)
        self.follow(survivor, self.remedy_of("no_quorum", survivor), "On that member's machine, ")
        self.write(survivor)
        return self.header(survivor)["revision"]

    def join(self, m, *others):
        self.start(m)
        self.follow(m, self.said(m, "etcddutl set-aside"), JOIN, others)
        self.write(others[0])  # a new voter may be needed for the quorum

    def await_archive(self, m):
        revision = self.header(m)["revision"]
        m.insist(f"etcddutl backup list {self.archive} | grep 'to revision {revision} '")

    def test_admit_member_that_was_removed_while_it_was_down(self):
        self.form(3)
        m, *others = self.members
        self.remove(m, *others)
        self.start(m)
        self.follow(m, self.said(m, "member add"), "To admit it again, |" + JOIN, others)
        self.assert_one_cluster()

    def test_join_again_without_wal_and_owner(self):
        self.form(3)
        m, *others = self.members
        self.stop(m)
        m.do(f"cd {shlex.quote(self.data_dir)}/member && rm -r wal snap/etcdd.owner && cd")
        self.start(m)
        self.follow(m, self.said(m, "If the disk is lost"), "If the disk is lost, ", others)
        self.assert_one_cluster()

    def test_replace_member_that_is_corrupt_and_removed(self):
        self.form(3)
        m, *others = self.members
        self.remove(m, *others)
        self.damage_wal(m)
        self.start(m)
        self.follow(m, self.said(m, "member add"), "To admit it again, |" + JOIN, others)
        self.assert_one_cluster()

    def test_fail_over_and_join_the_survivor(self):
        self.form(3)
        first, survivor, last = self.members
        self.fail_over(survivor)
        self.join(first, survivor)
        self.join(last, survivor)
        self.assert_one_cluster()

    def test_overrule_failover_to_take_another_one_back(self):
        self.form(3)
        old, mistaken, last = self.members
        kept = set(self.keys)
        seen = self.fail_over(mistaken)
        self.start(old)
        self.said(old, "etcddutl set-aside")
        for m in mistaken, old:
            self.stop(m)
        code, refusal = old.run("etcddutl failover " + self.settings_of(old))
        self.assertEqual(code, 1)
        flag = re.search("repeat this command with (--[a-z-]+)", refusal)[1]
        old.do(f"etcddutl failover {flag} {self.settings_of(old)}")
        self.start(old)
        self.assertGreater(self.header(old)["revision"], seen)
        self.keys = kept
        self.join(last, old)
        self.join(mistaken, old)
        self.assert_one_cluster()

    def test_delete_mark_of_a_moved_directory(self):
        self.form(3)
        m = self.members[0]
        self.stop(m)
        m.do(f"mv {shlex.quote(self.data_dir)} {shlex.quote(self.data_dir)}2")
        self.change(m, "data-dir", self.data_dir + "2")
        self.damage_wal(m, self.data_dir + "2")
        self.start(m)
        self.follow(m, self.said(m, "This may be a copy"), "If you have moved the directory, ")
        self.assert_one_cluster()

    def corrupt_only_member(self):
        """Returns it, and the last revision that a client has seen."""
        self.form(1)
        m, = self.members
        self.await_archive(m)
        seen = self.header(m)["revision"]
        self.stop(m)
        self.damage_wal(m)
        return m, seen

    def test_restore_alone(self):
        m, seen = self.corrupt_only_member()
        self.start(m)
        self.follow(m, self.said(m, "no other member"), "To get all uploaded writes back, ")
        self.assert_one_cluster()
        self.assertGreater(self.header(m)["revision"], seen + 10**9)

    def test_salvage_and_export_snapshot(self):
        m, seen = self.corrupt_only_member()
        for flag in "backup-url", "backup-key-file":
            self.change(m, flag, "")
        self.start(m)
        said = self.follow(m, self.said(m, "no other member"), "To save what is readable, ")
        self.follow(m, said, "to use it, ")
        self.assertIn('restore the cluster from FILE (docs/backup.md, "Restore a cluster")', said)
        m.do(f"etcddutl restore FILE {self.restore_flags(m)}")
        self.start(m)
        self.assert_one_cluster()
        self.assertGreater(self.header(m)["revision"], seen + 10**9)


class WithoutAuto(Remedies):
    archive = "file:///mnt/backup"

    def restore_flags(self, m):
        return shlex.join(f"--{flag}={m.flags[flag]}" for flag in (
            "name", "data-dir", "initial-cluster", "initial-advertise-peer-urls"))

    def test_replace_member_that_has_lost_its_data(self):
        self.form(3)
        *others, m = self.members
        self.stop(m)
        m.do(f"rm -r {shlex.quote(self.data_dir)}")
        self.assertNotIn("`", self.remedy_of("member_unreachable", others[0]),
                         "a start without data is not safe for every member")
        self.start(m)
        self.follow(m, self.said(m, "already been bootstrapped"), "if it is lost, ", others)
        self.assert_one_cluster()


class WholeListTest(WithoutAuto, setups.SetupCase):
    pass


class KubeadmTest(WithoutAuto, setups.KubeadmSetup):
    pass


class InitTest(Remedies, setups.InitSetup):
    """The remedies of this class alone are printed only with `auto`."""

    archive = "--env-file /etc/default/etcdd"

    def restore_flags(self, m):
        return self.settings_of(m)

    def lose_disk(self, m):
        self.stop(m)
        m.do("rm -r /var/lib/etcdd/*")

    def test_start_member_without_data(self):
        self.form(3)
        m, other, _ = self.members
        self.lose_disk(m)
        self.follow(m, self.remedy_of("member_unreachable", other), "on its machine, ")
        self.assert_one_cluster()

    def test_restore_at_start(self):
        self.form(3)
        self.await_archive(self.members[0])
        for m in self.members:
            self.lose_disk(m)
        for m in self.members:
            self.start(m)
        self.follow(m, self.said(m, "holds a backup"), "if those are lost, ")
        self.assert_one_cluster()


if __name__ == "__main__":
    reader.PageTest.programs()  # builds them while there is a network
    machine.enter_namespaces()
    subprocess.run(["mount", "-n", "-t", "tmpfs", "share", "/mnt"], check=True)
    unittest.main(module="__main__")
