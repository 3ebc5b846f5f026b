"""As many writes as a cluster takes, whatever happens to its members."""

import threading
import time

import grpc

import api

_REQUEST_SECONDS = 5


class Flood:
    """Puts that are under way all the time, each on a key of its own: `outstanding` of them. A key
    must never show an older value than the last one that was acknowledged."""

    def __init__(self, members, outstanding=64):
        self.members = members  # shared with the load
        self.sent = [0] * outstanding
        self.acknowledged = [0] * outstanding
        self.count = 0
        self._begun = time.monotonic()
        self._clients = {}
        self._over = False
        self._lock = threading.Lock()
        self._under_way = outstanding
        self._idle = threading.Event()
        for slot in range(outstanding):
            self._send(slot, slot)

    def _client(self, turn):
        members = list(self.members)
        m = members[turn % len(members)]
        with self._lock:
            if m not in self._clients:
                self._clients[m] = api.Client(m.endpoint)
            return self._clients[m]

    def _send(self, slot, turn):
        self.sent[slot] += 1
        number = self.sent[slot]
        put = api.PutRequest(key=b"flood/%d" % slot, value=b"%d" % number)
        call = self._client(turn).Put.future(put, timeout=_REQUEST_SECONDS)
        call.add_done_callback(lambda done: self._take(slot, turn, number, done))

    def _take(self, slot, turn, number, call):
        try:
            call.result()
            with self._lock:
                self.count += 1
                self.acknowledged[slot] = number
        except (grpc.RpcError, grpc.FutureCancelledError):
            turn += 1
            time.sleep(0.01)
        if not self._over:
            return self._send(slot, turn)
        with self._lock:
            self._under_way -= 1
            if self._under_way == 0:
                self._idle.set()
        return None

    def stop(self):
        """Returns how many writes a second were acknowledged."""
        if not self._over:
            self._over = True
            self.seconds = time.monotonic() - self._begun
            self._idle.wait(2 * _REQUEST_SECONDS)
            for client in self._clients.values():
                client.close()
        return self.count / self.seconds

    def lost(self, client):
        """Keys of which the cluster has an older value than it acknowledged, or none."""
        return [slot for slot, number in enumerate(self.acknowledged)
                if number > int(client.value(b"flood/%d" % slot) or 0)]
