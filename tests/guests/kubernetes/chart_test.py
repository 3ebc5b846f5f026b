#!/usr/bin/env python3
"""The commands of docs/helm.md, with the real kubelet, scheduler, Helm and kubectl."""

import dataclasses
import functools
import os
import pathlib

import yaml

import clients
import cluster
import guest
import helm
import kube
import kubelet
import member
import node
import node_case
import pods
from archived import await_archived, listed_by
from manual import page
from node_case import until

CONTROLLERS = cluster.CONTROLLERS + ",persistentvolume-binder"
# The node has one slow CPU. The probes keep their defaults.
SLOW_NODE = {"resources": {"requests": {"cpu": "100m"}},
             "extraEnvVars": [{"name": f"ETCD_{name}", "value": value} for name, value in {
                 "ELECTION_TIMEOUT": "10000", "HEARTBEAT_INTERVAL": "1000",
                 "BCRYPT_COST": "4"}.items()]}


@dataclasses.dataclass(frozen=True)
class Pod:
    """A member's pod as the kubelet reports it, in the form that clients.py takes."""

    name: str
    uid: str
    ip: str = dataclasses.field(compare=False)
    container: dict = dataclasses.field(compare=False, repr=False)
    ready: bool = dataclasses.field(compare=False)
    restarts: int = dataclasses.field(compare=False)

    port = pods.Pod.port


class Desk(guest.Shell):
    """A folder on the host that has the chart, Helm and kubectl."""

    name = "desk"

    def __init__(self, folder, kubeconfig):
        self.home, self._kubeconfig = pathlib.Path(folder), kubeconfig
        (self.home / "packaging").symlink_to(page.ROOT / "packaging")
        for name in "helm", "kubectl":
            (self.home / name).symlink_to(kube.program(name))

    def _words(self, command):
        return ["env", "-i", "-C", self.home, f"HOME={self.home}", f"KUBECONFIG={self._kubeconfig}",
                f"PATH={self.home}:{os.environ['PATH']}", "bash", "-c", command]


class ChartTest(node_case.NodeTest):
    page = "docs/helm.md"

    def start_kubernetes(self):
        self.plane = self.control_plane(self.enterContext(member.Member()).start().endpoint)
        self.plane.launch_api_server()
        until("the API server", lambda: self.plane.request("GET", "/readyz")[0] == 200)
        self.plane.launch_controllers(CONTROLLERS)
        self.plane.launch_scheduler()
        self.plane.launch_dns(cluster.COREFILE.format(
            ip=node.HOST, kubeconfig=self.plane.kubeconfig, zones="uncached.invalid"))
        self.node.start_kubelet(self.plane)
        self.described = self.plane.mirror("/api/v1/pods")
        self.find = functools.partial(kubelet.find, self.plane, "default")
        self.desk = Desk(self.folder, self.plane.kubeconfig)
        # No controller of nodes runs, which would remove this taint.
        self.desk.insist("kubectl taint node cp1 node.kubernetes.io/not-ready-")

    def add_volume(self, name, kind="local", mode="ReadWriteOnce"):
        """Like a new file system, it belongs to root."""
        self.node.do(f"mkdir -p -m 700 /srv/{name}/lost+found")
        here = {"key": "kubernetes.io/hostname", "operator": "In", "values": [self.node.name]}
        self.plane.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": {
            kind: {"path": f"/srv/{name}"}, "capacity": {"storage": "8Gi"}, "accessModes": [mode],
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [here]}]}}}})

    def write_values(self, *more):
        shown, = (yaml.safe_load(each.text) for each in self.below("Install") if each.is_file)
        (self.desk.home / "values.yaml").write_text(yaml.safe_dump(
            helm.merged(shown, SLOW_NODE, helm.setting("backup.existingClaim", "archive"), *more)))

    def enforce(self, level):
        self.desk.do("kubectl label --overwrite namespace default "
                     f"pod-security.kubernetes.io/enforce={level}")

    def pods(self):
        found = [Pod(each["metadata"]["name"], uid, each["status"].get("podIP"),
                     each["spec"]["containers"][0],
                     status["ready"] and "deletionTimestamp" not in each["metadata"],
                     status["restartCount"])
                 for uid, each in self.described.copy().items()
                 for status in each["status"].get("containerStatuses", [])
                 if status["name"] == "etcd"]
        return sorted(found, key=lambda pod: pod.name)

    def member_ids(self):
        return [each.ID for each in clients.members(self.pods()[0], self.find)]

    def start_writer(self):
        self.writer = self.enterContext(clients.start_writer(
            lambda: [pod for pod in self.pods() if pod.ready], self.find, pause_seconds=2))

    def await_ready(self, count=3):
        until("ready pods", lambda: [pod.ready for pod in self.pods()] == [True] * count)

    def check(self, count=3):
        self.await_ready(count)
        clients.check_release(self.writer, self.pods(), self.find)

    def install(self):
        self.enforce("restricted")
        for name in "abc":
            self.add_volume(name)
        self.add_volume("archive", mode="ReadWriteMany")
        self.plane.call("POST", kubelet.path_of("default", "PersistentVolumeClaim"), {
            "metadata": {"name": "archive"}, "spec": {
                "accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}})
        self.write_values()
        self.follow([each for each in self.below("Install")
                     if each.text.startswith(("helm ", "kubectl "))], self.desk)
        self.start_writer()
        self.check()
        self.assertEqual(self.node.do("stat -c %u:%g /srv/[abc]/data | uniq"), "1001:1001")

    def lose_a_volume(self):
        before = self.member_ids()
        self.add_volume("d")
        self.follow(self.below("Replace a lost volume"), self.desk)
        self.check()
        self.assertEqual([each in before for each in self.member_ids()], [True, False, True])

    def upgrade_and_roll_back(self):
        before = self.member_ids()
        self.write_values(helm.setting("image.tag", self.image.partition(":")[2] + ".1"))
        for heading, expected in ("Upgrade", self.image + ".1"), ("Roll back", self.image):
            self.follow(self.below(heading), self.desk)
            self.check()
            self.assertEqual({pod.container["image"] for pod in self.pods()}, {expected})
            self.assertEqual(self.member_ids(), before)
        # The kubelet has changed the modes of existing files at each start.
        self.follow(self.below("Check the cluster"), self.desk)

    def freeze_a_member(self):
        """The readiness probe takes it out of the Service, and the liveness probe restarts it."""
        self.node.do("kill -STOP $(crictl inspect -o go-template --template {{.info.pid}} "
                     "$(crictl ps -q --label io.kubernetes.pod.name=etcd-2))")
        until("a pod that is not ready", lambda: not self.pods()[2].ready)
        until("its restart", lambda: self.pods()[2].restarts)
        self.await_ready()
        self.assertEqual([pod.restarts for pod in self.pods()], [0, 0, 1])
        clients.check_writes(self.writer, self.pods()[2], self.find)

    def restore(self):
        listed = listed_by(self.desk.insist,
                           "kubectl exec etcd-0 -- etcddutl backup list file:///backups/etcd")
        self.writer.stop()
        last, before = self.writer.acknowledged()[-1], self.member_ids()
        await_archived(listed, last.revision, seconds=guest.PATIENCE_SECONDS, pause_seconds=2)
        for name in "efg":
            self.add_volume(name)
        self.follow(self.below("Restore"), self.desk)
        self.await_ready()
        self.assertNotEqual(self.member_ids(), before)
        for pod in self.pods():
            clients.check_writes(self.writer, pod, self.find)

    def shrink_and_uninstall(self):
        self.start_writer()
        resize, = self.below("Resize")
        self.desk.do(resize.text.replace("replicaCount=5", "replicaCount=1"))
        self.check(1)
        self.writer.stop()
        self.follow(self.below("Uninstall"), self.desk)
        until("the end of the pods", lambda: not self.pods())

    def install_on_a_volume_without_fs_group(self):
        self.desk.do("kubectl delete pvc data-etcd-0")
        self.add_volume("h", kind="hostPath")
        self.write_values({"replicaCount": 1}, helm.setting("backup.existingClaim", ""))
        self.desk.do("helm install etcd packaging/helm/etcdd --values values.yaml")
        self.desk.insist("kubectl logs etcd-0 | grep -i 'permission denied'")
        self.enforce("baseline")
        self.follow(self.below("If a member may not write to its volume"), self.desk)
        self.start_writer()
        self.check(1)

    def test_the_page(self):
        self.start_kubernetes()
        self.install()
        self.lose_a_volume()
        self.upgrade_and_roll_back()
        self.freeze_a_member()
        self.restore()
        self.shrink_and_uninstall()
        self.install_on_a_volume_without_fs_group()


if __name__ == "__main__":
    node_case.main("kube-scheduler", "coredns", "helm", "kubectl")
