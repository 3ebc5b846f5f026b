#!/usr/bin/env python3
"""A wiped member with 100 MB of data is a voter again within 15 s, and no request through the other
members fails. Its /livez passes all the while. The members have the default timeouts."""

import os
import time
import unittest

import api
from auto_case import AUTO, AutoCase, page, wipe, with_metrics_url
from checked_writer import CheckedWriter

BATCHES = 200
VALUES_PER_BATCH = 50
VALUE_BYTES = 10_000
SECONDS_MAX = 15


class ReturnTimeTest(AutoCase):
    def fill(self, client):
        client.put(b"k", b"v")
        for batch in range(BATCHES):
            client.txn([api.RequestOp(request_put=api.PutRequest(
                key=b"data/%d/%d" % (batch, number), value=os.urandom(VALUE_BYTES)))
                for number in range(VALUES_PER_BATCH)])

    def assert_returns_in_time(self, *args):
        """Returns the log of the member."""
        self.shop = self.started(3, *AUTO, *args)
        members = self.shop.members
        self.fill(self.clients[self.leader_of(self.shop)])
        # A follower: the death of a leader fails the puts that are on their way to it.
        leader = self.leader_of(self.shop)
        m = next(one for one in members if one is not leader)
        writer = self.enterContext(CheckedWriter.through(
            [self.client(one, timeout_seconds=30) for one in members if one is not m], 100))

        wipe(m)
        metrics = with_metrics_url(m)
        began = time.monotonic()
        m.launch()
        self.await_page(m, metrics + "/livez", 200)
        probes = []

        def ready():
            probes.append(page(metrics + "/livez"))
            return page(metrics + "/readyz")[0] == 200
        self.eventually("its vote", ready)
        seconds = time.monotonic() - began
        self.assert_whole(members)
        writer.stop()
        waits = [write.seconds for write in writer.acknowledged()]
        print(f"\n{self._testMethodName}: a voter again after {seconds:.1f} s at a load of "
              f"{os.getloadavg()[0]:.1f}; {len(waits)} puts, the slowest "
              f"{max(waits):.2f} s; {len(writer.failures)} failed")
        writer.check_no_failure()
        self.assertEqual([probe for probe in probes if probe[0] != 200], [])
        m.wait_for_log(m.ready)
        writer.check(self.clients[m])
        self.same_hashes(members)
        self.assertLessEqual(seconds, SECONDS_MAX)
        return m.log_text()

    def test_from_a_snapshot(self):
        log = self.assert_returns_in_time("--snapshot-count=20", "--snapshot-catchup-entries=100")
        self.assertIn("restored snapshot", log)

    def test_with_default_flags(self):
        self.assert_returns_in_time()


if __name__ == "__main__":
    unittest.main()
