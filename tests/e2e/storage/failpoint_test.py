"""Members that crash at each of their failpoints, under puts, deletes, transactions, leases and
compactions, and go on: nothing acknowledged is lost or there twice, and the hash is that of a
member that was never interrupted (accounts.py).

  failpoint_test.py            each point once
  failpoint_test.py --slow     each many times, and in a cluster on the leader and on a follower
"""

import os
import random
import sys
import time
import unittest

import grpc

import accounts
import api
import case
import polling
import seeds
from chaos_case import STEADY_TICKS
from failpoints import Failpoints

SLOW = "--slow" in sys.argv
# A few entries after one another are written off quickly: snapshots all the time.
SNAPSHOTS = ("--snapshot-count", "40", "--snapshot-catchup-entries", "5")
EVERYTHING = {"key": b"\0", "range_end": b"\0"}

# Passed while a member starts, two of them for the first time only.
AT_START = {"beforePublishing", "beforeApplyOneConfChange", "afterIsMemberExist"}
# Passed by a member of a cluster that takes in another one's snapshot.
AT_INSTALL = {"raftBeforeApplySnap", "raftAfterApplySnap", "applyBeforeOpenSnapshot",
              "applyAfterOpenSnapshot"}
# Passed for others: by a leader, or by a follower.
BY_LEADER = {"raftBeforeLeaderSend", "raftDropHeartbeat", "beforeServeHTTPLeaseRenew",
             "beforeLookupWhenForwardLeaseTimeToLive"}
BY_FOLLOWER = {"raftBeforeFollowerSend"}
# Passed by a member alone or a leader.
ASKED_OF_LEADER = {"beforeLookupWhenLeaseTimeToLive"}
# Passed when a lease is renewed whose rest was written down, which takes five minutes to happen.
NOT_HERE = {"beforeCheckpointInLeaseRenew"}


def watch(client):
    stream = api.Stream(client.Watch)
    stream.send(api.WatchRequest(create_request=EVERYTHING))
    next(stream)


def renew(client):
    stream = api.Stream(client.LeaseKeepAlive)
    stream.send(api.LeaseKeepAliveRequest(ID=1))
    next(stream)


# What a client must ask for, beside the load, so that a point is passed.
REQUESTS = {
    "beforeSendWatchResponse": watch,
    "beforeRangeStreamChunk": lambda client: list(client.RangeStream(
        api.RangeRequest(**EVERYTHING))),
    "beforeLookupWhenLeaseTimeToLive": lambda client: client.LeaseTimeToLive(
        api.LeaseTimeToLiveRequest(ID=1), timeout=5),
    "beforeLookupWhenForwardLeaseTimeToLive": lambda client: client.LeaseTimeToLive(
        api.LeaseTimeToLiveRequest(ID=1), timeout=5),
    "beforeServeHTTPLeaseRenew": renew,
}


def defragment(client):
    client.Defragment(api.message("DefragmentRequest")(), timeout=5)


def ask(request, endpoint):
    """Sends a request that may well not be answered."""
    with api.Client(endpoint) as client:
        try:
            request(client)
        except grpc.RpcError:
            pass


class ControlTest(case.MemberTest):
    """The interface, as gofail has it."""

    def test_over_http(self):
        m = self.member()
        points = Failpoints(m)
        m.start()
        client = self.client(m)
        self.assertEqual(set(points.list().values()), {""})
        self.assertEqual(points.ask("GET", "/raftBeforeSave")[0], 404)
        for method in "GET", "PUT", "DELETE":
            self.assertEqual(points.ask(method, "/none", "off")[0], 404)
        self.assertEqual(points.ask("POST", "/raftBeforeSave", "off")[0], 405)
        status, text = points.ask("PUT", "/raftBeforeSave", "explode")
        self.assertEqual(status, 400)
        self.assertIn("panic", text)

        points.arm("raftBeforeSave", '1*sleep("3s")->off')
        self.assertEqual(points.ask("GET", "/raftBeforeSave"), (200, '1*sleep("3s")->off\n'))
        self.assertEqual(points.list()["raftBeforeSave"], '1*sleep("3s")->off')
        begin = time.monotonic()
        waiting = client.Put.future(api.PutRequest(key=b"k", value=b"v"), timeout=20)
        # The port answers while the member is held up.
        polling.until("a hit", lambda: points.hits("raftBeforeSave") != 0, pause_seconds=0.01)
        self.assertFalse(waiting.done())
        waiting.result()
        self.assertGreater(time.monotonic() - begin, 2.9)
        self.assertEqual(points.ask("DELETE", "/raftBeforeSave"), (204, ""))
        self.assertEqual(set(points.list().values()), {""})

        points.arm("defragdbFail", 'return("no room")')
        self.assert_code(grpc.StatusCode.UNKNOWN, "no room", defragment, client)
        self.assertEqual(m.terminate(), 0)

    def test_a_failed_sync_stops_the_member(self):
        m = self.member()
        points = Failpoints(m)
        m.start()
        client = self.client(m)
        client.put(b"k", b"v")
        points.arm("walBeforeSync", 'return("disk on fire")')
        with self.assertRaises(grpc.RpcError):
            client.put(b"k", b"w")
        self.assertEqual(m.wait(), 1)
        self.assertIn("disk on fire", m.log_text())

    def test_the_released_binary_ignores_the_environment(self):
        m = self.member()
        m.environment = {"GOFAIL_FAILPOINTS": "beforeCommit=panic", "GOFAIL_HTTP": "somewhere"}
        m.start()
        self.client(m).put(b"k", b"v")
        self.assertIn("this build has no failpoints", m.log_text())

    def test_from_the_environment(self):
        m = self.member()
        m.program = os.environ["ETCDD_FAILPOINTS_BINARY"]
        for name, value in (("GOFAIL_FAILPOINTS", "nowhere=panic"),
                            ("GOFAIL_FAILPOINTS", "beforeCommit=explode"),
                            ("GOFAIL_HTTP", "0.0.0.0:22381"), ("GOFAIL_HTTP", "somewhere")):
            m.environment = {name: value}
            self.assertEqual(m.run_to_end(), 1, m.log_text())
            self.assertIn("failed to set failpoints", m.messages())
        for point in sorted(AT_START):
            m = self.member()
            points = Failpoints(m)
            m.environment["GOFAIL_FAILPOINTS"] = f"beforeCommit=off;{point}=panic"
            m.launch()
            points.wait_for_crash(point)
            del m.environment["GOFAIL_FAILPOINTS"]
            m.start()
            self.assertEqual(self.client(m).put(b"k", b"v").header.revision, 2)


class CrashTest(case.ProcessesTest):
    """What is written while members crash."""

    def setUp(self):
        seed = seeds.choose()
        self.rng = random.Random(seed)
        self.slots = accounts.new_slots(self.rng)
        self.history = accounts.History()
        print(f"{self.id()}: seed {seed}", flush=True)

    def load(self, endpoints):
        """Clients that have just got going, and a compaction of what was checked before."""
        load = accounts.Load(endpoints, self.slots)
        self.until("writes", lambda: load.acknowledged > 20 or load.failures)
        return load

    def compact(self, client):
        """What is not checked yet stays."""
        client.compact(self.history.last(), physical=self.rng.random() < 0.5)

    def crash(self, victim, point, others=()):
        """Lets the victim crash at this point, which it passes at the latest when asked to."""
        load = self.load([victim.endpoint, *others])
        compacts = point.startswith("compact")
        if not compacts:
            ask(self.compact, victim.endpoint)
        # Points that the load passes all the time are left alone a few times before.
        rare = point in REQUESTS or point.startswith(("compact", "defrag"))
        victim.failpoints.arm(point, "panic" if rare else f"{self.rng.randrange(12)}*off->panic")
        if compacts:
            ask(self.compact, victim.endpoint)
        if point.startswith("defrag"):
            ask(defragment, victim.endpoint)
        if point in REQUESTS:
            ask(REQUESTS[point], others[0] if point in BY_LEADER else victim.endpoint)
        victim.failpoints.wait_for_crash(point)
        load.leave(others)
        load.join()

    def check(self, endpoint):
        with api.Client(endpoint) as client:
            accounts.check_round(client, self.history, self.slots)

    def test_one_member(self):
        m = self.member(*SNAPSHOTS)
        m.failpoints = Failpoints(m)
        m.start()
        points = (set(m.failpoints.list()) - AT_START - AT_INSTALL - BY_LEADER - BY_FOLLOWER
                  - NOT_HERE)
        self.assertGreater(len(points), 30)
        for point in sorted(points) * (20 if SLOW else 1):
            self.check(m.endpoint)
            with self.subTest(point):
                self.crash(m, point)
            m.start()
        self.check(m.endpoint)
        accounts.check_hash(m, self.history)

    # --- three members

    def settle(self, cluster):
        """Everybody is there again, and whatever clients have left on its way has arrived or is
        lost: a write that changes nothing has come the same way behind it."""
        for m in cluster.members:
            with api.Client(m.endpoint, timeout_seconds=3) as client:
                self.until("an answer", lambda c=client: c.delete(b"nothing"))
        self.check(cluster.members[0].endpoint)

    def crash_while_installing(self, cluster, point):
        """A follower misses more than the log keeps, and crashes while it takes in an image."""
        # A leader that has sent an image lately keeps more of the log. One just started has not.
        former = self.leader_of(cluster)
        leader, victim = [m for m in cluster.members if m is not former]
        leader.terminate()
        leader.start()
        self.clients[leader] = self.client(leader, timeout_seconds=5)
        target = self.clients[leader].status().header.member_id

        def leads():
            now = self.leader_of(cluster)
            if now is not leader:
                self.clients[now].MoveLeader(
                    api.message("MoveLeaderRequest")(targetID=target), timeout=10)
            return now is leader
        self.until("a member just started leads", leads)
        victim.kill()
        beyond = self.clients[leader].status().raftIndex + 100
        load = self.load([leader.endpoint])
        self.until("a log without the victim's entries", lambda: any(
            line["msg"] == "saved snapshot" and line["snapshot-index"] > beyond
            for line in leader.log()))
        victim.environment["GOFAIL_FAILPOINTS"] = f"{point}=panic"
        victim.launch()
        victim.failpoints.wait_for_crash(point)
        del victim.environment["GOFAIL_FAILPOINTS"]
        load.leave([leader.endpoint])
        load.join()
        return victim

    def test_three_members(self):
        # A victim that loses its leadership does not pass the points of a leader.
        cluster = self.cluster(3, *STEADY_TICKS, *SNAPSHOTS)
        for m in cluster.members:
            m.failpoints = Failpoints(m)
        cluster.start()
        everywhere = set(cluster.members[0].failpoints.list()) - AT_START - AT_INSTALL - NOT_HERE
        by_any = everywhere - BY_LEADER - BY_FOLLOWER if SLOW else set()
        rounds = ([(point, True) for point in BY_LEADER | by_any]
                  + [(point, False) for point in BY_FOLLOWER | by_any - ASKED_OF_LEADER])
        rounds += [(point, None) for point in AT_INSTALL]
        self.rng.shuffle(rounds)
        for point, leads in rounds:
            self.settle(cluster)
            self.clients = {m: self.client(m, timeout_seconds=5) for m in cluster.members}
            if leads is None:
                victim = self.crash_while_installing(cluster, point)
            else:
                leader = self.leader_of(cluster)
                follower = next(m for m in cluster.members if m is not leader)
                victim = leader if leads else follower
                self.crash(victim, point, [m.endpoint for m in cluster.members if m is not victim])
            victim.start()
        self.settle(cluster)
        self.clients = {m: self.client(m) for m in cluster.members}
        self.same_hashes(cluster.members)
        accounts.check_hash(cluster.members[0], self.history)


if __name__ == "__main__":
    unittest.main(argv=[argument for argument in sys.argv if argument != "--slow"])
