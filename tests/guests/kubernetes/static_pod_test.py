#!/usr/bin/env python3
"""The commands of docs/kubernetes.md, with the real kubelet, kubeadm, crictl and containerd."""

import json
import pathlib

import yaml

import backup_case
import certificates
import guest
import image
import kube
import member
import node
import node_case
from archived import await_archived, listed_by
from manual import machine, reader
from manual.kubeadm_steps import ARCHIVE, ARCHIVE_WORDS, ETCD_IMAGE, OTHER_PODS, KubeadmSteps
from node_case import until

PATCHES = "/etc/kubernetes/patches"
SHOP = "/api/v1/namespaces/shop"


def etcd_programs():
    return {name: reader.built("3.6.4", name) for name in ("etcd", "etcdutl")}


class StaticPodTest(KubeadmSteps, node_case.NodeTest):
    page = "docs/kubernetes.md"

    def setUp(self):
        super().setUp()
        self.registry.build(ETCD_IMAGE, "FROM scratch\nCOPY etcd etcdutl /usr/local/bin/",
                            *etcd_programs().values())
        self.authority = certificates.Authority(self.folder)
        self.cert, self.key = self.authority.issue("client")

    def configure_kubeadm(self, m, local):
        m.do(f"mkdir -p {PATCHES}")
        version = {"apiVersion": "kubeadm.k8s.io/v1beta4"}
        m.write("/etc/kubeadm.yaml", yaml.safe_dump_all([
            {**version, "kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": m.ip},
             "patches": {"directory": PATCHES},
             "nodeRegistration": {"criSocket": "unix:///run/containerd/containerd.sock"}},
            {**version, "kind": "ClusterConfiguration", "kubernetesVersion": kube.VERSION,
             "etcd": {"local": local}}]))

    def install_etcd(self, nodes):
        peers = ",".join(f"{m.name}=https://{m.ip}:2380" for m in nodes)
        flags = {"initial-cluster": peers, "election-timeout": "5000", "heartbeat-interval": "500"}
        for m in nodes:
            for name in "ca.crt", "ca.key":
                m.write(f"/etc/kubernetes/pki/etcd/{name}",
                        pathlib.Path(self.authority.folder, name).read_text())
            self.configure_kubeadm(m, {"imageTag": ETCD_IMAGE.partition(":")[2], "extraArgs": [
                {"name": name, "value": value} for name, value in flags.items()]})
            for phase in ("certs etcd-server", "certs etcd-peer", "certs etcd-healthcheck-client",
                          "etcd local"):
                m.do(f"kubeadm init phase {phase} --config /etc/kubeadm.yaml")
            self.prepare_node(m, is_alone=len(nodes) == 1)
        for m in nodes[1:]:
            m.start("kubelet")
        self.node.start_kubelet()
        self.etcdctl("put", "key", "first")

    def etcdctl(self, *words):
        """Asks the real node's member from the host, until it answers."""
        def answer():
            try:
                return image.run(reader.etcdctl(), f"--endpoints=https://{self.node.ip}:2379",
                                 f"--cacert={self.authority.ca}", f"--cert={self.cert}",
                                 f"--key={self.key}", "--command-timeout=20s", *words),
            except AssertionError:
                return None
        return until(f"etcdctl {words}", answer)[0]

    def assert_serves(self, program, value):
        self.assertEqual(self.etcdctl("get", "key", "--print-value-only"), value)
        has_own_metrics = self.node.do("curl -sf 127.0.0.1:2381/metrics >/tmp/metrics && "
                                       "{ grep -m 1 ^etcdd_ /tmp/metrics || true; }")
        self.assertEqual("etcdd" if has_own_metrics else "etcd", program)


class ThreeNodesTest(StaticPodTest):
    def imitated_node(self, name):
        m = machine.Machine(name, {"kubeadm": kube.program("kubeadm"), "etcdctl": reader.etcdctl(),
                                   "etcddutl": backup_case.utl_binary()})
        self.addCleanup(m.switch_off)
        ours = {"etcd": member.etcdd_binary()}
        for tag, programs in (ETCD_IMAGE, etcd_programs()), (self.image, ours):
            for program, path in programs.items():
                m.install(f"/run/registry/{tag}/{program}", path)
        return m

    def test_there_and_back_member_by_member(self):
        nodes = [self.node, self.imitated_node("cp2"), self.imitated_node("cp3")]
        self.install_etcd(nodes)
        for m in nodes:
            self.migrate_node(m)
        self.assert_serves("etcdd", "first")
        self.etcdctl("put", "key", "later")
        self.replace_member(self.node)
        self.assert_serves("etcdd", "later")
        for m in nodes:
            self.roll_back_member(m)
        self.assert_serves("etcd", "later")


class SingleNodeTest(StaticPodTest):
    def await_status(self, path, status):
        until(f"{status} for {path}", lambda: self.plane.request("GET", path)[0] == status)

    def start_api_server(self):
        self.plane.launch_api_server(f"--etcd-cafile={self.authority.ca}",
                                     f"--etcd-certfile={self.cert}", f"--etcd-keyfile={self.key}")
        self.await_status("/readyz", 200)

    def await_ready_pod(self, tag):
        """The kubelet reports that the pod passes kubeadm's probes. Returns its command."""
        def command():
            status, text = self.plane.request("GET", "/api/v1/namespaces/kube-system/pods/etcd-cp1")
            if status != 200:
                return None
            pod = json.loads(text)
            container, = pod["spec"]["containers"]
            is_ready = any(each["ready"] for each in pod["status"].get("containerStatuses", []))
            return is_ready and container["image"] == tag and container["command"]
        return until("a ready pod", command)

    def revision(self):
        return json.loads(self.etcdctl("get", "key", "-w", "json"))["header"]["revision"]

    def await_archive(self):
        revision = self.revision()
        await_archived(listed_by(self.node.insist, f"etcddutl backup list {ARCHIVE_WORDS}"),
                       revision, seconds=guest.PATIENCE_SECONDS, pause_seconds=2)
        return revision

    def migrate(self):
        self.install_etcd([self.node])
        self.below("Migrate to etcdd")[1].printed = ["1 of 1 ..."]
        self.follow(self.below("Back up"), self.node)
        self.migrate_node(self.node, "3.7.5")
        self.follow(self.below("Finish the migration")[1:], self.node)
        self.assert_serves("etcdd", "first")

    def keep_an_archive(self):
        self.node.do(f"mkdir {ARCHIVE} /srv/share && mount --bind /srv/share {ARCHIVE}")
        self.add_archive(self.node)

    def start_control_plane(self):
        self.plane = self.control_plane(f"https://{self.node.ip}:2379")
        self.start_api_server()
        local = yaml.safe_load(self.below("Tell kubeadm")[0].text)["etcd"]["local"]
        self.configure_kubeadm(self.node, local)
        # kubeadm and the page need these pods. Their programs run on the host.
        for name in OTHER_PODS:
            self.node.write(f"{PATCHES}/{name}+merge.json", json.dumps({"spec": {
                "containers": [{"name": name, "image": node.PAUSE_IMAGE}], "volumes": None}}))
        self.node.start_kubelet(self.plane)
        for phase in "control-plane all", "upload-config all --kubeconfig admin.conf":
            self.node.do(f"kubeadm init phase {phase} --config /etc/kubeadm.yaml")
        self.await_ready_pod(self.image)
        self.await_status("/api/v1/namespaces/kube-system/pods/kube-apiserver-cp1", 200)

    def upgrade_kubernetes(self):
        patch, = self.below("Keep the archive through kubeadm upgrade")
        self.node.write(f"{PATCHES}/etcd+json.yaml", patch.text)
        output = self.node.do(f"kubeadm upgrade node phase control-plane --patches {PATCHES} "
                              "--certificate-renewal=false")
        self.assertIn('Component "etcd" upgraded successfully', output)
        command = self.await_ready_pod(self.image)
        self.assertNotIn("--take-over-etcd-data", command)
        self.assertIn("--initial-cluster-state=existing", command)

    def upgrade_etcdd(self):
        """The new pod starts before the archive is mounted, as it may at boot."""
        self.node.do(f"umount --lazy {ARCHIVE}")
        self.change_image(self.node, f"{self.image}.1")
        self.await_ready_pod(f"{self.image}.1")
        self.node.do(f"mount --bind /srv/share {ARCHIVE}")

    def undo(self):
        self.plane.launch_controllers("namespace")
        self.plane.call("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
        secret = self.plane.call("POST", f"{SHOP}/secrets",
                                 {"metadata": {"name": "it"}, "stringData": {"a": "b"}})
        self.plane.call("DELETE", SHOP)
        self.await_status(SHOP, 404)
        self.plane.stop_controllers()
        self.etcdctl("compact", str(self.await_archive()))
        self.undo_namespace(self.node)
        self.assertEqual(self.plane.call("GET", f"{SHOP}/secrets/it")["data"], secret["data"])

    def restore_a_point_in_time(self):
        self.node.do("time=$(date -u +%FT%T.%6NZ)")
        self.plane.call("DELETE", f"{SHOP}/secrets/it")
        self.await_archive()
        self.plane.stop()
        self.restore(self.node, time="$time")
        self.start_api_server()
        self.plane.call("GET", f"{SHOP}/secrets/it")
        self.plane.stop()

    def restore_snapshots(self):
        """No API server runs. So the second restore meets a kubelet that has never reached one."""
        self.follow(self.below("Back up"), self.node)
        saved = self.revision()
        for restore, program in (self.restore, "etcdd"), (self.restore_as_etcd, "etcd"):
            self.etcdctl("put", "key", "later")
            restore(self.node)
            self.assert_serves(program, "first")
            self.assertGreater(self.revision(), saved + 10**8)

    def test_the_page(self):
        self.migrate()
        self.keep_an_archive()
        self.start_control_plane()
        self.upgrade_kubernetes()
        self.upgrade_etcdd()
        self.undo()
        self.restore_a_point_in_time()
        self.restore_snapshots()


if __name__ == "__main__":
    # These need the network.
    etcd_programs()
    reader.etcdctl()
    node_case.main()
