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

_SENDING = "sending database snapshot"
_RECEIVING = "receiving database snapshot"


class StallingRelay:
    """Forwards connections to a port. While `stalls` is set, a snapshot stops after 1 MiB."""

    def __init__(self, port):
        self.stalls = True
        self.stalled = threading.Event()
        self._port = port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._sockets = []
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                near = self._listener.accept()[0]
                try:
                    far = socket.create_connection(("127.0.0.1", self._port))
                except OSError:
                    near.close()
                    continue
                self._sockets += [near, far]
                for ends in (near, far), (far, near):
                    threading.Thread(target=self._copy, args=ends, daemon=True).start()

    def _copy(self, source, sink):
        with contextlib.suppress(OSError):
            data = source.recv(1 << 16)
            is_snapshot, copied = data.startswith(b"POST /raft/snapshot"), 0
            while data:
                if is_snapshot and self.stalls and copied > 1 << 20:
                    return self.stalled.set()
                sink.sendall(data)
                copied += len(data)
                data = source.recv(1 << 16)
        with contextlib.suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)

    def drop_connections(self):
        dropped, self._sockets = self._sockets, []
        for each in dropped:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
            each.close()

    def close(self):
        self._sockets.append(self._listener)
        self.drop_connections()


class StopDuringSnapshotTest(case.ProcessesTest):
    def check_stop(self, of_sender):
        cluster = self.started(1, "--snapshot-count", "5", "--snapshot-catchup-entries", "1")
        sender = cluster.members[0]
        for number in range(16):
            self.clients[sender].put(b"%d" % number, random.randbytes(1 << 20))
        receiver = cluster.joiner()
        relay = StallingRelay(receiver.peer_port)
        self.addCleanup(relay.close)
        receiver.args = [word.replace(receiver.peer_url, relay.url) for word in receiver.args]
        add = api.message("MemberAddRequest")(peerURLs=[relay.url], isLearner=True)
        self.clients[sender].MemberAdd(add, timeout=10)
        self.until("the log is compacted", lambda: self.clients[sender].put(b"k", b"v") and
                   sender.messages().count("saved snapshot") >= 6)
        receiver.launch().wait_for_log(_RECEIVING)
        self.until("the snapshot stalls", relay.stalled.is_set)
        self.assertIn(_SENDING, sender.messages())

        stopped = sender if of_sender else receiver
        self.assertEqual(stopped.terminate(), 0, stopped.log_text()[-2000:])
        self.assertIn("closed etcd server", stopped.messages())

        relay.stalls = False
        relay.drop_connections()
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
