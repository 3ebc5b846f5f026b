"""Each kind of call on a member's disk hangs in turn, and the member answers meanwhile."""

import http.client
import os
import unittest

import grpc

import api
import logins
import mixed_case
from case import ProcessesTest
from faulty_disk import FaultyDisk

# With it memtables have 2 MiB, and the log keeps less than 3 MiB in memory.
SMALL = ("--memory-limit-bytes", str(128 << 20))
VALUE_BYTES = 256 << 10


def page(of, path):
    connection = http.client.HTTPConnection(of.host, of.port, timeout=20)
    try:
        connection.request("GET", path)
        reply = connection.getresponse()
        return reply.status, reply.read().decode()
    finally:
        connection.close()


class DiskStallTest(ProcessesTest):

    def start(self, size, *flags):
        members = self.cluster(size, *flags).members
        self.disks = {m: FaultyDisk(m) for m in members}
        for m in members:
            self.disks[m].launch(None)
        for m in members:
            m.wait_for_log(m.ready)
        self.clients = {m: self.client(m) for m in members}
        leader = self.leader_among(members)
        self.clients[leader].put(b"small", b"v")
        for m in members:
            self.assertEqual(self.clients[m].value(b"small"), b"v")
        return sorted(members, key=lambda m: m is not leader)

    def expect_answers(self, m):
        for path in ("/livez", "/metrics", "/health?serializable=true"):
            self.assertEqual(page(m, path)[0], 200, path)
        self.clients[m].status()
        self.assertEqual(self.clients[m].get(b"small", serializable=True).kvs[0].value, b"v")

    def expect_stalled(self, m, part):
        self.until("not ready", lambda: page(m, "/readyz/disk")[0] == 503)
        status, text = page(m, "/readyz")
        self.assertEqual(status, 503)
        self.assertIn(f"[-]disk failed: the {part} has waited", text)
        self.assertIn(f'etcdd_disk_stalled{{part="{part}"}} 1\n', page(m, "/metrics")[1])
        line = m.wait_for_log("disk is stalled; this member is not ready until it answers")
        self.assertEqual(line["part"], part)
        self.expect_answers(m)

    def expect_recovery(self, m):
        self.until("ready", lambda: page(m, "/readyz")[0] == 200)
        self.put_somewhere([m], b"after", b"v")
        self.assertEqual([line for line in m.errors() if line["msg"] != "Health check error"], [])

    def write(self, m, count):
        for number in range(count):
            self.clients[m].put(b"large%d" % number, os.urandom(VALUE_BYTES))

    def test_a_lone_member_whose_sync_stalls(self):
        (m,) = self.start(1)
        with self.disks[m].stall("sync *.wal"):
            put = self.clients[m].Put.future(api.PutRequest(key=b"k", value=b"v"), timeout=60)
            self.expect_stalled(m, "wal")
            self.assertIsNone(self.clients[m].value(b"k"))
            self.assertFalse(put.done() and put.exception() is None)
        m.wait_for_log("disk answers again")
        self.expect_recovery(m)
        self.assertEqual(self.clients[m].value(b"k"), b"v")

    def test_a_follower_whose_whole_disk_stalls_refuses_requests_and_renews_leases(self):
        members = self.start(3)
        leader, follower, _ = members
        client = self.clients[follower]
        lease = client.LeaseGrant(api.LeaseGrantRequest(TTL=600)).ID

        def is_refused(call):
            try:
                call()
            except grpc.RpcError as error:
                self.assertEqual(error.code(), grpc.StatusCode.UNAVAILABLE)
                return "disk is stalled" in error.details()
            return self.fail("a stalled member has answered")

        with self.disks[follower].stall("*"):
            self.clients[leader].put(b"k", b"committed")
            self.expect_stalled(follower, "wal")
            self.until("a refusal", lambda: is_refused(lambda: client.get(b"k")))
            self.assertTrue(is_refused(lambda: client.put(b"k", b"refused")))
            self.assertRaises(ConnectionError, page, follower, "/version")
            keepalives = api.Stream(client.LeaseKeepAlive)
            keepalives.send(api.LeaseKeepAliveRequest(ID=lease))
            self.assertEqual(next(keepalives).TTL, 600)
            keepalives.cancel()
        self.expect_recovery(follower)
        self.assertEqual(client.value(b"k"), b"committed")
        self.same_hashes(members)

    def test_keepalives_pass_the_writes_that_wait_on_their_connection(self):
        # The puts wait for stream window, for the socket, and for the connection's window.
        for limit_mib, count, size in (256, 200, 100_000), (128, 4000, 4000), (4096, 600, 100_000):
            with self.subTest(limit_mib=limit_mib):
                # With this election timeout, no put times out before the keepalives do.
                (m,) = self.start(1, "--memory-limit-bytes", str(limit_mib << 20),
                                  "--heartbeat-interval", "100", "--election-timeout", "30000")
                client = self.clients[m]
                request = api.LeaseKeepAliveRequest(ID=client.grant(600).ID)
                keepalives = api.Stream(client.LeaseKeepAlive, timeout=25)
                keepalives.send(request)
                next(keepalives)
                with self.disks[m].stall("sync *.wal"):
                    put, puts = api.PutRequest(key=b"k", value=bytes(size)), []
                    for _ in range(20):
                        puts += [client.Put.future(put, timeout=90) for _ in range(count // 20)]
                        keepalives.send(request)
                        self.assertEqual(next(keepalives).TTL, 600)
                    self.expect_answers(m)
                keepalives.cancel()
                refusals = [each.details() for each in puts if each.exception()]
                self.assertLessEqual(set(refusals), {"etcdserver: too many requests"})
                self.assertEqual(client.get(b"k").kvs[0].version, count - len(refusals))
                m.stop()

    def test_a_stalled_follower_renews_at_a_leader_of_etcd_after_a_change_of_users(self):
        etcd = {"program": mixed_case.program("3.7.4")}
        follower, *others = members = self.cluster(3, places=[{}, etcd, etcd]).members
        self.disks = {follower: FaultyDisk(follower)}
        self.clients = {m: self.client(m) for m in members}
        for m in others:
            m.launch()
        leader = self.clients[self.leader_among(others)]
        self.disks[follower].launch(None)
        follower.wait_for_log(follower.ready)
        request = api.LeaseKeepAliveRequest(ID=leader.grant(600).ID)
        logins.turn_on(leader)
        root = logins.log_in(self.clients[follower], "root")

        def renew(token):
            return next(self.clients[follower].LeaseKeepAlive(iter([request]), metadata=token,
                                                              timeout=60))

        with self.disks[follower].stall("sync *.wal"):
            leader.RoleAdd(api.message("AuthRoleAddRequest")(name="r"), metadata=root, timeout=20)
            self.assertEqual(renew(root).TTL, 600)
            self.assert_code(grpc.StatusCode.UNAVAILABLE, "", renew, logins.log_in(leader, "root"))

    def test_the_storage_is_never_ahead_of_a_stalled_wal(self):
        members = self.start(3, *SMALL)
        leader, follower, _ = members
        disk = self.disks[follower]
        with disk.stall("write *.wal"):
            self.write(leader, 12)
            self.expect_stalled(follower, "wal")
            self.assertFalse(self.clients[follower].get(b"large0", serializable=True).kvs)
            follower.kill()
        disk.launch(None)
        follower.wait_for_log(follower.ready)
        self.assertEqual(follower.errors(), [])
        self.assertIn('etcdd_healed_total{part="log"} 0\n', page(follower, "/metrics")[1])
        self.same_hashes(members)

    def test_flushes_stall(self):
        for pattern in ("create *.sst", "sync *.blob", "sync */etcdd.db", "write */MANIFEST-N"):
            with self.subTest(pattern):
                (m,) = self.start(1, *SMALL)
                with self.disks[m].stall(pattern):
                    puts = []
                    # Until more is committed than the memtables hold.
                    while len(puts) < 8 or puts[-8].done():
                        self.assertLess(len(puts), 200)
                        committed = self.clients[m].status().raftIndex
                        request = api.PutRequest(key=b"large", value=os.urandom(VALUE_BYTES))
                        puts.append(self.clients[m].Put.future(request, timeout=60))
                        self.until("a commit", lambda m=m, committed=committed:
                                   self.clients[m].status().raftIndex > committed)
                    self.expect_stalled(m, "storage")
                self.expect_recovery(m)
                m.kill()

    def test_a_leader_whose_apply_waits_for_a_read_hands_over(self):
        members = self.start(3, *SMALL)
        self.write(members[0], 400)
        leader = self.leader_among(members)
        follower = next(m for m in members if m is not leader)
        keys = (b"large%d" % number for number in range(0, 400, 7))
        with self.disks[leader].stall("read *etcdd.db*") as hung:
            def put_keeps_a_value_that_is_not_in_memory():
                request = api.PutRequest(key=next(keys), ignore_value=True)
                self.clients[follower].Put(request, timeout=60)
                return hung()
            self.until("a read", put_keeps_a_value_that_is_not_in_memory)
            self.until("not ready", lambda: page(leader, "/readyz/disk")[0] == 503)
            self.assertEqual(page(leader, "/livez")[0], 200)
            self.until("another leader", lambda: self.leader_among(members) is not leader)
        self.expect_recovery(leader)

    def test_calls_around_snapshots_and_segments_stall(self):
        (m,) = self.start(1, "--snapshot-count", "10")
        for pattern in ("measure *", "sync *.snap*", "remove *.snap"):
            with self.subTest(pattern), self.disks[m].stall(pattern) as hung:
                request = api.PutRequest(key=b"k")
                self.until("such a call", lambda hung=hung, request=request: (
                    self.clients[m].Put.future(request, timeout=60) and hung()))
                self.expect_answers(m)
        self.expect_recovery(m)

    def test_old_entries_for_a_follower_are_slow_to_read(self):
        members = self.start(3, *SMALL)
        leader, follower, _ = members
        follower.kill()
        self.write(leader, 30)
        with self.disks[leader].stall("read *.wal") as hung:
            self.disks[follower].launch(None)
            self.until("a read", hung)
            self.expect_answers(leader)
            self.clients[leader].put(b"k", b"v")
        follower.wait_for_log(follower.ready)
        self.same_hashes(members)
        self.assertNotIn("applying snapshot", follower.messages())


if __name__ == "__main__":
    unittest.main()
