"""A repair leaves alone what an operator has decided, and begins only what it can finish."""

import glob
import json
import os
import shutil
import subprocess
import unittest

import api
import etcdctl
from repair_case import RepairCase, damage_log, note_of, owner_file_of

_REMOVED = "has been permanently removed from the cluster"


class RepairMembersTest(RepairCase):

    def damaged(self, m):
        """Returns the id of the member, which is down afterwards."""
        member_id = self.id_of(m)
        m.terminate()
        damage_log(m)
        return member_id

    def test_two_members_and_then_a_forced_cluster(self):
        other, m = self.serving(2).members
        self.damaged(m)
        self.assert_stops(m, "When the majority is lost")
        other.kill()
        other.args.append("--force-new-cluster")
        other.start()
        self.assert_stops(m, _REMOVED)
        self.assertEqual(len(self.listed(other)), 1)

    def test_removed_and_added_again_at_its_url(self):
        m, other, _ = self.serving(3).members
        self.remove(other, self.damaged(m))
        self.assert_stops(m, _REMOVED)
        new_id = self.add(other, m.peer_url, isLearner=True)
        self.assertEqual(self.id_of(m.start()), new_id)

    def test_added_again_after_it_has_applied_its_removal(self):
        m, other, _ = self.serving(3).members

        def remove_and_start():
            """The others may stop sending before the member learns of the commit."""
            self.remove(m, self.id_of(m))
            self.assertEqual(m.wait(), 0)
            new_id = self.add(other, m.peer_url)
            m.args.append("--auto-repair=false")
            has_applied = m.run_to_end() == 1
            self.assertIn("--auto-repair=true", m.log_text())
            m.args.pop()
            self.assertEqual(self.id_of(m.start()), new_id)
            return has_applied

        self.until("a start with the removal in the database", remove_and_start)

    def test_the_others_are_restored(self):
        cluster = self.serving(3, "--snapshot-count", "2")
        m, *others = cluster.members
        m.wait_for_log("saved snapshot")
        m.terminate()
        whole = shutil.copy(m.wal_segments()[-1], m.scratch)
        damage_log(m)
        backup = self.backup_of(others[0])
        for token, text in (("another", "is of cluster"),
                            (cluster.token, "restored from a backup")):
            for one in others:
                one.terminate()
            for one in others:
                one.data_dir = os.path.join(one.scratch, token)
                self.restore(backup, one, cluster, token)
                one.launch()
            for one in others:
                one.wait_for_log(one.ready)
            before = self.listed(others[0])
            self.assert_stops(m, text)
            self.assertEqual(self.listed(others[0]), before)
        shutil.copy(whole, m.wal_dir())
        for storage in glob.glob(m.backend_dir() + "*"):
            shutil.rmtree(storage)
        waits = m.launch().wait_for_log("no other member can send its state now; trying again")
        self.assertIn("restored from a backup", waits["error"])

    def test_a_restore_is_not_undone(self):
        cluster = self.serving(3)
        leader_id = self.clients[cluster.members[0]].status().leader
        m, other = [one for one in cluster.members if self.id_of(one) != leader_id]
        before = self.listed(other)
        backup = self.backup_of(m)
        m.terminate()
        self.put_somewhere([other], b"k", b"bad")
        shutil.rmtree(m.data_dir)
        self.restore(backup, m, cluster, cluster.token)
        self.assert_stops(m, "stop all members, restore all")
        self.assertEqual(self.listed(other), before)

        for one in cluster.members:
            if one.alive():
                one.terminate()
            shutil.rmtree(one.data_dir)
            self.restore(backup, one, cluster, cluster.token)
        cluster.start()
        member_id = self.damaged(m)
        self.assert_repaired(m.launch(), member_id)

    def restore(self, backup, m, cluster, token):
        self.utl("snapshot", "restore", backup, "--data-dir", m.data_dir, "--name", m.name,
                 "--initial-cluster", cluster.initial_cluster(),
                 "--initial-advertise-peer-urls", m.peer_url, "--initial-cluster-token", token)

    def test_no_learner_is_allowed(self):
        m, *others = self.serving(3, "--max-learners", "0").members
        member_id = self.damaged(m)
        self.assert_stops(m, "--max-learners 1")
        for other in others:
            self.assertIn(member_id, self.listed(other))

    def test_another_cluster_at_a_listed_url(self):
        stranger, other, *_, m = sorted(self.serving(5).members, key=self.id_of)
        stranger.terminate()
        shutil.rmtree(stranger.data_dir)
        stranger.args += ["--initial-cluster", f"{stranger.name}={stranger.peer_url}",
                          "--initial-cluster-token", "another"]
        stranger.start()
        self.put_somewhere([other], b"k", b"v")
        member_id = self.damaged(m)
        self.assert_repaired(m.launch(), member_id)

        # Its files are removed, and only the stranger is left to ask.
        cluster_id = self.clients[m].status().header.cluster_id
        m.terminate()
        for directory in m.wal_dir(), os.path.dirname(m.backend_dir()):
            shutil.rmtree(directory)
        with open(note_of(m), "w", encoding="utf-8") as note:
            json.dump({"part": "log", "cluster-id": f"{cluster_id:x}", "new-member-id": "abc",
                       "cleared": True, "others": [[stranger.peer_url]]}, note)
        m.launch().wait_for_log("this member cannot find its cluster to join it again; "
                                "trying again")
        m.kill()
        m.args.append("--force-new-cluster")
        self.assertEqual(m.run_to_end(), 1)
        self.assertIn("Start it without --force-new-cluster", m.log()[-1]["error"])

    def backup_of(self, m):
        path = os.path.join(m.scratch, "backup.db")
        saved = etcdctl.Etcdctl(m.endpoint).run("snapshot", "save", path)
        self.assertEqual(saved.code, 0, saved)
        return path

    def utl(self, *args):
        subprocess.run([os.environ["ETCDDUTL_BINARY"], *args], check=True, capture_output=True)

    def test_with_authentication(self):
        m, other, _ = self.serving(3).members
        member_id = self.damaged(m)
        client = self.clients[other]
        self.put_somewhere([other], b"k", b"v")
        client.UserAdd(api.message("AuthUserAddRequest")(name="root", password="secret"))
        client.RoleAdd(api.message("AuthRoleAddRequest")(name="root"))
        client.UserGrantRole(api.message("AuthUserGrantRoleRequest")(user="root", role="root"))
        client.AuthEnable(api.message("AuthEnableRequest")())
        line = m.launch().wait_for_log("this member has its vote again")
        self.assertNotEqual(int(line["local-member-id"], 16), member_id)

    def test_only_on_request(self):
        m, other, _ = self.serving(3).members
        member_id = self.damaged(m)
        m.args.append("--auto-repair=false")
        self.assert_stops(m, f"etcdctl member remove {member_id:x}")
        self.assertFalse(os.path.exists(note_of(m)))
        self.assertIn(member_id, self.listed(other))
        m.args.pop()
        self.assert_repaired(m.launch(), member_id)

    def test_nothing_says_who_it_is(self):
        m, other, _ = self.serving(3).members
        member_id = self.id_of(m)
        m.terminate()
        os.truncate(m.wal_segments()[0], 0)
        owner = owner_file_of(m)
        os.rename(owner, os.path.join(m.scratch, "owner"))
        self.assert_stops(m, "No readable file says which member this is")
        self.assertIn(member_id, self.listed(other))
        os.rename(os.path.join(m.scratch, "owner"), owner)
        self.assert_repaired(m.launch(), member_id)


if __name__ == "__main__":
    unittest.main()
