"""Runs a pod's containers in Docker, as the pod's spec says."""

import base64
import contextlib
import http.client
import ipaddress
import os
import pathlib
import re
import shutil
import stat
import subprocess
import tempfile
import threading
import time
import unittest
import uuid

import image
import member
import polling

# A container with another field would not run as Kubernetes runs it.
_KNOWN = {"name", "image", "imagePullPolicy", "workingDir", "command", "args", "env", "envFrom",
          "securityContext", "resources", "ports", "volumeMounts", "startupProbe", "livenessProbe",
          "readinessProbe", "terminationMessagePath", "terminationMessagePolicy"}
PATIENCE_SECONDS = 5 * member.PATIENCE_SECONDS
_TICK_SECONDS = 0.1
_BACK_OFF_SECONDS = 10
_NOT_CREATED = 125  # the exit code of `docker run`, for example without the image


def until(what, condition, seconds=PATIENCE_SECONDS):
    return polling.until(what, condition, seconds, pause_seconds=0.2)


def data_of(each):
    """The texts in a ConfigMap or a Secret."""
    if each["kind"] == "Secret":
        return {key: base64.b64decode(value).decode() for key, value in each["data"].items()}
    return each["data"]


def _expand(text, variables):
    return re.sub(r"\$\((\w+)\)", lambda found: variables.get(found[1], found[0]), text)


def _give_to_group(folder, group, mode):
    """What fsGroup does to a volume at each start of a pod."""
    for parent, _, names in os.walk(folder):
        for path in (parent, *(os.path.join(parent, name) for name in names)):
            # Other pods write to a shared volume meanwhile.
            with contextlib.suppress(FileNotFoundError):
                more = stat.S_ISGID | 0o110 if path == parent else 0
                os.chown(path, -1, group)
                os.chmod(path, os.stat(path).st_mode | mode | more)


class Node:
    """The image under test, volumes, and a network that leads nowhere else."""

    def __init__(self):
        if os.geteuid() != 0:
            raise unittest.SkipTest("only root can give volumes to the pods' group")
        self.image = self.network = "etcdd-test-" + uuid.uuid4().hex[:8]
        image.build(self.image)
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="etcdd-chart-"))
        self.pods = []  # also those that have ended
        # A pod's address can be chosen only in a subnet that was chosen, so Docker suggests one.
        create = "docker", "network", "create", "--internal", self.network
        image.run(*create)
        subnet = image.run("docker", "network", "inspect", "--format",
                           "{{(index .IPAM.Config 0).Subnet}}", self.network)
        image.run("docker", "network", "rm", self.network)
        image.run(*create, f"--subnet={subnet}")
        self.addresses = map(str, ipaddress.ip_network(subnet).hosts())
        self.ip = next(self.addresses)
        self.has_dns = False  # a server listens at `ip`; otherwise Docker resolves pods' names

    def close(self):
        for pod in self.pods:
            pod.delete(kill=True)
        for pod in self.pods:
            pod.join()
        image.run("docker", "network", "rm", self.network)
        image.remove(self.image)
        shutil.rmtree(self.folder)

    def volume(self, claim):
        """The folder of a claim; a new one is as a new file system."""
        folder = self.folder / "volumes" / claim["metadata"]["uid"]
        (folder / "lost+found").mkdir(parents=True, mode=0o700, exist_ok=True)
        return folder

    def logs(self, namespace):
        pods = [pod for pod in self.pods if pod.namespace == namespace]
        return "\n".join(f"--- {pod.name} at {pod.ip}\n" + "\n".join(pod.log().splitlines()[-20:])
                         for pod in pods[-6:])


class Pod:
    """`find(kind, name)` returns an object of the pod's namespace, or raises KeyError."""

    def __init__(self, node, described, find):
        self.name, self.namespace = (described["metadata"][key] for key in ("name", "namespace"))
        self.ip = next(node.addresses)
        self.ready = False
        self.restarts = 0
        self.exit_code = None
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix=self.name + "-", dir=node.folder))
        self._node, self._spec, self._find = node, described["spec"], find
        self.container, = self._spec["containers"]
        self._stop = None  # the command that ends the container
        self.deleted = threading.Event()
        self._error = None
        self._volumes = {volume["name"]: self._make(volume)
                         for volume in self._spec.get("volumes", [])}
        if group := self._spec["securityContext"].get("fsGroup"):
            for volume in self._spec.get("volumes", []):
                _give_to_group(self._volumes[volume["name"]], group,
                               0o440 if "secret" in volume else 0o660)
        self._thread = threading.Thread(target=self._live)
        self._thread.start()
        node.pods.append(self)

    def _data(self, kind, name):
        return data_of(self._find(kind, name))

    def _make(self, volume):
        if "hostPath" in volume:
            return volume["hostPath"]["path"]
        if claim := volume.get("persistentVolumeClaim"):
            return self._node.volume(self._find("PersistentVolumeClaim", claim["claimName"]))
        folder = self.folder / volume["name"]
        folder.mkdir()
        if "emptyDir" in volume:
            folder.chmod(0o777)
            return folder
        secret = volume["secret"]
        with contextlib.suppress(*[KeyError] if secret.get("optional") else []):
            data = self._data("Secret", secret["secretName"])
            for item in secret.get("items", [{"key": key, "path": key} for key in data]):
                (folder / item["path"]).write_text(data[item["key"]])
                (folder / item["path"]).chmod(secret["defaultMode"])
        return folder

    def _dns_options(self):
        # No resolver listens there, so a name that no pod has fails at once, and stays here.
        options = ["--dns=127.0.0.1", f"--hostname={self.name}"]
        zone = f"{self.namespace}.svc.cluster.local"
        if service := self._spec.get("subdomain"):
            options += [f"--domainname={service}.{zone}",
                        f"--network-alias={self.name}.{service}.{zone}"]
        if self._node.has_dns:
            (self.folder / "resolv.conf").write_text(
                f"search {zone} svc.cluster.local cluster.local\n"
                f"nameserver {self._node.ip}\noptions ndots:5\n")
            options.append(f"--volume={self.folder}/resolv.conf:/etc/resolv.conf:ro")
        return options

    def _variables(self, container):
        """As they are at this moment: the kubelet reads them at each start of a container."""
        kinds = {"secretRef": "Secret", "secretKeyRef": "Secret",
                 "configMapRef": "ConfigMap", "configMapKeyRef": "ConfigMap"}
        found = {}
        for source in container.get("envFrom") or []:
            (field, reference), = source.items()
            found.update(self._data(kinds[field], reference["name"]))
        for variable in container.get("env", []):
            if "value" in variable:
                found[variable["name"]] = _expand(variable["value"], found)
                continue
            (field, reference), = variable["valueFrom"].items()
            if field == "fieldRef":
                own = {"metadata.name": self.name, "status.podIP": self.ip}
                found[variable["name"]] = own[reference["fieldPath"]]
                continue
            with contextlib.suppress(*[KeyError] if reference.get("optional") else []):
                data = self._data(kinds[field], reference["name"])
                found[variable["name"]] = data[reference["key"]]
        return found

    def _start(self, container):
        assert set(container) <= _KNOWN, set(container) - _KNOWN
        context = {**self._spec["securityContext"], **container.get("securityContext", {})}
        user = context.get("runAsUser", 0)
        assert user or not context.get("runAsNonRoot"), "the kubelet would refuse root"
        variables = self._variables(container)
        program, *arguments = (_expand(word, variables)
                               for word in container["command"] + container.get("args", []))
        options = [*self._dns_options(), f"--network={self._node.network}", f"--ip={self.ip}",
                   f"--name={self.folder.name}", f"--entrypoint={program}",
                   f"--user={user}:{context.get('runAsGroup', 0)}",
                   f"--workdir={container.get('workingDir', '')}"]
        options += [f"--env={name}={value}" for name, value in variables.items()]
        options += [f"--cap-drop={name}"
                    for name in context.get("capabilities", {}).get("drop", [])]
        if "fsGroup" in context:
            options.append(f"--group-add={context['fsGroup']}")
        if context.get("readOnlyRootFilesystem"):
            options.append("--read-only")
        if context.get("allowPrivilegeEscalation") is False:
            options.append("--security-opt=no-new-privileges")
        if limit := container.get("resources", {}).get("limits", {}).get("memory"):
            options.append(f"--memory={limit.removesuffix('i')}")
        options += [f"--volume={self._volumes[mount['name']]}:{mount['mountPath']}"
                    + (":ro" if mount.get("readOnly") else "")
                    for mount in container.get("volumeMounts", [])]
        with open(self.folder / "log", "ab") as log:
            return subprocess.Popen(["docker", "run", "--rm", "--no-healthcheck", "--pull=never",
                                     *options, container["image"], *arguments],
                                    stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def port(self, name):
        return next(port["containerPort"] for port in self.container["ports"]
                    if port["name"] == name)

    def probe(self, kind):
        """Status and text for the probe "startup", "liveness" or "readiness"; 0 is no answer."""
        probe = self.container[f"{kind}Probe"]
        connection = http.client.HTTPConnection(self.ip, self.port(probe["httpGet"]["port"]),
                                                timeout=probe["timeoutSeconds"])
        try:
            connection.request("GET", probe["httpGet"]["path"])
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException):
            return 0, ""
        finally:
            connection.close()

    def passes(self, kind):
        return 200 <= self.probe(kind)[0] < 400

    def _watch(self, process):
        """Probes until the container ends, is to end, or has failed too often."""
        probes = {kind: self.container[f"{kind}Probe"] for kind in
                  ("startup", "liveness", "readiness") if f"{kind}Probe" in self.container}
        due = {kind: time.monotonic() + probe.get("initialDelaySeconds", 0)
               for kind, probe in probes.items()}
        failures = dict.fromkeys(probes, 0)
        while process.poll() is None and not self._stop:
            time.sleep(_TICK_SECONDS)
            for kind in ["startup"] if "startup" in probes else list(probes):
                if time.monotonic() < due[kind]:
                    continue
                due[kind] = time.monotonic() + probes[kind]["periodSeconds"]
                failures[kind] = 0 if self.passes(kind) else failures[kind] + 1
                failed = failures[kind] >= probes[kind].get("failureThreshold", 3)
                if kind == "readiness":
                    self.ready = not failures[kind] or (self.ready and not failed)
                elif failed:
                    return
                elif kind == "startup" and not failures[kind]:
                    del probes[kind]

    def _run(self, container):
        process = self._start(container)
        try:
            if container is self.container:
                self._watch(process)
            else:
                process.wait()
        finally:
            self.ready = False
            # Docker may not have made the container yet.
            while process.poll() is None:
                subprocess.run(["docker", *(self._stop or ["kill"]), self.folder.name],
                               capture_output=True, check=False)
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(1)
        return process.returncode

    def _live(self):
        try:
            for container in self._spec.get("initContainers", []):
                assert self._run(container) == 0, self.log()
            while True:
                self.exit_code = self._run(self.container)
                if self.exit_code != _NOT_CREATED:
                    if self._stop or self._spec.get("restartPolicy") == "Never":
                        return
                    self.restarts += 1
                if self.deleted.wait(_BACK_OFF_SECONDS):
                    return
        except Exception as error:  # gone() raises it in the test's thread
            self._error = error

    def delete(self, kill=False):
        """Begins to end the pod."""
        grace = self._spec.get("terminationGracePeriodSeconds", 30)
        self._stop = ["kill"] if kill else ["stop", "-t", str(grace)]
        self.deleted.set()

    def gone(self):
        if self._error:
            raise self._error
        return not self._thread.is_alive()

    def join(self):
        self._thread.join()

    def execute(self, *command):
        """As `kubectl exec`."""
        return subprocess.run(["docker", "exec", self.folder.name, *command], text=True,
                              check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def log(self):
        path = self.folder / "log"
        return path.read_text(errors="replace") if path.exists() else ""
