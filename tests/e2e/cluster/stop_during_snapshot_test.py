"""A member that is stopped while it sends or receives a snapshot ends in order, and the snapshot is
sent again after its restart."""

import contextlib
import os
import random
import socket
import threading
import unittest

import api
import case
import member
from relay import Relay


class StallingRelay(Relay):
    """Holds each snapshot after its first MiB, until `resumed` is set."""

    def __init__(self, port, to):
        self.stalled = threading.Event()
        self.resumed = threading.Event()
        super().__init__(port, to)

    def _copy(self, source, sink):
        with contextlib.suppress(OSError):
            if source.recv(64, socket.MSG_PEEK).startswith(b"POST /raft/snapshot"):
                sink.sendall(source.recv(1 << 20, socket.MSG_WAITALL))
                self.stalled.set()
                self.resumed.wait()
        super()._copy(source, sink)


class StopDuringSnapshotTest(case.ProcessesTest):
    def check_stop(self, of_sender):
        cluster = self.started(1, "--snapshot-count", "5", "--snapshot-catchup-entries", "1")
        sender = cluster.members[0]
        for number in range(16):
            self.clients[sender].put(b"%d" % number, random.randbytes(1 << 20))
        receiver = cluster.joiner()
        port = member.free_port()
        relay, url = StallingRelay(port, receiver.peer_port), f"http://127.0.0.1:{port}"
        self.addCleanup(relay.close)
        receiver.args = [word.replace(receiver.peer_url, url) for word in receiver.args]
        add = api.message("MemberAddRequest")(peerURLs=[url], isLearner=True)
        self.clients[sender].MemberAdd(add, timeout=10)
        self.until("the log is compacted", lambda: self.clients[sender].put(b"k", b"v") and
                   sender.messages().count("saved snapshot") >= 6)
        receiver.launch().wait_for_log("receiving database snapshot")
        self.until("the snapshot stalls", relay.stalled.is_set)

        stopped = sender if of_sender else receiver
        self.assertEqual(stopped.terminate(), 0, stopped.log_text()[-2000:])
        self.assertIn("closed etcd server", stopped.messages())

        relay.resumed.set()
        stopped.start()
        receiver.wait_for_log("applied snapshot")
        receiver.wait_for_log(receiver.ready)
        self.assertEqual(self.client(receiver).get(b"15", serializable=True).kvs,
                         self.clients[sender].get(b"15").kvs)

    def test_the_sender_is_stopped(self):
        self.check_stop(of_sender=True)

    def test_the_receiver_is_stopped(self):
        self.check_stop(of_sender=False)


if __name__ == "__main__":
    os.environ["MALLOC_CONF"] = "junk:free"  # so a member that uses freed memory crashes
    unittest.main()
