"""Peer URLs that lead to another member, and clusters with equal ids and different histories."""

import os
import pathlib
import shutil
import subprocess
import tarfile
import unittest

import api
import etcdctl
import member
import released
import repair_case
from relay import Relay

MISMATCH = "bootstrap ID mismatch"


class IdentityTest(repair_case.RepairCase):

    def start_together(self, *members):
        for m in members:
            m.launch()
        for m in members:
            m.wait_for_log(m.ready)

    def await_text(self, m, text):
        self.until(text, lambda: text in m.log_text())

    def saved_id(self, m):
        return m.wait_for_log("saved the bootstrap ID")["bootstrap-id"]

    def save(self, m):
        path = m.data_dir + ".db"
        self.assertEqual(etcdctl.Etcdctl(m.endpoint).run("snapshot", "save", path).code, 0)
        return path

    def wipe(self, *members):
        for m in members:
            m.kill()
            shutil.rmtree(m.data_dir)

    def restore(self, cluster, m, path):
        subprocess.run(
            [os.environ["ETCDDUTL_BINARY"], "snapshot", "restore", path, "--data-dir", m.data_dir,
             "--name", m.name, "--initial-cluster", cluster.initial_cluster(),
             "--initial-cluster-token", "e2e", "--initial-advertise-peer-urls", m.peer_url],
            check=True, capture_output=True)

    def assert_stays_out(self, odd, serving):
        """Returns the keys that the odd member has kept."""
        self.await_text(odd, MISMATCH)
        self.await_text(serving, MISMATCH)
        self.put_somewhere([serving], b"new", b"v")
        self.assertTrue(odd.alive())
        self.assertIn("Two clusters run", odd.log_text())
        odd.kill()
        odd.args = [*odd.args, "--force-new-cluster"]
        odd.start()
        self.put_somewhere([serving], b"new", b"not stopped by the forced member")
        return [pair.key for pair in self.clients[odd].get(b"a", range_end=b"z").kvs]

    def test_two_empty_disks_do_not_merge_with_the_third(self):
        a, b, c = self.serving(3).members
        former = self.saved_id(c)
        self.assertEqual({self.saved_id(a), self.saved_id(b)}, {former})
        c.kill()
        self.wipe(a, b)
        self.start_together(a, b)
        self.assertNotEqual(self.saved_id(a), former)
        c.launch()
        for m in a, b:
            self.await_text(m, "knows this member from another cluster")
        self.await_text(c, MISMATCH)
        c.kill()
        c.args = [*c.args, "--force-new-cluster"]
        self.assertEqual(self.clients[c.start()].value(b"k"), b"v")

    def test_stored_data_without_an_id_gets_one(self):
        m = self.member()
        with tarfile.open(released.sample("d82ae20")) as archive:
            archive.extractall(m.scratch)
        m.data_dir = os.path.join(m.scratch, "member-a")
        path = pathlib.Path(m.data_dir, "member", "snap", "etcdd.bootstrap")
        self.assertFalse(path.exists())
        self.assertIn(self.saved_id(m.start()), path.read_text("utf-8"))

    def test_member_that_has_lost_its_id_with_its_database_gets_both_back(self):
        a, _, c = self.serving(3).members
        c.kill()
        shutil.rmtree(os.path.join(c.data_dir, "member", "snap"))
        self.assertEqual(self.saved_id(c.start()), self.saved_id(a))

    def test_salvaged_data_keeps_its_id(self):
        m = self.serving(1).members[0]
        saved = self.saved_id(m)
        m.terminate()
        to = m.data_dir + ".salvaged"
        subprocess.run([os.environ["ETCDDUTL_BINARY"], "salvage", m.data_dir, "--to", to],
                       check=True, capture_output=True)
        with open(os.path.join(to, "member", "snap", "etcdd.bootstrap")) as file:
            self.assertIn(saved, file.read())

    def test_restored_members_do_not_follow_one_that_still_runs(self):
        cluster = self.serving(3)
        a, b, c = cluster.members
        path = self.save(a)
        self.put_somewhere([c], b"later", b"v")
        self.wipe(a, b)
        for m in a, b:
            self.restore(cluster, m, path)
        self.start_together(a, b)
        self.assertIsNone(self.clients[a].value(b"later"))
        self.assertEqual(self.assert_stays_out(c, a), [b"k", b"later"])

    def test_late_member_of_a_restored_cluster_needs_the_same_snapshot(self):
        cluster = self.serving(3)
        a, b, c = cluster.members
        path = self.save(a)
        self.wipe(a, b, c)
        for m in a, b:
            self.restore(cluster, m, path)
        self.start_together(a, b)
        self.await_text(c.launch(), "founded or restored at revision 1,")
        self.assertNotIn(c.ready, c.messages())
        self.wipe(c)
        self.restore(cluster, c, path)
        self.assertEqual(self.saved_id(c.start()), self.saved_id(a))
        self.same_hashes(cluster.members)

    def test_keepalives_are_answered_after_addresses_were_swapped(self):
        members = self.serving(3).members
        advertised = [m.peer_port for m in members]
        for m in members:
            m.kill()
            m.peer_port = member.free_port()
        relays = [Relay(port, members[i - 1].peer_port) for i, port in enumerate(advertised)]
        for m, relay in zip(members, relays):
            self.addCleanup(relay.close)
            m.launch()
        for m in members:
            self.await_text(m, "member ID mismatch")
        for m, relay in zip(members, relays):
            relay.to = m.peer_port
        for m in members:
            m.wait_for_log(m.ready)
            lease = self.until("a lease", lambda m=m: self.clients[m].grant(60)).ID
            stream = api.Stream(self.clients[m].LeaseKeepAlive)
            stream.send(api.message("LeaseKeepAliveRequest")(ID=lease))
            self.assertEqual(next(stream).TTL, 60)
            stream.cancel()


if __name__ == "__main__":
    unittest.main()
