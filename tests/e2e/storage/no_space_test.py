"""A full database: etcd's recipe works at once, and the alarm of a member ends by itself."""

import itertools
import os
import time
import unittest

import grpc

import api
import backup_case
import case
import http_pages
import member
import released
from doctor_case import utl

QUOTA = 8 << 20
OVERSHOOT_MAX = QUOTA // 10
ACTIVATE, DEACTIVATE, NOSPACE = 1, 2, 1


class NoSpaceTest(case.ProcessesTest, backup_case.BackupTest):

    def fill(self, client, goes_on=lambda count: count < 1000):
        with self.assertRaisesRegex(grpc.RpcError, "database space exceeded"):
            for _ in itertools.takewhile(goes_on, itertools.count()):
                client.txn([api.RequestOp(request_put={"key": b"k%d" % i, "value": os.urandom(900)})
                            for i in range(100)])

    def defragment(self, client, timeout=60):
        client.Defragment(api.message("DefragmentRequest")(), timeout=timeout)

    def alarms(self, client):
        return {alarm.memberID for alarm in client.alarm().alarms}

    def one_small_of_three(self, *args):
        """A cluster whose first member has the small quota."""
        cluster = self.cluster(3, "--unsafe-no-fsync", *args)
        cluster.members[0].args += ["--quota-backend-bytes", str(QUOTA)]
        return cluster

    def run_cluster(self, cluster):
        self.clients = {m: self.client(m) for m in cluster.start().members}
        return self.clients.values()

    def test_sizes_are_final_on_every_member_when_defragment_returns(self):
        cluster = self.one_small_of_three("--auto-disarm-nospace=false",
                                          "--compaction-sleep-interval=200ms")
        small, second, third = self.run_cluster(cluster)
        self.fill(small)
        line = cluster.members[0].wait_for_log("alarm raised")
        self.assertEqual(line["quota-size-bytes"], QUOTA)
        self.assertGreater(line["db-size-bytes"], QUOTA * 0.9)
        self.assertIn("A full database", line["remedy"])

        second.compact(second.get(b"k").header.revision, physical=False)
        self.assert_code(grpc.StatusCode.DEADLINE_EXCEEDED, "", self.defragment, third, 0.01)
        for m, client in reversed(self.clients.items()):
            self.defragment(client)
            self.assertLess(client.status().dbSize, QUOTA / 4)
            page = http_pages.fetch(m.port, "/metrics")[-1]
            self.assertLess(http_pages.metric(page, "etcdd_db_disk_bytes"), QUOTA / 4)
        full, = self.alarms(small)
        small.alarm(DEACTIVATE, full, NOSPACE)
        small.put(b"k", b"v")
        self.no_errors(cluster)

    def test_puts_through_another_member_raise_it(self):
        small, second, _ = self.run_cluster(self.one_small_of_three())
        # The other two are a quorum, and take any number of puts while the small one lags.
        over = member.deadline()
        self.fill(second, goes_on=lambda _: not over())
        self.assertEqual(self.alarms(second), {small.status().header.member_id})

    def test_a_member_that_keeps_up_raises_it_near_its_quota(self):
        small, second, _ = self.run_cluster(self.one_small_of_three())
        value_bytes, written = 50_000, 0
        with self.assertRaisesRegex(grpc.RpcError, "database space exceeded"):
            while written + value_bytes < QUOTA + OVERSHOOT_MAX:
                second.put(b"k", os.urandom(value_bytes))
                written += value_bytes
                small.get(b"none")  # returns when the small member has applied the put
            # The alarm follows a tick. Empty puts wait for it, so a slow machine adds no data.
            over = member.deadline()
            while not over():
                second.put(b"k", b"")
                time.sleep(0.1)
        self.assertGreater(written, QUOTA * 0.9)
        self.assertEqual(self.alarms(second), {small.status().header.member_id})

    def test_automatic_compaction_ends_it(self):
        client = self.client(self.member("--quota-backend-bytes", str(QUOTA), "--unsafe-no-fsync",
                                         "--auto-compaction-retention=3s").start())
        client.put(b"k", b"v")
        with self.assertRaisesRegex(grpc.RpcError, "database space exceeded"):
            for _ in range(1000):
                client.put(b"k", os.urandom(500_000))
        self.until("a put", lambda: client.put(b"k", b"v"))

    def test_history_alone_does_not_raise_it_with_a_minimum_retention(self):
        m = self.member("--quota-backend-bytes", str(QUOTA), "--unsafe-no-fsync",
                        "--auto-compaction-min-retention=1s", "--auto-compaction-retention=1h")
        client = self.client(m.start())
        for number in range(2 * QUOTA // 40_000):
            # The client slows down if it has to, so the minimum retention fits on any machine.
            self.until("space", lambda: client.status().dbSize < 0.95 * QUOTA)
            revision = client.put(b"k%d" % (number % 20), os.urandom(40_000)).header.revision
        client.get(b"k0", revision=revision - QUOTA // 2 // 40_000)
        self.assertNotIn("alarm raised", m.messages())
        line = m.wait_for_log("compacting early, because history fills the quota of a member")
        self.assertEqual(line["quota-size-bytes"], QUOTA)
        self.assertIn("It has compacted early", utl("doctor", "--endpoints", m.endpoint).stdout)
        with self.assertRaisesRegex(grpc.RpcError, "database space exceeded"):
            for number in range(1000):
                client.put(b"live%d" % number, os.urandom(40_000))

    def test_near_the_quota_a_small_compaction_gives_space_back(self):
        quota = 4 * QUOTA
        client = self.client(
            self.member("--quota-backend-bytes", str(quota), "--unsafe-no-fsync").start())
        while (full := client.status().dbSize) < quota * 0.92:
            client.put(os.urandom(8), os.urandom(200_000))
        for _ in range(5):
            revision = client.put(b"k", os.urandom(200_000)).header.revision
        client.compact(revision)
        self.until("the space", lambda: client.status().dbSize < full + 600_000, seconds=20)

    def test_what_a_backup_has_kept_is_given_back_when_it_ends(self):
        m = self.member("--quota-backend-bytes", str(QUOTA), "--unsafe-no-fsync").start()
        client = self.client(m)
        self.fill(client)
        # With a window that does not grow, the backup waits for its reader.
        with grpc.insecure_channel(m.endpoint, [("grpc.http2.bdp_probe", 0)]) as channel:
            backup = channel.unary_stream("/etcdserverpb.Maintenance/Snapshot")(b"")
            next(backup)
            client.compact(client.get(b"k").header.revision)
            self.assert_code(grpc.StatusCode.DEADLINE_EXCEEDED, "", self.defragment, client, 1)
        self.until("a put", lambda: client.put(b"k", b"v"))

    def test_it_ends_with_its_member_and_that_of_a_client_stays(self):
        cluster = self.one_small_of_three("--snapshot-count=10", "--snapshot-catchup-entries=1")
        small, second, third = self.run_cluster(cluster)
        ids = [client.status().header.member_id for client in (small, second, third)]
        # The third member learns of both alarms from an image.
        cluster.members[2].terminate()
        self.fill(small)
        second.alarm(ACTIVATE, ids[2], NOSPACE)
        for _ in range(30):
            second.delete(b"none")
        for m in cluster.members[:2]:  # they keep entries in memory for one that is away
            m.terminate()
        for m in cluster.members:
            m.launch()
        for m in cluster.members:
            m.wait_for_log(m.ready)
        self.assertEqual(self.alarms(third), {ids[0], ids[2]})
        cluster.members[2].wait_for_log("applied snapshot", seconds=5)
        backup = self.save(cluster.members[1], "backup")

        self.until("the removal", lambda: second.MemberRemove(
            api.message("MemberRemoveRequest")(ID=ids[0]), timeout=10))
        self.until("the end of one alarm", lambda: self.alarms(third) == {ids[2]})
        restored = self.client(self.from_backup(backup, "restored", stock=False))
        self.until("the end of one alarm", lambda: self.alarms(restored) == {ids[2]})

    def test_members_of_the_previous_release_decide_the_same(self):
        cluster = self.one_small_of_three()
        cluster.members[2].program = released.program()
        small, _, old = self.run_cluster(cluster)
        self.fill(small)
        self.assertEqual(self.alarms(old), {small.status().header.member_id})
        small.compact(small.get(b"k").header.revision)
        self.defragment(small)
        self.until("a put", lambda: old.put(b"k", b"v"))
        self.same_hashes(cluster.members)
        self.no_errors(cluster)


if __name__ == "__main__":
    unittest.main()
