"""Each remedy of server/health/advice.h runs as it is printed, in each form of its commands.

Afterwards there is one cluster, with every key whose loss was not announced. tests/tidy demands a
test here for each remedy. tests/sim/operator combines the remedies with all set-ups.
"""

import json
import re
import shlex
import subprocess
import types
import unittest

import repair_case
import setups
from archived import await_archived, listed_on
from manual import machine, reader

JOIN = "To join the cluster again, |To join the others, |has replaced that cluster, "


class Operator:
    """The steps that the cases share."""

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

    def advice_with(self, words, m):
        """Waits for a detail or a remedy of doctor with these words."""
        said = self.ctl(f"etcddutl doctor -w json 2>/dev/null | grep -F {shlex.quote(words)}", m)
        return next(text for one in json.loads(said)["conditions"]
                    for text in (one["detail"], one["remedy"]) if words in text)

    def await_restorable(self, m):
        self.ctl("etcddutl doctor -w json 2>/dev/null | grep '\"conditions\"' | grep -v "
                 "-e backup_not_restorable -e backup_left_behind -e backup_not_checked", m)

    def fail_over(self, survivor):
        """Returns the revision of its first write."""
        for m in self.members:
            if m is not survivor:
                self.stop(m)
        remedy = self.advice_with("On that member", survivor)  # once it has lost its leader
        self.follow(survivor, remedy, "On that member's machine, ")
        self.write(survivor)
        return self.header(survivor)["revision"]

    def join(self, m, *others):
        self.start(m)
        self.follow(m, self.said(m, "etcddutl set-aside"), JOIN, others)
        self.write(others[0])  # a new voter may be needed for the quorum

    def await_last_write(self, m):
        await_archived(listed_on(m, self.archive), self.header(m)["revision"], exactly=True)


class Remedies(Operator):
    """A service with `auto` prints other commands for these than a member with etcd's flags."""

    def test_join_again_without_wal_and_owner(self):
        self.form(3)
        m, *others = self.members
        self.stop(m)
        m.do(f"cd {shlex.quote(self.data_dir)}/member && rm -r wal snap/etcdd.owner && cd")
        self.start(m)
        self.follow(m, self.said(m, "If the disk is lost"), "If the disk is lost, ", others)
        self.assert_one_cluster()

    def test_admit_member_that_was_removed_while_it_was_down(self):
        self.form(3)
        m, *others = self.members
        self.remove(m, *others)
        self.start(m)
        self.follow(m, self.said(m, "member add"), "To admit it again, |" + JOIN, others)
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
        self.await_last_write(m)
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


class WholeListTest(Remedies, setups.SetupCase):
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

    def test_save_timeline_and_restore_timeline_and_delete_timeline(self):
        self.form(1)
        m, = self.members
        self.await_last_write(m)
        self.stop(m)
        m.do(f"rm -r {shlex.quote(self.data_dir)}")
        self.start(m)
        remedy = self.advice_with("its real backup", m)
        self.follow(m, remedy, "To save the other timeline's data, ")
        self.assertIn("whole", m.do("etcddutl check ./*.db"))

        # The member, too, must be told which timeline to restore. It names its own flag for that.
        m.insist(f"etcddutl backup list {self.archive} | grep -c 'to revision' | grep -x 2")
        self.stop(m)
        flags = dict(m.flags)
        m.flags |= {"data-dir": "/var/lib/other/data", "initial-cluster-state": "auto",
                    "backup-restore-if-empty": "true"}
        self.start(m)
        self.assertIn("Choose with --backup-restore-timeline ", self.said(m, "several clusters"))
        m.flags = flags

        self.follow(m, remedy, "its real backup: ")
        self.follow(m, self.advice_with("delete-timeline", m), "wrote that timeline, ")
        self.await_restorable(m)
        self.assert_one_cluster()


class KubeadmTest(Operator, setups.KubeadmSetup):
    """Only a first member that lists itself alone prints these."""

    def empty_first_member(self):
        """It lists only itself, and so creates a cluster. Returns what it says to that."""
        self.form(3)
        m = self.members[0]
        self.stop(m)
        m.do(f"rm -r {shlex.quote(self.data_dir)}")
        self.start(m)
        return self.said(m, "To serve this data instead")

    def test_join_again_after_it_has_created_an_empty_cluster(self):
        said = self.empty_first_member()
        m, *others = self.members
        self.follow(m, said, JOIN, others)
        self.assert_one_cluster()

    def test_serve_own_data_to_keep_the_empty_cluster(self):
        said = self.empty_first_member()
        m, *others = self.members
        for other in others:
            self.stop(other)
        self.follow(m, said, "To serve this data instead, ")
        self.members, self.keys = [m], set()
        self.assert_one_cluster()


class InitTest(Remedies, setups.InitSetup):
    archive = "--env-file /etc/default/etcdd"

    def restore_flags(self, m):
        return self.settings_of(m)

    def lose_disk(self, m):
        self.stop(m)
        m.do("rm -r /var/lib/etcdd/*")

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

    def test_start_member_without_data(self):
        self.form(3)
        m, other, _ = self.members
        self.lose_disk(m)
        self.follow(m, self.remedy_of("member_unreachable", other), "on its machine, ")
        self.assert_one_cluster()

    def test_restore_at_start(self):
        self.form(3)
        self.await_last_write(self.members[0])
        for m in self.members:
            self.lose_disk(m)
        for m in self.members:
            self.start(m)
        self.follow(m, self.said(m, "holds a backup"), "if those are lost, ")
        self.assert_one_cluster()

    def test_start_with_unused_archive_and_start_without_restore(self):
        self.form(1)
        m, = self.members
        self.await_last_write(m)
        self.lose_disk(m)
        self.start(m)
        self.follow(m, self.said(m, "holds a backup"), "For an empty cluster, ")
        self.keys.clear()
        self.assert_one_cluster()

        self.lose_disk(m)
        self.change(m, "backup-url", self.unused_archive())
        self.change(m, "backup-restore-if-empty", "true")
        self.start(m)
        self.follow(m, self.said(m, "first install"), "On a first install, ")
        self.keys.clear()
        self.assert_one_cluster()

    def test_list_all_members_to_find_the_survivor(self):
        self.form(3)
        *empty, survivor = self.members
        self.fail_over(survivor)
        for m in empty:
            self.lose_disk(m)
            self.list_members(m, empty)
            self.start(m)
        for m, said in [(m, self.said(m, "dials this one")) for m in empty]:
            self.follow(m, said, "To join it, ")
        self.assert_one_cluster()

    def test_update_address(self):
        self.form(3)
        m, *others = self.members
        old, new = (f"https://{m.ip}:{port}" for port in (2380, 2390))
        self.stop(m)
        self.change(m, "listen-peer-urls", f"{old},{new}")
        self.change(m, "initial-advertise-peer-urls", new)
        self.change(m, "initial-cluster", ",".join(
            [f"{m.name}={new}", *(f"{a.name}=https://{a.ip}:2380" for a in others)]))
        self.start(m)
        self.follow(m, self.advice_with("member update", m), "peer-urls, or ", others)
        self.ctl(f"etcdctl member list | grep {new}", m)
        self.assert_one_cluster()

    def test_list_lost_writes_and_put_back_and_accept_loss(self):
        self.form(1)
        m, = self.members
        self.await_last_write(m)
        self.stop(m)
        m.do("cp -a /var/lib/etcdd /var/lib/image")
        self.start(m)
        self.write(m)
        self.await_last_write(m)
        self.lose_disk(m)
        m.do("cp -a /var/lib/image/. /var/lib/etcdd")
        self.start(m)
        remedy = self.advice_with("lost-writes", m)
        self.assertIn("key1", self.follow(m, remedy, "that this cluster lacks, "))
        self.follow(m, remedy, "To fetch the writes, ")
        self.follow(m, remedy, "on a member's machine: ")
        self.await_restorable(m)
        self.assert_one_cluster()


if __name__ == "__main__":
    reader.PageTest.programs()  # builds them while there is a network
    machine.enter_namespaces()
    subprocess.run(["mount", "-n", "-t", "tmpfs", "share", "/mnt"], check=True)
    unittest.main(module="__main__")
