"""The steps that the tests on the real control plane are made of. Each test has one release in a
namespace of its own, and a writer. Each step ends with all members checked."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import shlex
import time
import traceback
import unittest
import zlib

import grpc

import api
import bitnami
import certificates
import clients
import cluster
import helm
import kubelet
import member
import pods
from manual import page

MANUAL = page.parse(page.read("docs/helm.md"))
# A rollout that outruns DNS stops writes for up to 30 seconds. The default is far below that, and
# leaves time for elections on a busy machine.
GAP_SECONDS_MAX = float(os.getenv("GAP_SECONDS_MAX", "10"))
# Fast probes shorten a rollout, which is the harder case for cached DNS.
_QUICK = {"startupProbe": {"periodSeconds": 1},
          "readinessProbe": {"periodSeconds": 1, "failureThreshold": 10},
          "auth": {"token": {"signMethod": "ES256"}}}


class SideBySide(unittest.TestSuite):
    """Runs its tests in threads on one cluster, since they mostly wait."""

    def run(self, result, debug=False):
        with contextlib.ExitStack() as cleanups:
            ReleaseTest.cluster = cluster.Cluster(
                cleanups, [test.namespace for test in self if not test.caches_dns])
            with concurrent.futures.ThreadPoolExecutor(int(os.getenv("RELEASES", "5"))) as pool:
                list(pool.map(lambda test: test.run(result), self))
        return result


class ReleaseTest(unittest.TestCase):
    cluster = None
    caches_dns = True
    release = name = "etcd"

    @property
    def namespace(self):
        return f"n{zlib.crc32(self.id().encode()):x}"

    def setUp(self):
        self.base = {**_QUICK, "replicaCount": 3, "resources": {"limits": {"memory": "384Mi"}},
                     "image": {"registry": "", "repository": self.cluster.node.image,
                               "tag": "latest"}}
        self.cluster.plane.call("POST", "/api/v1/namespaces",
                                {"metadata": {"name": self.namespace}})
        self.addCleanup(self.call, "DELETE", "StatefulSet")
        self.start_writer()

    # --- Kubernetes and Helm

    def call(self, method, kind, name="", body=None):
        return self.cluster.plane.call(method, kubelet.path_of(self.namespace, kind, name), body)

    def find(self, kind, name):
        return kubelet.find(self.cluster.plane, self.namespace, kind, name)

    def volume(self, claim):
        return self.cluster.node.volume(self.find("PersistentVolumeClaim", claim))

    @property
    def pods(self):
        """Those of members, by ordinal."""
        agent = self.cluster.kubelet
        return sorted((pod for uid, pod in agent.running.copy().items()
                       if uid in agent.described and pod.namespace == self.namespace
                       and pod.container["name"] == "etcd"), key=lambda pod: pod.name)

    def run_helm(self, command, *words, stdin=""):
        return self.cluster.helm(self.namespace, command, self.release, *words, "--timeout=15m",
                                 stdin=stdin)

    def apply(self, command, values, *flags, chart=helm.CHART):
        self.run_helm(command, chart, "--values=-", *flags, stdin=json.dumps(helm.merged(*values)))

    def upgrade(self, *values, wait=True):
        self.apply("upgrade", values, "--reuse-values", *["--wait"] * wait)

    def await_rollout(self):
        def is_done():
            live, running = self.find("StatefulSet", self.name), self.pods
            counts = {live["status"].get(key)
                      for key in ("replicas", "updatedReplicas", "readyReplicas")}
            return (live["status"].get("observedGeneration") == live["metadata"]["generation"]
                    and counts == {live["spec"]["replicas"]} == {len(running)}
                    and all(pod.ready for pod in running))
        pods.until("all pods are up to date and ready", lambda: is_done() or time.sleep(1))

    def delete_pods(self, doomed, lose_volumes=False):
        for pod in doomed if lose_volumes else []:
            self.call("DELETE", "PersistentVolumeClaim", f"data-{pod.name}")
        for pod in doomed:
            self.call("DELETE", "Pod", pod.name)
        pods.until("the pods are gone", lambda: not set(doomed) & set(self.pods))

    def create_certificates(self):
        authority = certificates.Authority(self.cluster.node.folder)
        hosts = f"DNS:*.etcd-headless.{self.namespace}.svc.cluster.local"
        for name, more in (clients.TLS_SECRET, ",DNS:etcd"), ("etcd-peer", ""):
            paths = *authority.issue(name, hosts + more), authority.ca
            self.call("POST", "Secret", body=bitnami.secret(name, {
                key: pathlib.Path(path).read_text()
                for key, path in zip(("cert.pem", "key.pem", "ca.crt"), paths)}))

    # --- the members

    def start_writer(self):
        self.writer = self.enterContext(clients.start_writer(
            lambda: self.cluster.endpoints(self.namespace, self.name), self.find))

    def check(self):
        clients.check_release(self.writer, self.pods, self.find)

    def member_ids(self):
        return [each.ID for each in clients.members(self.pods[0], self.find)]

    def as_the_manual_says(self, words, expected):
        """Runs the `kubectl exec` of docs/helm.md that has these words, until it prints that."""
        text, = (each.text for each in MANUAL if words in each.text)
        _, _, pod, _, *command = shlex.split(text)
        command = ["env", "ETCDCTL_DIAL_TIMEOUT=30s", *command]  # the machine may be busy
        over, pod = member.deadline(), self.pods[int(pod.rpartition("-")[2])]
        while expected not in (output := pod.execute(*command).stdout) and not over():
            time.sleep(2)
        self.assertIn(expected, output)

    def assert_strangers_are_refused(self):
        for pod in self.pods:
            with clients.Client(pod, self.find, log_in=False) as client:
                self.assertRaisesRegex(grpc.RpcError, "user name|permission", client.get, b"w")

    # --- steps

    @contextlib.contextmanager
    def step(self, name, stays_available=False, stops_pods=True):
        began = time.monotonic()
        left_serving = self.cluster.left_serving[self.namespace] = []
        title = f"{self.id().removeprefix('__main__.')}: {name}"
        try:
            yield
            self.await_rollout()
            self.check()
        except Exception:
            print(f"\n{title} failed:\n{traceback.format_exc()}"
                  + self.cluster.node.logs(self.namespace), flush=True)
            raise
        gap = self.writer.longest_gap(since=began)
        print(f"\n{title}: {time.monotonic() - began:.0f} s, {self.writer.count()} "
              f"writes checked, longest gap {gap:.1f} s", end="", flush=True)
        if stays_available:
            with self.subTest(name):
                self.assertLess(gap, GAP_SECONDS_MAX, "writes have stopped for too long")
                if stops_pods:
                    self.assertTrue(left_serving, "no stop of a ready pod was seen")
                self.assertTrue(all(count > len(self.pods) // 2 for count in left_serving),
                                f"a pod was stopped without a quorum of others: {left_serving}")

    def install(self, *values, flags=(), chart=helm.CHART):
        with self.step("install"):
            self.apply("install", [self.base, *values], "--wait", *flags, chart=chart)

    def set_password(self, password):
        request = api.message("AuthUserChangePasswordRequest")(name="root", password=password)
        with self.step("change the password"), clients.Client(self.pods[0], self.find) as client:
            client.UserChangePassword(request, timeout=60)
            self.call("PATCH", "Secret", "etcd", {"stringData": {"etcd-root-password": password}})

    def lose_volume(self, ordinal):
        before = self.member_ids()
        with self.step(f"lose volume {ordinal}"):
            self.delete_pods([self.pods[ordinal]], lose_volumes=True)
        self.assertEqual([new != old for new, old in zip(self.member_ids(), before)],
                         [number == ordinal for number in range(len(before))])

    def resize(self, *counts):
        for count in counts:
            staying = self.pods[:count]
            with self.step(f"resize to {count}"):
                self.upgrade({"replicaCount": count})
            self.assertEqual((len(self.pods), self.pods[:len(staying)]), (count, staying))

    @contextlib.contextmanager
    def rollout(self, name):
        """All pods are replaced, and no member."""
        old, before = set(self.pods), self.member_ids()
        with self.step(name, stays_available=len(old) >= 3):
            yield
        self.assertEqual(self.member_ids(), before)
        self.assertFalse(old & set(self.pods))

    def roll(self, name, *values):
        with self.rollout(name):
            self.upgrade(*values)

    def roll_back(self, *words):
        with self.rollout("roll back"):
            self.run_helm("rollback", *words, "--wait")
