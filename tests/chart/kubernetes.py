"""Stand-ins for Helm's commands, the API server, the StatefulSet controller and cert-manager, for
one release. The controller works while the test waits in `until`."""

import ipaddress
import pathlib
import shutil
import tempfile
import time
import uuid

import bitnami
import certificates
import helm
import member
from image import run
from pods import Pod


class Cluster:
    def __init__(self):
        self.release = "r" + uuid.uuid4().hex[:8]
        self.name = f"{self.release}-etcd"
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="etcdd-chart-"))
        self.authority = certificates.Authority(self.folder)
        self.objects = {}  # (kind, name) -> object
        self.pods = {}  # ordinal -> Pod
        self.all_pods = []  # also those that have ended
        self.revisions = []
        # Docker answers a reverse lookup with CONTAINER.NETWORK, and peers check certificates by
        # that name. So the network has the name of the headless Service.
        self.network = f"{self.name}-headless.{helm.NAMESPACE}.svc.cluster.local"
        # A pod's address can be chosen only in a subnet that was chosen, so Docker suggests one.
        run("docker", "network", "create", "--internal", self.network)
        subnet = run("docker", "network", "inspect", "--format",
                     "{{(index .IPAM.Config 0).Subnet}}", self.network)
        run("docker", "network", "rm", self.network)
        run("docker", "network", "create", "--internal", f"--subnet={subnet}", self.network)
        self._addresses = ipaddress.ip_network(subnet).hosts()
        next(self._addresses)  # the host's

    def close(self):
        for pod in self.all_pods:
            pod.delete(kill=True)
        for pod in self.all_pods:
            pod.join()
        run("docker", "network", "rm", self.network)
        shutil.rmtree(self.folder)

    def new_address(self):
        return str(next(self._addresses))

    def claim(self, name):
        """The folder of a claim; a new one is as a new file system."""
        folder = self.folder / "claims" / name
        if not folder.exists():
            (folder / "lost+found").mkdir(parents=True, mode=0o700)
        return folder

    def logs(self):
        return "\n".join(f"--- {pod.name} at {pod.ip}\n" + "\n".join(pod.log().splitlines()[-25:])
                         for pod in self.all_pods[-8:])

    # --- Helm

    def upgrade(self, values):
        """As `helm upgrade --install`, without --wait."""
        rendered = helm.render(values, self.release, self.objects.values(),
                               upgrade=bool(self.revisions))
        self.apply(rendered, "pre-upgrade" if self.revisions else "pre-install")

    def rollback(self):
        self.apply(self.revisions[-2], "pre-rollback")

    def apply(self, rendered, event="pre-install"):
        for hook in rendered.hooks_of(event):
            pod = Pod(self, hook["metadata"]["name"], hook["spec"]["template"])
            self.all_pods.append(pod)
            self.until("the end of the hook", pod.gone, seconds=180)
            assert pod.exit_code == 0, pod.log()
        if self.revisions:
            assert not helm.changed_immutable_fields(self._set, rendered.one("StatefulSet"))
        objects = dict(self.objects)
        for each in self.revisions[-1].objects if self.revisions else []:
            if each["metadata"].get("annotations", {}).get("helm.sh/resource-policy") != "keep":
                del objects[each["kind"], each["metadata"]["name"]]
        for each in rendered.objects:
            objects[each["kind"], each["metadata"]["name"]] = each
            if each["kind"] == "Certificate":
                self._issue(each["spec"], objects)
        self.objects = objects
        self.revisions.append(rendered)

    def _issue(self, spec, objects):
        if ("Secret", spec["secretName"]) in objects:
            return
        names = [f"DNS:{name}" for name in spec["dnsNames"]]
        names += [f"IP:{address}" for address in spec.get("ipAddresses", [])]
        paths = (*self.authority.issue(spec["commonName"], ",".join(names)), self.authority.ca)
        objects["Secret", spec["secretName"]] = bitnami.secret(spec["secretName"], {
            name: pathlib.Path(path).read_text()
            for name, path in zip(("tls.crt", "tls.key", "ca.crt"), paths)})

    # --- the controller

    @property
    def _set(self):
        return self.objects["StatefulSet", self.name]

    def _create(self, ordinal):
        spec, name = self._set["spec"], f"{self.name}-{ordinal}"
        service = self.objects["Service", spec["serviceName"]]["spec"]
        assert spec["podManagementPolicy"] == "Parallel"
        assert service["clusterIP"] == "None" and service["publishNotReadyAddresses"]
        assert helm.selects(service["selector"], spec["template"]["metadata"]["labels"])
        claims = [claim["metadata"]["name"] for claim in spec.get("volumeClaimTemplates", [])]
        domain = f"{spec['serviceName']}.{helm.NAMESPACE}.svc.cluster.local"
        self.pods[ordinal] = Pod(self, name, spec["template"], claims, domain)
        self.all_pods.append(self.pods[ordinal])

    def _reconcile(self):
        """One step. True if all pods are up to date and ready."""
        spec = self._set["spec"]
        for ordinal, pod in list(self.pods.items()):
            # Kubernetes would go on restarting it, and hide the fault.
            assert not pod.restarts, f"{pod.name} has ended by itself, or failed a probe"
            if pod.gone():
                del self.pods[ordinal]
            elif ordinal >= spec["replicas"]:
                pod.delete()
        for ordinal in set(range(spec["replicas"])) - set(self.pods):
            self._create(ordinal)
        for ordinal in reversed(range(spec["replicas"])):
            pod = self.pods[ordinal]
            if pod.template != spec["template"]:
                pod.delete()
            if pod.deleted or not pod.ready:
                return False
        return len(self.pods) == spec["replicas"]

    def until(self, what, condition, seconds=2 * member.PATIENCE_SECONDS):
        over = member.deadline(seconds)
        while True:
            self._reconcile()
            if value := condition():
                return value
            assert not over(), f"not within {seconds} s: {what}"
            time.sleep(0.05)

    def await_rollout(self):
        self.until("all pods are up to date and ready", self._reconcile)

    def delete_pods(self, ordinals, lose_volumes=False):
        """The controller makes them anew. A pod that loses its volume gets no time to stop."""
        pods = [self.pods[ordinal] for ordinal in ordinals]
        for pod in pods:
            pod.delete(kill=lose_volumes)
        for pod in pods:
            pod.join()
            if lose_volumes:
                shutil.rmtree(self.claim(f"data-{pod.name}"))

    def endpoints(self):
        """The pods behind the Service for clients."""
        selector = self.objects["Service", self.name]["spec"]["selector"]
        return [pod for pod in list(self.pods.values()) if pod.ready and not pod.deleted
                and helm.selects(selector, pod.template["metadata"]["labels"])]
