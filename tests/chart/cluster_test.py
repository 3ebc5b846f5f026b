#!/usr/bin/env python3
"""Releases of the chart on a real control plane, under a writer that checks every acknowledged
write. Choose tests with -k; RELEASES says how many run at once."""

import itertools
import os
import shutil

import yaml

import backup_case
import bitnami
import clients
import helm
import image
import pods
import release_case
import released
from archived import await_archived, listed_by
from helm import setting
from release_case import MANUAL, ReleaseTest

ONE = {"replicaCount": 1}
NO_AUTH = setting("auth.rbac.create", False)
PLAIN_PEERS = setting("auth.peerSecret.enabled", False)
AUTO_TLS = {"secureTransport": True, "useAutoTLS": True}
BAD_VALUE = {"autoCompactionRetention": "1d"}


def load_tests(_loader, found, _pattern):
    return release_case.SideBySide(itertools.chain.from_iterable(found))


class AvailabilityTest(ReleaseTest):
    def test_ten_rollouts(self):
        """The first begins while no pod has been ready for minReadySeconds. The second begins
        while only pod 0 is that young."""
        self.install()
        for number in range(1, 11):
            self.roll(f"rollout {number}", setting("podAnnotations.rollout", str(number)))

    def test_from_auto_tls_to_a_peer_secret_and_its_rotation(self):
        self.install(setting("auth.peer", AUTO_TLS))
        self.roll("add the secret", setting("auth.peerSecret.enabled", True))
        self.roll("demand it", setting("auth.peer.secureTransport", False))
        name, new = "etcd-peer-secret", os.urandom(32).hex()
        old = pods.data_of(self.find("Secret", name))["peer-secret"]
        for step, text in ("both secrets", old + new), ("the new secret", new):
            self.call("PATCH", "Secret", name, {"stringData": {"peer-secret": text}})
            self.roll(step, setting("podAnnotations.rotation", step))
        self.lose_volume(0)


class PreviousReleaseTest(ReleaseTest):
    """Revision 1 has the chart and the server of the previous release."""

    def setUp(self):
        super().setUp()
        node = self.cluster.node
        folder, tag = node.folder / self.namespace, f"{node.image}:{self.namespace}"
        folder.mkdir()
        image.run("git", "archive", f"--output={folder}/old.tar", released.PREVIOUS,
                  "packaging/helm", "docker/monitoring", cwd=image.ROOT)
        image.run("tar", "-xf", "old.tar", cwd=folder)
        shutil.copy(released.program(), folder)
        (folder / "Dockerfile").write_text(f"FROM {node.image}\nCOPY etcdd /usr/local/bin/\n")
        image.run("docker", "build", "--tag", tag, folder)
        self.addCleanup(image.remove, tag)
        self.old_image = setting("image.tag", self.namespace)
        self.install(self.old_image, chart=folder / "packaging/helm/etcdd")
        self.roll("upgrade", setting("image.tag", "latest"))

    def test_a_rollback_while_the_first_pod_is_not_ready(self):
        self.lose_volume(1)
        self.resize(4, 3)
        with self.step("roll back"):
            self.pods[0].container["readinessProbe"]["httpGet"]["path"] = "/missing"
            pods.until("it is not ready", lambda: not self.pods[0].ready)
            self.run_helm("rollback", "1")
        self.assert_strangers_are_refused()

    def test_the_old_image_and_a_new_password(self):
        self.set_password("new")
        self.roll("only the old image", self.old_image)
        self.roll("the new image again", setting("image.tag", "latest"))
        self.roll_back("1")


class RollbackTest(ReleaseTest):
    def break_release(self, *values):
        self.upgrade(BAD_VALUE, *values, wait=False)
        pods.until("a member exits", lambda: any(pod.restarts for pod in self.pods))

    def test_a_bad_value(self):
        self.install()
        with self.step("roll back", stays_available=True):
            self.break_release()
            self.run_helm("rollback", "--wait")
        with self.step("roll back a shrink to one broken member"):
            self.break_release(ONE)
            self.run_helm("rollback", "1")
            pods.until("the member runs", lambda: any(pod.ready for pod in self.pods))
            self.run_helm("rollback", "1", "--wait")

    def test_a_single_member_that_is_down(self):
        with self.step("correct the image"):
            self.apply("install", [self.base, ONE, setting("image.tag", "missing")])
            self.upgrade(setting("image.tag", "latest"))
        with self.step("roll back"):
            self.break_release()
            self.run_helm("rollback", "--wait")
        with self.step("correct the value"):
            self.break_release()
            self.upgrade({"autoCompactionRetention": "24h"})
        with self.step("roll back self-signed TLS"):
            self.upgrade(setting("auth.client", AUTO_TLS))
            self.run_helm("rollback", "--wait")

    def test_the_update_strategy(self):
        self.install(ONE)
        with self.step("change it and roll back"):
            self.upgrade(setting("updateStrategy.type", "OnDelete"))
            self.run_helm("rollback", "--wait")

    def test_authentication(self):
        self.install(NO_AUTH)
        self.roll("turn it on", setting("auth.rbac.create", True))
        self.roll_back()
        self.assert_strangers_are_refused()
        self.lose_volume(2)
        self.resize(4)
        with self.step("roll back to three members"):
            self.run_helm("rollback", "1", "--wait")

    def test_client_tls(self):
        """The values name no CA, so the Job has none."""
        self.create_certificates()
        self.install(PLAIN_PEERS, flags=["--server-side=false"])
        self.roll("turn it on", setting(
            "auth.client", {"secureTransport": True, "existingSecret": clients.TLS_SECRET}))
        self.resize(4, 3)
        self.roll_back("1")

    def change_password(self, *flags):
        self.install(flags=flags)
        self.set_password("new")
        self.roll("upgrade", {"logLevel": "warn"})
        self.roll_back()
        self.resize(1)

    def test_a_new_password(self):
        self.change_password()

    def test_a_new_password_with_patches(self):
        self.change_password("--server-side=false")


class FaultsTest(ReleaseTest):
    def lose_everything_and_restore(self):
        with self.step("lose everything and restore"):
            safe = self.writer.acknowledged()[-1].revision
            listed = listed_by(image.run, backup_case.utl_binary(), "backup", "list",
                               f"file://{self.volume('archive')}/etcd")
            await_archived(listed, safe, seconds=pods.PATIENCE_SECONDS, pause_seconds=0.2)
            self.delete_pods(self.pods, lose_volumes=True)
            self.writer.stop()
            pods.until("the members say that they wait for a restore", lambda: [
                "restore-if-empty" in pod.probe("readiness")[1] for pod in self.pods] == [True] * 3)
            for pod in self.pods:
                self.assertEqual((pod.passes("liveness"), pod.passes("readiness")), (True, False))
            self.as_the_manual_says("etcddutl doctor", "restore-if-empty")

            self.upgrade(setting("backup.restoreIfEmpty", True), wait=False)
            self.delete_pods(self.pods)
            self.await_rollout()
            self.upgrade(setting("backup.restoreIfEmpty", False))
            before = self.writer.acknowledged()
            lost = clients.ask(self.pods[0], self.find, self.writer.lost)
            kept = [write for write in before if write not in lost]
            self.assertGreaterEqual(kept[-1].revision, safe)
            self.assertEqual(kept + lost, before, "only the last writes may be lost")
            self.start_writer()
        self.assertGreater(self.writer.acknowledged()[0].revision, before[-1].revision)

    def test_growing_after_a_restore(self):
        self.call("POST", "PersistentVolumeClaim", body={"metadata": {"name": "archive"}, "spec": {
            "accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}})
        self.install(setting("backup.existingClaim", "archive"), {"replicaCount": 4})
        self.resize(3)
        self.lose_everything_and_restore()
        with self.assertRaisesRegex(helm.Refused, "kubectl delete pvc data-etcd-3"):
            self.upgrade({"replicaCount": 4})
        self.call("DELETE", "PersistentVolumeClaim", "data-etcd-3")
        self.resize(4)
        self.assert_strangers_are_refused()

    def test_resizing(self):
        self.install(ONE, {"usePasswordFiles": True})
        self.assert_strangers_are_refused()
        self.resize(3, 5, 3, 1, 3)
        self.lose_volume(0)  # its container has started with a list of one
        self.resize(5)
        with self.step("roll back to 3"):
            self.run_helm("rollback", "--wait")
        self.assertEqual(len(self.pods), 3)

    def test_certificates_of_the_manual(self):
        self.create_certificates()
        self.install(*(yaml.safe_load(each.text) for each in MANUAL
                       if clients.TLS_SECRET in each.text))
        self.as_the_manual_says("member list", "started, etcd-2")
        self.as_the_manual_says("etcddutl doctor", "can lose 1 member")
        # CoreDNS gives a pod a reverse name for each Service, in no fixed order.
        selector = self.find("Service", "etcd")["spec"]["selector"]
        for name in "a", "b", "c":
            self.call("POST", "Service", body={"metadata": {"name": name}, "spec": {
                "selector": selector, "ports": [{"port": 2379}]}})
        self.lose_volume(1)
        for other in self.pods[0], self.pods[2]:
            self.assertNotIn(f'{other.ip}\\" does not match', self.pods[1].log())
        self.resize(1, 3)


class UncachedTest(ReleaseTest):
    caches_dns = False

    def test_volumes(self):
        self.install()
        for ordinal in range(3):
            self.lose_volume(ordinal)
        self.roll("upgrade", {"logLevel": "warn"})
        larger, before = setting("persistence.size", "20.5Gi"), self.member_ids()
        with self.step("larger volumes", stays_available=True, stops_pods=False):
            with self.assertRaisesRegex(helm.Refused, "--cascade=orphan"):
                self.upgrade(larger, ONE)
            self.call("DELETE", "StatefulSet", "etcd", {"propagationPolicy": "Orphan"})
            pods.until("it is gone", lambda: not self.call("GET", "StatefulSet")["items"])
            self.upgrade(larger)
        self.run_helm("uninstall")
        pods.until("the pods are gone", lambda: not self.pods)
        self.install(larger)
        self.assertEqual(self.member_ids(), before)
        self.resize(2)

    def test_the_check_notices_lost_writes(self):
        """A single member without a backup starts empty, as the manual warns."""
        self.install(ONE)
        self.delete_pods(self.pods, lose_volumes=True)
        self.await_rollout()
        self.assertRaisesRegex(AssertionError, "has lost writes", self.check)


class TakeoverTest(ReleaseTest):
    release, name = "my", "my-etcd"

    def take_over(self, etcd_release, values, **options):
        etcd = image.run(str(image.ROOT / "tests/e2e/build_etcd.sh"), etcd_release)
        old = bitnami.release(self.release, image=self.cluster.node.image, etcd=etcd,
                              namespace=self.namespace, **options)
        chart = self.cluster.node.folder / self.namespace
        (chart / "templates").mkdir(parents=True)
        (chart / "Chart.yaml").write_text("{apiVersion: v2, name: etcd, version: 1.0.0}")
        for number, each in enumerate(old.objects):
            (chart / f"templates/{number}.yaml").write_text(yaml.safe_dump(each))
        self.install(chart=chart)
        if options.get("password", True):
            for words in (["user", "add", f"root:{bitnami.PASSWORD}"], ["auth", "enable"]):
                done = self.pods[0].execute("etcdctl", *words)
                self.assertEqual(done.returncode, 0, done.stdout)
        with self.rollout("take over"):
            self.apply("upgrade", [values, self.base, setting("auth.token.signMethod", "RS256")],
                       "--wait")
        for name, secret in old.all("Secret").items():
            if values.get("auth", {}).get("token", {}).get("enabled", True):
                self.assertEqual(self.find("Secret", name)["data"], secret["data"])
        for pod in self.pods:
            self.assertTrue((self.volume(f"data-{pod.name}") / "data/member/member.etcd").is_dir())

    def test_bitnami(self):
        self.take_over("3.6.4", {})
        self.lose_volume(2)
        self.as_the_manual_says("migrate-cluster", "The cluster has etcdd's own version.")
        self.resize(5)
        self.assert_strangers_are_refused()

    def take_over_with(self, parent, size):
        values = yaml.safe_load((helm.HERE / f"testdata/{parent}.yaml").read_text())
        self.take_over("3.5.36", values, chart=8, password=False, size=size)
        self.lose_volume(0)

    def test_milvus(self):
        self.take_over_with("milvus", "10Gi")

    def test_mayastor(self):
        self.take_over_with("mayastor", "2Gi")


if __name__ == "__main__":
    image.main()
