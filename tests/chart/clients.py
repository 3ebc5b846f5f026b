"""Clients of a release's pods."""

import grpc

import api
import logins
import pods
from checked_writer import CheckedWriter

TLS_SECRET = "etcd-client"


class Client(api.Client):
    """Reaches one pod with what the release's Secrets hold. `find` is as in pods.Pod."""

    def __init__(self, pod, find, log_in=True, timeout_seconds=10):
        self._pod, self._find = pod, find
        super().__init__(f"{pod.ip}:{pod.port('client')}", timeout_seconds)
        if log_in:
            self._log_in()

    def _log_in(self):
        try:
            secret = pods.data_of(self._find("Secret", self._pod.name.rpartition("-")[0]))
            self.metadata = logins.log_in(self, "root", secret["etcd-root-password"],
                                          timeout=max(3, self.timeout_seconds))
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
                return [question(client)]
        except grpc.RpcError:
            return None
    return pods.until(f"an answer of {pod.name}", answer)[0]


def members(pod, find):
    reply = ask(pod, find, lambda client: client.MemberList(
        api.message("MemberListRequest")(linearizable=True), timeout=10))
    return sorted(reply.members, key=lambda each: each.peerURLs[0])


def start_writer(endpoints, find, pause_seconds=0.1):
    """It puts one new key after another, through the pods of `endpoints()` in turn."""
    return CheckedWriter([endpoints], 1 / pause_seconds, rotates=True,
                         connect=lambda pod: Client(pod, find, timeout_seconds=10 * pause_seconds))


def check_writes(writer, pod, find):
    lost = [(write.key, write.revision) for write in ask(pod, find, writer.lost)]
    assert not lost, f"{pod.name} has lost writes: {lost[:10]}"


def check_release(writer, running, find, learners=()):
    """Writes go on, these pods are voters, the only other members are the learners of these names,
    and nothing is lost."""
    assert running, "no pod runs"
    writer.wait_for(5, seconds=pods.PATIENCE_SECONDS)
    for pod in running:
        assert not pod.restarts, f"{pod.name} has ended by itself, or failed a probe"
        listed = [(each.name, each.isLearner) for each in members(pod, find)]
        assert sorted(listed) == sorted([(each.name, False) for each in running]
                                        + [(name, True) for name in learners]), listed
        check_writes(writer, pod, find)
