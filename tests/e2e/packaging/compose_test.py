#!/usr/bin/env python3
"""The image and the compose file: a cluster in containers whose members are killed, cut off the
network and returned. Nothing acknowledged is lost, and no linearizable read is stale."""

import os
import re
import shlex
import shutil
import subprocess
import sys

import grpc

import case
import compose
import image
import member
from archived import await_archived, listed_by
from checked_writer import CheckedWriter
from manual import page

# A member that is cut off answers an error or nothing; both within this time.
_CUT_OFF_SECONDS = 3


class ComposeTest(case.ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = compose.Compose()
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.build()
        # The volumes are those of a cluster that was founded without `auto`.
        cls.cluster.up_with({"environment": {"ETCD_INITIAL_CLUSTER_STATE": "new"}})
        test = cls()
        try:
            test.setUp()
            test.clients[test.members[0]].put(b"founded", b"without auto")
        finally:
            test.doCleanups()
        cls.cluster.up()

    def setUp(self):
        self.members = self.cluster.members
        self.clients = {m: self.client(m, timeout_seconds=10) for m in self.members}
        try:
            self.all_serve()
        except AssertionError:
            print(self.cluster.logs(), file=sys.stderr)
            raise

    def all_serve(self):
        for m in self.members:
            self.until(f"{m.container} serves", lambda m=m: self.clients[m].get(b"k"))

    def others(self, than):
        return [m for m in self.members if m is not than]

    def follower(self):
        return self.others(self.leader_among(self.members))[0]

    def writers(self):
        self.writing = {m: self.client(m, timeout_seconds=_CUT_OFF_SECONDS) for m in self.members}
        return self.enterContext(CheckedWriter.through(self.writing.values()))

    def more_answers(self, writers, members, count=50):
        """Waits until each of these members has acknowledged so many puts more."""
        writers.wait_for(count, [self.writing[m] for m in members])

    def assert_nothing_lost(self, writers):
        writers.stop()
        self.all_serve()
        for m in self.members:
            writers.check(self.clients[m])
        self.same_hashes(self.members)
        self.clients[self.members[0]].delete(b"w", range_end=b"x")

    def cut_off(self, m):
        m.cut_off()
        self.addCleanup(self._bring_back_if_cut_off, m)

    @staticmethod
    def _bring_back_if_cut_off(m):
        if m.network not in m.inspect("{{json .NetworkSettings.Networks}}"):
            m.bring_back()

    # --- the image

    def test_containers_are_healthy_and_have_few_rights(self):
        for m in self.members:
            self.until("health", lambda m=m: m.inspect("{{.State.Health.Status}}") == "healthy")
            self.assertEqual(m.execute("test", "!", "-w", "/etc/passwd"), 0)
            self.assertEqual(image.run("docker", "exec", m.container, "id", "-u"), "2379")

    def test_stop_is_clean_and_data_survives_new_containers(self):
        self.clients[self.members[0]].put(b"kept", b"v")
        self.cluster.halt()
        for m in self.members:
            self.assertEqual(m.inspect("{{.State.ExitCode}}"), "0", m.container)
        self.cluster.compose("rm", "--force")
        self.cluster.up()
        self.all_serve()
        for m in self.members:
            self.assertEqual(self.clients[m].value(b"kept"), b"v")

    def test_stock_client_sees_three_members(self):
        if shutil.which("etcdctl") is None:
            self.skipTest("etcdctl is not installed (Debian package etcd-client)")
        environment = dict(os.environ, ETCDCTL_API="3",
                           ETCDCTL_ENDPOINTS=",".join(m.endpoint for m in self.members))

        def etcdctl(*arguments):
            return subprocess.run(["etcdctl", *arguments], env=environment, capture_output=True,
                                  text=True, check=False, timeout=member.PATIENCE_SECONDS)
        self.assertEqual(etcdctl("put", "greeting", "hello").stdout, "OK\n")
        self.assertEqual(etcdctl("get", "greeting").stdout, "greeting\nhello\n")
        # The advertised URLs are those that a client on this machine reaches.
        health = etcdctl("endpoint", "health", "--cluster")
        self.assertEqual((health.stdout + health.stderr).count("is healthy"), 3, health)

    # --- peer TLS

    def peer_urls(self, client):
        request = case.api.message("MemberListRequest")(linearizable=True)
        listed = self.until("the members", lambda: client.MemberList(request, timeout=10)).members
        return sorted(url for one in listed for url in one.peerURLs)

    def test_a_new_cluster_keeps_peer_tls_when_its_secret_is_lost(self):
        def secret():
            return image.run("docker", "exec", self.members[0].container, "cat",
                             "/var/lib/etcd-peers/peer.secret")
        before = secret()
        self.cluster.compose("down")
        image.run("docker", "volume", "rm", f"{self.cluster.project}_secret")
        self.cluster.up()
        self.all_serve()
        self.assertNotEqual(secret(), before)
        self.assertEqual(self.peer_urls(self.clients[self.members[0]]),
                         [f"https://{m.peer_name}:2380" for m in self.members])
        self.assertEqual(self.members[0].execute(
            "sh", "-c", "timeout 30 openssl s_client -quiet -connect etcdd2.peers:2380 2>&1"
            " | grep -q 'certificate required'"), 0)

    def test_volumes_without_a_secret_keep_their_peer_urls(self):
        old = compose.Compose()
        self.addCleanup(old.stop)
        image.run("docker", "tag", self.cluster.project, old.project)
        old.up_with({"command": ["etcd"]})
        clients = [self.client(m, timeout_seconds=10) for m in old.members]
        for client in clients:
            self.until("a put", lambda client=client: client.put(b"old", b"v"))
        old.compose("down")
        # The member that starts first has lost its volume, so it must wait for the others.
        image.run("docker", "volume", "rm", f"{old.project}_data1", f"{old.project}_secret")
        old.compose("up", "--detach", "--no-build", "etcdd1")
        self.until("it waits", lambda: "waits for the others" in old.logs())
        old.up()
        self.until("it has the data", lambda: clients[0].value(b"old") == b"v")
        self.assertEqual(self.peer_urls(clients[0]),
                         [f"http://{m.peer_name}:2380" for m in old.members])

    # --- faults

    def test_killed_members_return(self):
        for victim in (self.follower(), self.leader_among(self.members)):
            writers = self.writers()
            self.more_answers(writers, self.members)
            victim.kill()
            self.assertEqual(victim.inspect("{{.State.Running}}"), "false")
            self.more_answers(writers, self.others(victim))
            victim.start()
            self.more_answers(writers, self.members)
            self.assert_nothing_lost(writers)

    def follow(self, commands):
        """Types commands of the manual, with this project's names and ports."""
        endpoints = ",".join(m.endpoint for m in self.members)
        for command in commands:
            text = re.sub(r"\betcdd(?=\d|_data)", self.cluster.project, command.text)
            words = shlex.split(text, comments=True)
            if words == ["make", "compose"]:  # it would compile the image
                self.cluster.up()
            elif words[0] == "etcdctl":
                self.until(text, lambda command=command, words=words: not command.fault(
                    0, subprocess.run([*words, f"--endpoints={endpoints}"], capture_output=True,
                                      text=True, check=False).stdout))
            elif "compose" in words:
                at = words.index("docker")
                self.cluster.compose(*words[at + 2:], **dict(w.split("=") for w in words[:at]))
            else:
                image.run(*words)

    def member_id(self, m):
        return self.until("a status", self.clients[m].status).header.member_id

    def test_deleted_member_returns_as_the_readme_says(self):
        *_, remove, remove_volume, start, look = (
            each for each in page.parse(page.read("README.md")) if each.heading == "A cluster")
        deleted = self.members[1]
        former = self.member_id(deleted)
        writers = self.writers()
        self.more_answers(writers, self.members)
        self.follow([remove, remove_volume, start])
        # Until then the list shows the former member, in the same words.
        self.until("a new id", lambda: self.member_id(deleted) != former)
        self.follow([look])
        self.more_answers(writers, self.members)
        self.assert_nothing_lost(writers)
        self.assertEqual(self.clients[deleted].value(b"founded"), b"without auto")

    def test_lost_volumes_wait_for_a_restore(self):
        *lose, restore = (each for each in page.parse(page.read("docker/README.md"))
                          if each.heading == "Lose volumes")
        revision = self.clients[self.members[0]].put(b"archived", b"v").header.revision
        await_archived(listed_by(image.run, "docker", "exec", self.members[0].container, "etcddutl",
                                 "backup", "list", "file:///var/backups/etcd"), revision)
        self.follow(lose)
        self.cluster.up()
        for m in self.members:
            self.until("doctor says why it waits", lambda m=m: m.execute(
                "sh", "-c", "etcddutl doctor 2>&1 | grep -q restore-if-empty") == 0)
            self.assertNotEqual(m.execute("etcdd-ready"), 0)
        self.follow([restore])
        self.addCleanup(self.cluster.up)  # without the variable
        self.all_serve()
        for m in self.members:
            self.assertEqual(self.clients[m].value(b"archived"), b"v")

    def test_follower_cut_off_and_returned(self):
        writers = self.writers()
        cut = self.follower()
        self.clients[cut].put(b"k", b"before")
        self.cut_off(cut)
        self.more_answers(writers, self.others(cut))
        self.put_somewhere(self.others(cut), b"k", b"after")
        alone = self.client(cut, timeout_seconds=_CUT_OFF_SECONDS)
        with self.assertRaises(grpc.RpcError):
            alone.get(b"k")
        # What it has is served to whoever takes it; it says that it is not ready for more.
        self.assertEqual(alone.get(b"k", serializable=True).kvs[0].value, b"before")
        self.assertNotEqual(cut.execute("etcdd-ready"), 0)
        cut.bring_back()
        self.more_answers(writers, self.members)
        self.assertEqual(self.clients[cut].value(b"k"), b"after")
        self.assert_nothing_lost(writers)
        self.assertEqual(cut.execute("etcdd-ready"), 0)

    def test_leader_cut_off_reads_nothing_stale(self):
        writers = self.writers()
        cut = self.leader_among(self.members)
        self.clients[cut].put(b"k", b"before")
        self.cut_off(cut)
        # It takes itself for the leader for a while, as long as the others elect none.
        self.put_somewhere(self.others(cut), b"k", b"after")
        alone = self.client(cut, timeout_seconds=_CUT_OFF_SECONDS)
        with self.assertRaises(grpc.RpcError):
            alone.get(b"k")
        with self.assertRaises(grpc.RpcError):
            alone.put(b"undecided", b"v")
        # Reads that wait while it comes back see the others' write, or fail.
        patient = self.client(cut, timeout_seconds=30)
        waiting = [patient.Range.future(case.api.RangeRequest(key=b"k"), timeout=30)
                   for _ in range(20)]
        self.more_answers(writers, self.others(cut))
        cut.bring_back()
        self.more_answers(writers, self.members)
        for read in waiting:
            if read.exception() is None:
                self.assertEqual(read.result().kvs[0].value, b"after")
        self.assertEqual(self.clients[cut].get(b"k").kvs[0].value, b"after")
        self.assert_nothing_lost(writers)


if __name__ == "__main__":
    image.main()
