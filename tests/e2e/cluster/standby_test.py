#!/usr/bin/env python3
"""A standby serves as a follower does, and none of its troubles harms a voter."""

import os
import shutil
import unittest
import urllib.request

import grpc

import api
import chaos
import damage
import netns
import small_disk
from auto_case import AutoCase, kill, page, side_by_side, url_of, wipe
from chaos_case import ChaosCase
from doctor_case import names

REFUSED = grpc.StatusCode.FAILED_PRECONDITION, "rpc not supported for learner"
NO_LEADER = grpc.StatusCode.UNAVAILABLE, "no leader"
_REASON = netns.usable()


class StandbyTest(AutoCase, ChaosCase):
    def with_standby(self, voters, *flags, own_flags=(), **options):
        """The running voters, and the standby as the last member."""
        members = self.planned(voters + 1, *flags, **options)
        members[-1].args += ["--standby", *own_flags]
        self.found(members)
        self.clients = {m: self.client(m) for m in members}
        return members

    def watch(self, m, **options):
        stream = api.Stream(self.clients[m].Watch, **options)
        self.addCleanup(stream.cancel)
        stream.send(api.WatchRequest(create_request={"key": b"never written"}))
        self.assertTrue(next(stream).created)
        return stream

    def assert_gateway_times_out(self, m):
        """Only a timeout makes Patroni try another member."""
        with self.assertRaises(TimeoutError):
            urllib.request.urlopen(url_of(m) + "/v3/kv/put", b'{"key":"eA=="}', timeout=0.5).close()

    def test_it_refuses_no_method(self):
        voter, standby = self.with_standby(1)
        client = self.clients[standby]
        lock = client.Lock(api.LockRequest(name=b"job", lease=client.grant(600).ID), timeout=20)
        self.assertEqual(self.clients[voter].get(lock.key).count, 1)
        for name, method in api.METHODS.items():
            call = getattr(client, name)
            if not isinstance(call, grpc.UnaryUnaryMultiCallable):
                continue
            try:
                call(method.request(), timeout=0.5)  # an empty lock or campaign may wait
            except grpc.RpcError as error:
                self.assertNotIn(REFUSED[1], error.details(), name)

    @unittest.skipIf(_REASON, _REASON)
    def test_it_stays_linearizable_and_notices_that_it_is_cut_off(self):
        net = netns.Network(4)
        self.addCleanup(net.close)
        *voters, standby = self.planned(4, places=net.places)
        standby.args.append("--standby")
        self.shop.start()
        self.clients = {m: self.client(m) for m in self.shop.members}
        self.seed = 1
        with chaos.Load([voters[0], standby], self.seed) as load:
            load.progress(50)
            watch = self.watch(standby, metadata=[("hasleader", "true")])
            net.isolate(3)
            self.ask(voters[0], lambda client: client.grant(600))
            with self.assertRaises(grpc.RpcError):
                self.clients[standby].Range(api.RangeRequest(key=b"k"), timeout=1)
            self.assert_code(*NO_LEADER, next, watch)
            self.assert_waits(standby, "no leader")
            self.assert_code(*NO_LEADER, self.clients[standby].get, b"k")
            self.assert_gateway_times_out(standby)
            self.clients[standby].get(b"k", serializable=True)
            net.heal()
            self.await_ready(standby)
            self.finish(self.shop, load)

    def no_error(self, m):
        """A failed probe is logged as an error."""
        self.assertEqual([line for line in m.errors() if line["msg"] != "Health check error"], [])

    def test_a_corrupt_one_stops_serving_and_stops_no_voter(self):
        voter, standby = self.with_standby(1, "--corrupt-check-time=500ms")
        self.clients[standby].put(b"key", b"value7")
        standby.terminate()
        self.assertTrue(damage.change_value(standby.backend_dir(), b"value7", b"valueX"))
        standby.start()
        self.assert_waits(standby, "other data than the voters")
        self.assertEqual(page(url_of(standby) + "/health")[0], 503)
        self.assert_code(*REFUSED, self.clients[standby].get, b"key")
        self.assert_gateway_times_out(standby)
        self.eventually("the finding", lambda: "a standby holds other data" in voter.log_text())
        voter.terminate()
        voter.args.append("--feature-gates=InitialCorruptCheck=true")
        self.ask(voter.start(), lambda client: client.put(b"later", b"write"))
        self.report_where(lambda report: "standby_corrupt" in names(report), voter)
        wipe(standby)
        self.await_ready(standby.start())
        self.assertEqual(self.clients[standby].value(b"key"), b"value7")

    def test_its_watches_end_when_it_differs_from_the_voters(self):
        voter, standby = self.with_standby(1, "--corrupt-check-time=500ms")
        self.clients[voter].put(b"key", b"value7")
        watch = self.watch(standby)
        # The standby must keep running, so the voter's copy changes.
        voter.terminate()
        self.assertTrue(damage.change_value(voter.backend_dir(), b"value7", b"valueX"))
        voter.start()
        self.assert_code(*REFUSED, next, watch)

    def test_a_full_one_is_not_ready_and_raises_no_alarm(self):
        voter, standby = self.with_standby(1, own_flags=["--quota-backend-bytes=100000"])
        self.clients[voter].put(b"large", bytes(200_000))
        self.assert_waits(standby, "--quota-backend-bytes")
        self.assert_code(grpc.StatusCode.RESOURCE_EXHAUSTED, "database space exceeded",
                         self.clients[standby].put, b"k", b"v")
        self.clients[voter].put(b"k", b"v")
        self.assert_gateway_times_out(standby)
        self.clients[standby].compact(self.clients[standby].delete(b"large").header.revision)
        self.await_ready(standby)

    def test_its_full_disk_stops_no_voter_and_it_returns_by_itself(self):
        voter, standby = self.planned(2, "--snapshot-count=20", "--snapshot-catchup-entries=5")
        disk = os.path.join(standby.scratch, "disk")
        if not small_disk.mount(disk, 512):
            self.skipTest("a tmpfs cannot be mounted")
        self.addCleanup(small_disk.unmount, disk)
        self.addCleanup(kill, standby)
        standby.data_dir = os.path.join(disk, "data")
        standby.args.append("--standby")
        self.found([voter, standby])

        def fill():
            """The member frees old WAL files, so once is not enough."""
            path = small_disk.fill(disk, free_kib=0)
            for _ in range(28):  # more than it can store without free space
                self.ask(voter, lambda client: client.put(b"large", bytes(1 << 20)))
            return page(url_of(standby) + "/readyz")[0] != 200 and path
        ballast = self.eventually("a standby that is not ready", fill)
        self.client(voter).put(b"k", b"later")
        os.remove(ballast)
        self.await_ready(standby)
        self.assertEqual(self.ask(standby, lambda client: client.value(b"k")), b"later")

    def test_it_replaces_a_lost_database_and_stays_a_standby(self):
        voter, standby = self.with_standby(1, "--snapshot-count=5", "--snapshot-catchup-entries=1")
        self.truncate_log(standby)
        standby.kill()
        shutil.rmtree(os.path.join(standby.data_dir, "member", "snap"))
        self.await_ready(standby.launch())
        self.assertEqual(self.ask(standby, lambda client: client.value(b"k")), b"v")
        self.assertTrue(self.listed(voter)[standby.peer_url][1])

    def test_a_voter_is_replaced_while_the_standby_is_down(self):
        *voters, standby = self.with_standby(3)
        kill(standby, *voters)
        wipe(voters[0])
        for m in voters:
            m.launch()
        self.await_ready(voters[0])


def load_tests(loader, *_):
    return side_by_side(loader, StandbyTest)


if __name__ == "__main__":
    unittest.main()
