"""A member whose data really differs is found, named, and stops the cluster's writes (BOOT-060 to
BOOT-062, MAINT-014)."""

import unittest

import grpc

import api
import damage
import member
from case import ProcessesTest
from http_pages import fetch

CORRUPT = 2
ACTIVATE, DEACTIVATE = 1, 2


class CorruptionTest(ProcessesTest):

    def damaged(self, *args):
        """A running cluster and a follower of it that was stopped and has another value now."""
        cluster = self.started(3, *args)
        client = self.clients[cluster.members[0]]
        for i in range(20):
            client.put(b"key%d" % i, b"value%d" % i)
        leader = self.leader_of(cluster)
        follower = next(m for m in cluster.members if m is not leader)
        self.same_hashes(cluster.members)
        self.follower_id = self.clients[follower].status().header.member_id
        self.assertEqual(follower.terminate(), 0)
        self.assertEqual(damage.change_value(follower.backend_dir(), b"value7", b"valueX"), 1)
        return cluster, leader, follower

    def restart(self, m):
        m.start()
        self.clients[m].close()
        self.clients[m] = self.client(m)

    def wait_for_alarm(self, client):
        alarms = self.until("an alarm", lambda: list(client.alarm().alarms))
        self.assertEqual([(a.memberID, a.alarm) for a in alarms], [(self.follower_id, CORRUPT)])

    def test_periodic_check_names_the_member_and_stops_all_writes(self):
        cluster, leader, follower = self.damaged("--corrupt-check-time=500ms")
        self.restart(follower)
        self.wait_for_alarm(self.clients[leader])
        put = api.RequestOp(request_put=api.PutRequest(key=b"k", value=b"v"))
        for m in cluster.members:
            client = self.clients[m]
            for call in (lambda: client.put(b"k", b"v"), lambda: client.delete(b"key1"),
                         lambda: client.txn([put]), lambda: client.compact(5),
                         lambda: client.grant(60),
                         lambda: client.LeaseRevoke(api.LeaseRevokeRequest(ID=1), timeout=20)):
                self.assert_code(grpc.StatusCode.DATA_LOSS, "etcdserver: corrupt cluster", call)
            self.assertEqual(client.value(b"key1"), b"value1")
            self.assertEqual(fetch(m.port, "/readyz")[0], 503)
            self.assertIn("ALARM CORRUPT", fetch(m.port, "/health")[2])
        # What an operator does: the member goes, and the alarm after it.
        follower.kill()
        # A check that still has its hash would raise the alarm again.
        def checks():
            return leader.messages().count("finished peer corruption check")
        before = checks()
        self.until("a check without it", lambda: checks() > before + 1)
        self.clients[leader].alarm(DEACTIVATE, self.follower_id, CORRUPT)
        self.put_somewhere([leader], b"k", b"v")

    def test_initial_check_refuses_to_start(self):
        gate = "--feature-gates=InitialCorruptCheck=true"
        cluster, leader, follower = self.damaged()
        sound = next(m for m in cluster.members if m not in (leader, follower))
        follower.args.append(gate)
        self.assertEqual(follower.run_to_end(), 1)
        self.assertEqual(follower.log()[-1]["error"],
                         f"{self.follower_id:x} found data inconsistency with peers")
        self.assertNotIn(follower.ready, follower.messages())
        # One that holds what the leader holds starts.
        self.assertEqual(sound.terminate(), 0)
        sound.args.append(gate)
        sound.launch()
        sound.wait_for_log("initial corruption checking passed; no corruption")
        sound.wait_for_log(sound.ready)

    def test_a_probe_during_the_initial_check_starts_no_election(self):
        port = member.free_port()
        m = self.member("--feature-gates=InitialCorruptCheck=true", "--max-txn-ops=50000",
                        f"--listen-metrics-urls=http://127.0.0.1:{port}").start()
        # So many revisions take a while to hash.
        puts = api.TxnRequest(success=[{"request_put": {"key": b"%d" % n}} for n in range(50_000)])
        for _ in range(8):
            self.client(m).Txn(puts)
        m.terminate()
        m.launch().wait_for_log("starting initial corruption check")
        fetch(port, "/readyz")
        m.wait_for_log(m.ready)
        self.client(m).put(b"k", b"v")
        before_start = m.log_text().partition("starting etcd server")[0]
        self.assertNotIn("elected leader", before_start)

    def test_compaction_hashes_name_the_member(self):
        _, leader, follower = self.damaged("--feature-gates=CompactHashCheck=true",
                                           "--compact-hash-check-time=500ms")
        client = self.clients[leader]
        self.restart(follower)
        client.put(b"key1", b"again")
        client.compact(client.get(b"key1").header.revision)
        self.wait_for_alarm(client)
        leader.wait_for_log("Detected compaction hash mismatch")


if __name__ == "__main__":
    unittest.main()
