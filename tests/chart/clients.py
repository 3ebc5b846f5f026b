"""Clients of a release's pods."""

import itertools
import threading
import time

import grpc

import api
import logins
import pods

TLS_SECRET = "etcd-client"


class Client(api.Client):
    """Reaches one pod with what the release's Secrets hold. `find` is as in pods.Pod."""

    def __init__(self, pod, find, log_in=True):
        self._pod, self._find = pod, find
        super().__init__(f"{pod.ip}:{pod.port('client')}", timeout_seconds=10)
        if log_in:
            self._log_in()

    def _log_in(self):
        try:
            secret = pods.data_of(self._find("Secret", self._pod.name.rpartition("-")[0]))
            self.metadata = logins.log_in(self, "root", secret["etcd-root-password"])
            self.reconnect()
        except KeyError:
            pass  # the release has no password
        except grpc.RpcError as error:
            if "authentication is not enabled" not in error.details():
                self.close()
                raise

    def _open_channel(self, options):
        variables = {each["name"]: each.get("value") for each in self._pod.container["env"]}
        if not variables["ETCD_LISTEN_CLIENT_URLS"].startswith("https"):
            return super()._open_channel(options)
        if "ETCD_AUTO_TLS" in variables:
            raise grpc.RpcError("Python's gRPC cannot skip the check of a certificate")
        secret = pods.data_of(self._find("Secret", TLS_SECRET))
        files = [secret[key].encode() for key in ("ca.crt", "key.pem", "cert.pem")]
        return grpc.secure_channel(self._endpoint, grpc.ssl_channel_credentials(*files),
                                   [*options, ("grpc.ssl_target_name_override", "etcd")])


def ask(pod, find, question):
    """Repeats it through an election."""
    def answer():
        try:
            with Client(pod, find) as client:
                return question(client)
        except grpc.RpcError:
            return None
    return pods.until(f"an answer of {pod.name}", answer)


def members(pod, find):
    reply = ask(pod, find, lambda client: client.MemberList(
        api.message("MemberListRequest")(linearizable=True), timeout=10))
    return sorted(reply.members, key=lambda each: each.peerURLs[0])


def stored(pod, find):
    """What it has of a Writer."""
    reply = ask(pod, find, lambda client: client.get(b"w", range_end=b"x"))
    return {(kv.key, kv.mod_revision) for kv in reply.kvs if kv.key == kv.value}


class Writer:
    """Puts one new key after another, through the pods of `endpoints()` in turn."""

    def __init__(self, endpoints, find, pause_seconds=0.1):
        self.acknowledged = []  # (key, revision); the value is the key
        self.longest_gap = 0  # seconds between two acknowledgements
        self._endpoints, self._find = endpoints, find
        self._pause_seconds = pause_seconds
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._write)
        self._thread.start()

    def _write(self):
        clients, last = {}, None
        for number in itertools.count():
            if self._stop.wait(self._pause_seconds):
                break
            if not (ready := self._endpoints()):
                continue
            pod, key = ready[number % len(ready)], b"w%08d" % number
            try:
                if pod not in clients:
                    clients[pod] = Client(pod, self._find)
                reply = clients[pod].put(key, key, timeout=10 * self._pause_seconds)
                now = time.monotonic()
                self.longest_gap, last = max(self.longest_gap, now - (last or now)), now
                self.acknowledged.append((key, reply.header.revision))
            except grpc.RpcError:  # the key may be there or not
                if pod in clients:
                    clients.pop(pod).close()
        for client in clients.values():
            client.close()

    def stop(self):
        self._stop.set()
        self._thread.join()

    def check(self, running, learners=()):
        """Writes go on, these pods are voters, the only other members are the learners of these
        names, and nothing is lost."""
        goal = len(self.acknowledged) + 5
        pods.until("more writes", lambda: len(self.acknowledged) >= goal)
        for pod in running:
            assert not pod.restarts, f"{pod.name} has ended by itself, or failed a probe"
            listed = [(each.name, each.isLearner) for each in members(pod, self._find)]
            assert sorted(listed) == sorted([(each.name, False) for each in running]
                                            + [(name, True) for name in learners]), listed
            lost = set(self.acknowledged) - stored(pod, self._find)
            assert not lost, f"{pod.name} has lost writes: {sorted(lost)[:10]}"
