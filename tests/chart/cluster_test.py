#!/usr/bin/env python3
"""The chart's pods as containers, under a writer that checks every acknowledged write.
ShortTest is the form for CI."""

import base64
import contextlib
import itertools
import os
import pathlib
import re
import shlex
import sys
import threading
import time
import unittest
import uuid

import grpc
import yaml

import api
import backup_case
import bitnami
import helm
import image
import kubernetes
import logins
from helm import merged, setting
from manual import page

IMAGE = "etcdd-test-" + uuid.uuid4().hex[:8]
BASE = {"image": {"repository": IMAGE, "tag": "latest"}, "replicaCount": 3,
        "startupProbe": {"periodSeconds": 1}, "readinessProbe": {"periodSeconds": 1},
        "resources": {"limits": {"memory": "384Mi"}}}
BACKUP = setting("backup.existingClaim", "archive")
# An RSA key takes seconds to make.
QUICK = setting("auth.token.signMethod", "ES256")
MANUAL = page.parse(page.read("docs/helm.md"))


def setUpModule():
    if os.geteuid() != 0:
        raise unittest.SkipTest("only root can give volumes to the pods' group")
    unittest.addModuleCleanup(image.remove, IMAGE)
    image.build(IMAGE)


class Client(api.Client):
    """Reaches one pod under the Service's name, with what the release's Secrets hold."""

    def __init__(self, cluster, pod, log_in=True):
        self._cluster = cluster
        variables = {each["name"]: each.get("value") for each in pod.container["env"]}
        self._tls = variables["ETCD_LISTEN_CLIENT_URLS"].startswith("https")
        super().__init__(f"{pod.ip}:{pod.port('client')}", timeout_seconds=10)
        if log_in and ("Secret", cluster.name) in cluster.objects:
            try:
                self.metadata = logins.log_in(self, "root", self._secret("", "etcd-root-password"))
                self.reconnect()
            except grpc.RpcError as error:
                if "authentication is not enabled" not in error.details():
                    self.close()
                    raise

    def _secret(self, suffix, key):
        data = self._cluster.objects["Secret", self._cluster.name + suffix]["data"]
        return base64.b64decode(data[key]).decode()

    def _open_channel(self, options):
        if not self._tls:
            return super()._open_channel(options)
        files = [self._secret("-client-tls", key).encode()
                 for key in ("ca.crt", "tls.key", "tls.crt")]
        name = ("grpc.ssl_target_name_override", f"{self._cluster.name}.{helm.NAMESPACE}.svc")
        return grpc.secure_channel(self._endpoint, grpc.ssl_channel_credentials(*files),
                                   [*options, name])


class Writer:
    """Puts one new key after another, through the Service's pods in turn."""

    def __init__(self, cluster):
        self.acknowledged = []  # (key, revision); the value is the key
        self._cluster = cluster
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._write)
        self._thread.start()

    def _write(self):
        clients = {}
        for number in itertools.count():
            if self._stop.wait(0.02):
                break
            if not (pods := self._cluster.endpoints()):
                continue
            pod, key = pods[number % len(pods)], b"w%08d" % number
            try:
                if pod not in clients:
                    clients[pod] = Client(self._cluster, pod)
                reply = clients[pod].put(key, key, timeout=2)
                self.acknowledged.append((key, reply.header.revision))
            except grpc.RpcError:  # the key may be there or not
                if pod in clients:
                    clients.pop(pod).close()
        for client in clients.values():
            client.close()

    def stop(self):
        self._stop.set()
        self._thread.join()


class ReleaseTest(unittest.TestCase):
    """The steps that the tests are made of. Each ends with all members checked."""

    def setUp(self):
        self.cluster = kubernetes.Cluster()
        self.addCleanup(self.cluster.close)
        self.values = BASE

    @contextlib.contextmanager
    def step(self, name):
        began = time.monotonic()
        try:
            yield
            self.cluster.await_rollout()
            self.check()
        except Exception:
            print(f"in step '{name}':\n{self.cluster.logs()}", file=sys.stderr)
            raise
        print(f"{time.monotonic() - began:5.1f} s  {name}; "
              f"{len(self.writer.acknowledged)} writes checked", flush=True)

    def ask(self, pod, question):
        """Repeats it through an election."""
        def answer():
            with contextlib.suppress(grpc.RpcError), Client(self.cluster, pod) as client:
                return question(client)
            return None
        return self.cluster.until(f"an answer of {pod.name}", answer)

    def members(self, pod=None):
        reply = self.ask(pod or self.cluster.pods[0], lambda client: client.MemberList(
            api.message("MemberListRequest")(linearizable=True), timeout=10))
        return sorted(reply.members, key=lambda each: each.peerURLs[0])

    def stored(self, pod):
        reply = self.ask(pod, lambda client: client.get(b"w", range_end=b"x"))
        return {(kv.key, kv.mod_revision) for kv in reply.kvs if kv.key == kv.value}

    def check(self):
        """Writes go on, each pod is a voter, no other member exists, and nothing is lost."""
        goal = len(self.writer.acknowledged) + 10
        self.cluster.until("more writes", lambda: len(self.writer.acknowledged) >= goal)
        pods = [pod for _, pod in sorted(self.cluster.pods.items())]
        for pod in pods:
            self.assertEqual([(each.name, each.isLearner) for each in self.members(pod)],
                             [(each.name, False) for each in pods])
            acknowledged = set(self.writer.acknowledged)
            lost = acknowledged - self.stored(pod)
            self.assertEqual(lost, set(), f"{pod.name} has lost writes")

    def start_writer(self):
        self.writer = Writer(self.cluster)
        self.addCleanup(self.writer.stop)

    def upgrade(self, *values):
        self.values = merged(self.values, *values)
        self.cluster.upgrade(self.values)

    def as_the_manual_says(self, words):
        """Runs the `kubectl exec` of docs/helm.md that has these words."""
        text, = (each.text for each in MANUAL if words in each.text)
        _, _, pod, _, *command = shlex.split(text)
        return self.cluster.pods[int(pod.rpartition("-")[2])].execute(*command)

    def assert_strangers_are_refused(self):
        for pod in self.cluster.pods.values():
            with Client(self.cluster, pod, log_in=False) as client:
                with self.assertRaisesRegex(grpc.RpcError, "user name|permission denied"):
                    client.get(b"w")

    def install(self, *values):
        with self.step("install"):
            self.upgrade(*values)
            self.start_writer()

    def lose_volume(self, ordinal):
        with self.step(f"lose volume {ordinal}"):
            before = [each.ID for each in self.members()]
            self.cluster.delete_pods([ordinal], lose_volumes=True)
        self.assertEqual([each.ID != old for each, old in zip(self.members(), before)],
                         [number == ordinal for number in range(len(before))])

    def restart_all(self):
        with self.step("restart all"):
            before = self.members()
            self.cluster.delete_pods(list(self.cluster.pods))
        self.assertEqual(self.members(), before)

    def resize(self, *counts):
        for count in counts:
            staying = {n: pod for n, pod in self.cluster.pods.items() if n < count}
            with self.step(f"resize to {count}"):
                self.upgrade({"replicaCount": count})
            self.assertLessEqual(staying.items(), self.cluster.pods.items())

    def roll(self, name, *values):
        old = set(self.cluster.pods.values())
        with self.step(name):
            before = [each.ID for each in self.members()]
            self.upgrade(*values)
        self.assertEqual([each.ID for each in self.members()], before)
        self.assertFalse(old & set(self.cluster.pods.values()))

    def upgrade_image(self):
        image.run("docker", "tag", IMAGE, f"{IMAGE}:next")
        self.addCleanup(image.remove, f"{IMAGE}:next")
        self.roll("rolling upgrade", setting("image.tag", "next"))

    def archived_revision(self):
        url = f"file://{self.cluster.claim('archive')}/{self.cluster.name}"
        listed = image.run(backup_case.utl_binary(), "backup", "list", url)
        return max(map(int, re.findall(r"to revision (\d+)", listed)), default=0)

    def lose_everything_and_restore(self):
        cluster = self.cluster
        with self.step("lose everything and restore"):
            safe = self.writer.acknowledged[-1][1]
            cluster.until("the archive has the writes", lambda: self.archived_revision() >= safe)
            everyone = list(cluster.pods)
            cluster.delete_pods(everyone, lose_volumes=True)
            self.writer.stop()
            cluster.until("the members say that they wait for a restore", lambda: all(
                "restore-if-empty" in pod.probe("readiness")[1] for pod in cluster.pods.values()))
            for pod in cluster.pods.values():
                self.assertEqual((pod.passes("liveness"), pod.passes("readiness")), (True, False))
            self.assertIn("restore-if-empty", self.as_the_manual_says("etcddutl doctor").stdout)

            self.upgrade(setting("backup.restoreIfEmpty", True))
            cluster.delete_pods(everyone)
            cluster.await_rollout()
            self.upgrade(setting("backup.restoreIfEmpty", False))
            stored, before = self.stored(cluster.pods[0]), self.writer.acknowledged
            kept = list(itertools.takewhile(stored.__contains__, before))
            print(f"         the last {len(before) - len(kept)} writes were not archived")
            self.assertGreaterEqual(kept[-1][1], safe)
            self.assertEqual(stored.intersection(before), set(kept))
            self.ask(cluster.pods[0], lambda client: client.delete(b"w", range_end=b"x"))
            self.start_writer()
        self.assertGreater(self.writer.acknowledged[0][1], before[-1][1])

    def take_over(self, etcd_release, values, **options):
        etcd = image.run(str(image.ROOT / "tests/e2e/build_etcd.sh"), etcd_release)
        old = bitnami.release(self.cluster.release, image=IMAGE, etcd=etcd, **options)
        with self.step(f"install etcd {etcd_release}"):
            self.cluster.apply(old)
            self.cluster.await_rollout()
            if options.get("password", True):
                for words in (["user", "add", f"root:{bitnami.PASSWORD}"], ["auth", "enable"]):
                    done = self.cluster.pods[0].execute("etcdctl", *words)
                    self.assertEqual(done.returncode, 0, done.stdout)
            self.start_writer()
        self.values = merged(values, BASE, setting("image.registry", ""))
        self.roll("take over")
        for name, secret in old.all("Secret").items():
            if values.get("auth", {}).get("token", {}).get("enabled", True):
                self.assertEqual(self.cluster.objects["Secret", name]["data"], secret["data"])
        for pod in self.cluster.pods.values():
            self.assertTrue((self.cluster.claim(f"data-{pod.name}") / "data/member.etcd").is_dir())


class ShortTest(ReleaseTest):
    def test_a_release(self):
        self.install(QUICK, BACKUP)
        self.assert_strangers_are_refused()
        self.assertEqual(self.as_the_manual_says("member list").stdout.count("started"), 3)
        self.lose_volume(0)
        self.resize(1, 3)
        self.lose_everything_and_restore()
        self.assert_strangers_are_refused()


class WholeTest(ReleaseTest):
    def test_faults(self):
        self.install(BACKUP)
        for ordinal in range(3):
            self.lose_volume(ordinal)
        self.restart_all()
        self.upgrade_image()
        self.lose_everything_and_restore()
        self.lose_volume(0)
        self.assert_strangers_are_refused()

    def test_resizing(self):
        self.install(QUICK, {"replicaCount": 1, "usePasswordFiles": True})
        self.assert_strangers_are_refused()
        self.resize(3, 5, 3, 1, 3)
        self.lose_volume(0)  # its container has started with a list of one
        self.resize(5)
        with self.step("roll back to 3"):
            self.cluster.rollback()
        self.assertEqual(len(self.members()), 3)

    def test_tls_of_the_manual(self):
        issued = next(each.text for each in MANUAL if each.text.startswith("certManager:"))
        self.install(QUICK, yaml.safe_load(issued))
        self.lose_volume(1)
        self.roll("demand certificates", setting("auth.client.enableAuthentication", True))
        self.resize(1, 3)

    def test_tls_from_secrets(self):
        """The values name no CA for the client port, so the hook has none."""
        name, authority = f"{self.cluster.name}-client-tls", self.cluster.authority
        hosts = f"DNS:*.{self.cluster.network},DNS:{self.cluster.name}.{helm.NAMESPACE}.svc"
        cert, key, ca = (pathlib.Path(path).read_text()
                         for path in (*authority.issue("member", hosts), authority.ca))
        self.cluster.objects["Secret", name] = bitnami.secret(
            name, {"tls.crt": cert, "tls.key": key, "cert.pem": cert, "key.pem": key, "ca.crt": ca})
        own = {"secureTransport": True, "existingSecret": name}
        self.install(QUICK, {"auth": {"client": own, "peer": {**own, "caFilename": "ca.crt"}}})
        self.resize(2, 3)

    def test_the_check_notices_lost_writes(self):
        """A single member without a backup starts empty, as the manual warns."""
        self.install(QUICK, {"replicaCount": 1})
        self.cluster.delete_pods([0], lose_volumes=True)
        self.cluster.await_rollout()
        with self.assertRaisesRegex(AssertionError, "has lost writes"):
            self.check()

    def test_security_comes_later(self):
        self.install(QUICK, {"auth": {"rbac": {"create": False},
                                      "peer": {"secureTransport": True, "useAutoTLS": True}}})
        self.roll("turn authentication on", setting("auth.rbac.create", True))
        self.assert_strangers_are_refused()
        self.roll("turn client TLS on", setting("auth.client.secureTransport", True),
                  setting("certManager.issuerRef.name", "ca"))
        self.lose_volume(2)

    def test_takeover_and_what_follows(self):
        self.take_over("3.6.4", {})
        self.lose_volume(2)
        done = self.as_the_manual_says("migrate-cluster")
        self.assertEqual(done.returncode, 0, done.stdout)
        self.resize(5)
        self.assert_strangers_are_refused()

    def take_over_with(self, parent, size):
        values = yaml.safe_load(pathlib.Path(helm.HERE, f"testdata/{parent}.yaml").read_text())
        self.take_over("3.5.36", values, chart=8, password=False, size=size)
        self.lose_volume(0)

    def test_takeover_for_milvus(self):
        self.take_over_with("milvus", "10Gi")

    def test_takeover_for_mayastor(self):
        self.take_over_with("mayastor", "2Gi")


if __name__ == "__main__":
    image.main()
