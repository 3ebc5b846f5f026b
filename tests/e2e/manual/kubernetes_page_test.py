#!/usr/bin/env python3
"""The commands of docs/kubernetes.md take the static pods of kubeadm to etcdd and back.
FromEtcd370Test runs only if it is named: only a nightly run builds its releases of etcd."""

import datetime
import json
import shutil
import string
import sys
import tempfile

import yaml

import certificates
import polling
import registry
from archived import await_archived, listed_on
from manual import machine, page, reader
from manual.kubeadm_steps import (ARCHIVE, ARCHIVE_WORDS, ETCD_IMAGE, OTHER_PODS, SNAPSHOT,
                                  KubeadmSteps)

MANIFESTS = "/etc/kubernetes/manifests"
KEY = "namespace"


class NodesTest(KubeadmSteps, reader.PageTest):
    page = "docs/kubernetes.md"
    etcd_image = ETCD_IMAGE

    def setUp(self):
        super().setUp()
        self.image = self.below("Publish the image")[-1].text.split()[-1]
        self.nodes = self.three("cp")
        authority = certificates.Authority(machine.scratch())
        for node in self.nodes:
            for name in "server", "peer", "healthcheck-client":
                authority.issue(name, f"IP:127.0.0.1,IP:{node.ip}")
            shutil.copytree(authority.folder, node.path("/etc/kubernetes/pki/etcd"))
            node.do("sed -i /^etcdd:/d /etc/passwd /etc/group")  # a node has no package
            self.fill_registry(node)
            self.write_manifests(node, self.etcd_image, self.nodes)
            node.start("kubelet")
            self.prepare_node(node)
        self.await_all(None)
        self.nodes[0].insist(f"etcdctl put {KEY} first")
        # As after `kubeadm upgrade`, the manifest of a member with data names no other member.
        self.write_manifests(self.nodes[0], self.etcd_image, self.nodes[:1],
                             "/etc/kubernetes/upgraded")
        self.nodes[0].do("old=$(crictl ps -q --name etcd); mv upgraded/etcd.yaml manifests/; "
                         "while [ -e /proc/$old ]; do sleep 0.1; done")
        self.await_all("first")

    def fill_registry(self, node):
        programs = self.programs()
        images = {**self.etcd_images(),
                  self.image: {"etcd": programs["etcdd"]},
                  "other": {"sleep": shutil.which("sleep")}}
        for image, content in images.items():
            for name, path in content.items():
                node.install(f"/run/registry/{image}/{name}", path)

    def write_manifests(self, node, image, members, folder=MANIFESTS):
        template = string.Template(page.read("tests/e2e/harness/manual/static-pod.yaml"))
        peers = ",".join(f"{m.name}=https://{m.ip}:2380" for m in members)
        node.write(f"{folder}/etcd.yaml",
                   template.substitute(name=node.name, ip=node.ip, image=image, peers=peers))
        for name in OTHER_PODS:
            container = {"name": name, "image": "other", "command": ["sleep", "infinity"]}
            node.write(f"{folder}/{name}.yaml", json.dumps(
                {"metadata": {"name": name}, "spec": {"containers": [container]}}))

    def await_all(self, value, runs=None):
        """Each node passes kubeadm's probes, and its member has this value and this program."""
        for node in self.nodes:
            for probe in "readyz", "livez":
                node.insist(f"curl -sf 127.0.0.1:2381/{probe}")
            if value:
                self.assert_value(node, KEY, value)
            if runs:
                metrics = node.do("curl -s 127.0.0.1:2381/metrics")
                self.assertEqual("etcdd" if "\netcdd_" in metrics else "etcd", runs)

    def change_to_etcdd(self, release="3.6.4"):
        for node in self.nodes:
            self.migrate_node(node, release)
        self.await_all("first", "etcdd")


class FromEtcd370Test(NodesTest):
    etcd_image = "registry.k8s.io/etcd:3.7.0-0"

    @staticmethod
    def etcd_images():
        return {f"registry.k8s.io/etcd:{release}-0": {"etcd": reader.built(release, "etcd")}
                for release in ("3.7.0", "3.7.1")}

    def test_an_upgrade_and_the_migration(self):
        check = self.below("Migrate to etcdd")[1]
        self.assertIn("first upgrade it to 3.7.1", self.nodes[0].run(check.text)[1])
        self.assertEqual(self.nodes[0].do("etcdctl alarm list"), "")
        for node in self.nodes:
            self.change_image(node, "registry.k8s.io/etcd:3.7.1-0")
        self.change_to_etcdd("3.7.5")


class KubernetesPageTest(NodesTest):
    not_run = {"make image": "image_test runs the image", "docker ": "needs a registry",
               "- op: add": "tests/guests/kubernetes gives it to kubeadm"}
    etcd_release = "3.6.4"

    def etcd_images(self):
        programs = self.programs()
        return {ETCD_IMAGE: {name: programs[name] for name in ("etcd", "etcdctl", "etcdutl")}}

    def test_there_and_back_member_by_member(self):
        self.change_to_etcdd()
        self.nodes[0].do(f"ln -s /run/registry/{self.image}{{,.1}}")
        self.change_image(self.nodes[0], f"{self.image}.1")
        self.replace_member(self.nodes[0])
        self.await_all("first", "etcdd")
        self.nodes[0].insist(f"etcdctl put {KEY} later")
        for node in self.nodes:
            self.roll_back_member(node)
        self.await_all("later", "etcd")

    def test_a_lost_quorum(self):
        self.change_to_etcdd()
        first, survivor, third = self.nodes
        self.fail_over(survivor, first, third)
        first.do("rm -r /var/lib/etcd/member")  # its manifest lists only itself
        for node in first, third:
            self.replace_member(node, after_failover=True)
        self.await_all("first", "etcdd")
        self.assertEqual(survivor.do("etcdctl member list").count(", false"), 3)

    def await_last_write(self):
        first = self.nodes[0]
        revision = json.loads(first.do(f"etcdctl get {KEY} -w json"))["header"]["revision"]
        await_archived(listed_on(first, ARCHIVE_WORDS), revision)
        return revision

    def test_an_archive_an_undo_and_a_point_in_time(self):
        first = self.nodes[0]
        self.change_to_etcdd()
        shared = tempfile.mkdtemp(dir=machine.scratch())
        for node in self.nodes:
            node.do(f"mkdir {ARCHIVE} && mount -n --bind {shared} {ARCHIVE}")
        self.add_archive(*self.nodes)
        self.await_all("first")
        pod = yaml.safe_load(first.do("cat manifests/etcd.yaml"))["spec"]
        mount, volume = pod["containers"][0]["volumeMounts"][-1], pod["volumes"][-1]
        self.assertEqual((mount["name"], mount["mountPath"]),
                         (volume["name"], volume["hostPath"]["path"]))
        self.assertIn(f"--backup-url=file://{mount['mountPath']}", pod["containers"][0]["command"])
        self.await_last_write()

        shop = registry.Object("namespaces/shop", form="json")
        for terminating in False, True:
            first.insist(f"etcdctl put {shop.key.decode()} '{shop.value(terminating).decode()}'")
        first.insist(f"etcdctl del {shop.key.decode()}")
        first.insist(f"etcdctl compact {self.await_last_write()}")
        self.undo_namespace(*self.nodes)
        self.assertIn(shop.value().decode(), first.do(f"etcdctl get {shop.key.decode()}"))

        self.await_last_write()
        time = datetime.datetime.now(datetime.timezone.utc).isoformat()
        first.insist(f"etcdctl put {KEY} later")
        self.await_last_write()
        self.restore(*self.nodes, time=time)
        self.await_all("first", "etcdd")

        self.await_last_write()
        self.fail_over(*self.nodes, has_archive=True)
        self.assert_value(first, KEY, "first")

    def test_final_change_restore_and_back_by_a_backup(self):
        first = self.nodes[0]
        self.change_to_etcdd()
        self.follow([*self.below("Finish the migration"), *self.below("Back up")], first)
        for node in self.nodes[1:]:
            shutil.copy(first.path(SNAPSHOT), node.path("/var/lib"))
        for restore, runs in (self.restore, "etcdd"), (self.restore_as_etcd, "etcd"):
            first.insist(f"etcdctl put {KEY} later")
            restore(*self.nodes)
            self.await_all("first", runs)
            self.assertRegex(first.do(f"etcdctl get {KEY} -w json"), r'"revision":[12]\d{9},')
            polling.until("all pods", lambda: len(first.do("crictl ps -q --name .").split()) == 4)

        local = yaml.safe_load(self.content(self.below("Tell kubeadm")[0]))["etcd"]["local"]
        self.assertEqual(f"{local['imageRepository']}/etcd:{local['imageTag']}", self.image)


if __name__ == "__main__":
    if sys.argv[1:] == ["FromEtcd370Test"]:
        FromEtcd370Test.etcd_images()  # builds them while there is a network
        reader.main(FromEtcd370Test)
    else:
        del FromEtcd370Test
        reader.main(KubernetesPageTest)
