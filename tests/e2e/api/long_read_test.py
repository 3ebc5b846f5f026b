"""Long reads of the newest state end while another client writes and compacts all the time."""

import os
import unittest

import api
from case import ClusterTest

KEYS = 25_000
# Sorted by value, so that all values are read, most of them from the disk.
SMALLEST = api.RangeRequest(key=b"k/", range_end=b"k0", sort_order=1, sort_target=4, limit=1)


class LongReadTest(ClusterTest):

    def test_compactions_starve_no_read_and_are_carried_out_afterwards(self):
        client = self.client(self.member("--memory-limit-bytes", str(128 << 20)).start())
        value = os.urandom(2000)
        for first in range(0, KEYS, 125):
            puts = [api.PutRequest(key=b"k/%06d" % (first + i), value=value) for i in range(125)]
            client.txn([api.RequestOp(request_put=put) for put in puts])
        in_txn = api.TxnRequest(success=[api.RequestOp(request_range=SMALLEST)] * 2)
        reads = [client.Range.future(SMALLEST, timeout=60), client.Txn.future(in_txn, timeout=60)]
        while not all(read.done() for read in reads):
            client.compact(client.put(b"other", b"").header.revision, physical=False)
        self.assertEqual(reads[0].result().count, KEYS)
        self.assertEqual(reads[1].result().responses[1].response_range.count, KEYS)
        client.compact(client.put(b"other", b"").header.revision, physical=True)


if __name__ == "__main__":
    unittest.main()
