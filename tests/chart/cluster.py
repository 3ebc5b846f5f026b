"""Kubernetes' real API server and controllers, CoreDNS and Helm, around the stand-in kubelet."""

import collections
import os
import socket
import struct
import subprocess

import helm
import kube
import kubelet
import member
import pods

CONTROLLERS = "statefulset,job,endpointslice,garbagecollector,serviceaccount,pvc-protection"
# As kubeadm's, without an upstream server.
COREFILE = """.:53 {{
  bind {ip}
  errors
  kubernetes cluster.local in-addr.arpa ip6.arpa {{
    kubeconfig {kubeconfig}
    pods insecure
    ttl 30
  }}
  cache 30 {{
    disable success {zones}
    disable denial {zones}
  }}
  loadbalance
}}
"""


class Cluster:
    """`cleanups`, an ExitStack, ends it. DNS caches the names of all namespaces but `uncached`."""

    def __init__(self, cleanups, uncached):
        self.node = pods.Node()
        cleanups.callback(self.node.close)
        self._helm = kube.program("helm")
        store = cleanups.enter_context(member.Member()).start()
        self.plane = kube.ControlPlane(self.node.folder, store.endpoint)
        cleanups.callback(self.plane.stop)
        self.plane.launch_api_server()
        pods.until("the API server", lambda: self.plane.request("GET", "/readyz")[0] == 200)
        self.plane.launch_controllers(CONTROLLERS)
        zones = " ".join(f"{name}.svc.cluster.local" for name in ["default", *uncached])
        self.plane.launch_dns(
            COREFILE.format(ip=self.node.ip, kubeconfig=self.plane.kubeconfig, zones=zones))
        self.node.has_dns = True
        # By namespace: for each stop of a member, how many others were ready and found in DNS.
        self.left_serving = collections.defaultdict(list)
        self.kubelet = kubelet.Kubelet(self.plane, self.node, self._count_serving)
        cleanups.callback(self.kubelet.stop)
        self._slices = self.plane.mirror("/apis/discovery.k8s.io/v1/endpointslices")

    def _is_in_dns(self, pod):
        service = pod.name.rpartition("-")[0] + "-headless"
        labels = pod.name, service, pod.namespace, "svc", "cluster", "local", ""
        name = b"".join(bytes([len(label)]) + label.encode() for label in labels)
        with socket.socket(type=socket.SOCK_DGRAM) as dns:
            dns.settimeout(member.PATIENCE_SECONDS)
            # One question, for an A record.
            dns.sendto(struct.pack("!6H", 0, 0, 1, 0, 0, 0) + name + struct.pack("!2H", 1, 1),
                       (self.node.ip, 53))
            return dns.recv(512).endswith(socket.inet_aton(pod.ip))

    def _count_serving(self, stopping):
        if stopping.ready:
            self.left_serving[stopping.namespace].append(sum(
                pod is not stopping and pod.namespace == stopping.namespace and pod.ready
                and not pod.deleted.is_set() and self._is_in_dns(pod) for pod in self.node.pods))

    def helm(self, namespace, *words, stdin=""):
        """Raises helm.Refused if the command fails."""
        done = subprocess.run(
            [self._helm, "--kubeconfig", self.plane.kubeconfig, "--namespace", namespace, *words],
            input=stdin, env={"PATH": os.environ["PATH"], "HOME": self.node.folder}, text=True,
            capture_output=True, check=False)
        if done.returncode != 0:
            raise helm.Refused(done.stderr)
        return done.stdout

    def endpoints(self, namespace, service):
        """The pods to which kube-proxy would send a client of this Service."""
        return [self.kubelet.running[endpoint["targetRef"]["uid"]]
                for each in self._slices.copy().values()
                if each["metadata"]["namespace"] == namespace
                and each["metadata"]["labels"]["kubernetes.io/service-name"] == service
                for endpoint in each["endpoints"] or [] if endpoint["conditions"]["ready"]]
