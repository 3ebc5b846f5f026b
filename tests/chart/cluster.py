"""Kubernetes' real API server and controllers, CoreDNS and Helm, around the stand-in kubelet."""

import os
import subprocess
import sys

import helm
import kubelet
import member
import pods

sys.path.append(str(helm.HERE.parent / "ecosystem"))
import kube  # noqa: E402

_CONTROLLERS = "statefulset,job,endpointslice,garbagecollector,serviceaccount,pvc-protection"
# As kubeadm's, without an upstream server.
_COREFILE = """.:53 {{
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
        self.plane.launch_controllers(_CONTROLLERS)
        zones = " ".join(f"{name}.svc.cluster.local" for name in ["default", *uncached])
        self.plane.launch_dns(
            _COREFILE.format(ip=self.node.ip, kubeconfig=self.plane.kubeconfig, zones=zones))
        self.node.has_dns = True
        self.kubelet = kubelet.Kubelet(self.plane, self.node)
        cleanups.callback(self.kubelet.stop)
        self._slices = self.plane.mirror("/apis/discovery.k8s.io/v1/endpointslices")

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
