"""A real API server and controller manager, and the requests of their users."""

import contextlib
import http.client
import json
import subprocess
import time

import kube
from http_pages import b64
from scene import until
from scheduled_clients import ScheduledClients

PROGRAMS = "kube-apiserver", "kube-controller-manager"
# kubeadm gives them to each member.
MEMBER_FLAGS = "--watch-progress-notify-interval=5s", "--snapshot-count=10000"
_START_SECONDS = 300
# Each resource has its own connections to the store, so their watches are at different members.
_RESOURCES = {resource: f"/{group}/namespaces/default/{resource}" for group, resource in (
    ("api/v1", "configmaps"), ("api/v1", "secrets"), ("api/v1", "limitranges"),
    ("apis/coordination.k8s.io/v1", "leases"))}
_WATCH_RETRY_SECONDS = 0.5


class _Plane(kube.ControlPlane):
    """It runs programs that are built already, and takes many requests at once."""

    def __init__(self, scene, folder, endpoints, programs):
        super().__init__(folder, ",".join(f"http://{endpoint}" for endpoint in endpoints))
        self._scene, self._programs = scene, programs
        self._idle = []  # connections
        self._encryption_key = b64(bytes(32))  # each API server reads the Secrets of the other

    def _launch(self, name, *flags):
        with open(self._folder / f"{name}.log", "ab") as log:
            # An API server takes its identity from the name of its host.
            self._processes[name] = self._scene.spawn(
                ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', self._folder.name,
                 self._programs[name], *flags], stdout=log, stderr=subprocess.STDOUT)

    def launch_manager(self, lease):
        """Returns its process, which exits when it cannot renew its lease."""
        self._launch("kube-controller-manager", f"--kubeconfig={self.kubeconfig}",
                     "--secure-port=0", f"--leader-elect-resource-name={lease}",
                     "--controllers=serviceaccount,deployment,replicaset")
        return self._processes["kube-controller-manager"]

    def lines(self, method, path, body=None):
        """Yields the lines of the answer. Raises HTTPException with the status of a failure."""
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = self._connect(None)
        connection.request(method, path, body and json.dumps(body), {
            "Authorization": f"Bearer {kube._TOKEN}", "Content-Type": "application/json"})
        reply = connection.getresponse()
        if reply.status >= 300:
            raise http.client.HTTPException(reply.status, reply.read().decode())
        yield from reply
        reply.read()
        self._idle.append(connection)

    def text(self, *request):
        return b"".join(self.lines(*request))


class KubernetesClients(ScheduledClients):
    """The constructor only launches the API server, so that several start side by side."""

    failures = (OSError, http.client.HTTPException)

    def __init__(self, scene, journal, plan, name, endpoints, programs, logs):
        super().__init__(scene, journal, plan)
        self._name = name
        (logs / name).mkdir()
        self._plane = _Plane(scene, logs / name, endpoints, programs)
        self._plane.launch_api_server()

    def describe(self, error):
        if not isinstance(error, http.client.HTTPException) or len(error.args) != 2:
            return repr(error)
        status, text = error.args
        with contextlib.suppress(json.JSONDecodeError):
            return f"{status} {json.loads(text)['message']}"
        return f"{status} {[line for line in text.splitlines() if line.startswith('[-]')]}"

    def _await(self, path):
        def exists():
            with contextlib.suppress(*self.failures):
                return self._plane.text("GET", path)
        until(f"{self._name} serves {path}", exists, _START_SECONDS)

    def start_manager(self):
        self._await("/readyz")
        self._start(self._report_exit, self._plane.launch_manager(self._name))

    def _report_exit(self, process):
        code = process.wait()
        if not self.closed:
            self.journal.add("end", f"{self._name} manager", stream=0, error=f"exit code {code}")

    def open_watches(self):
        self._await(f"/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/{self._name}")
        self.journal.add("manager", f"{self._name} manager", stream=0)
        for stream, (resource, path) in enumerate(_RESOURCES.items()):
            self._await(path)
            after = int(json.loads(self._plane.text("GET", path))["metadata"]["resourceVersion"])
            self.journal.add("watch", f"{self._name} watch", stream=stream, after=after,
                             prefix=f"/registry/{resource}/default/")
            self._start(self._watch, stream, path, after)

    def _watch(self, stream, path, revision):
        """Like an informer, it resumes after its last event. It ends where that would list anew."""
        name = f"{self._name} watch"
        while not self.closed:
            try:
                for event in map(json.loads, self._plane.lines(
                        "GET", f"{path}?watch=1&allowWatchBookmarks=1&resourceVersion={revision}")):
                    found = event["object"]
                    if event["type"] == "ERROR":
                        raise http.client.HTTPException(found["code"], json.dumps(found))
                    revision = int(found["metadata"]["resourceVersion"])
                    if event["type"] != "BOOKMARK":
                        self.journal.add("event", name, stream=stream, revision=revision)
            except self.failures as error:
                if not isinstance(error, OSError) and error.args[:1] != (429,):
                    self.journal.add("end", name, stream=stream, error=self.describe(error))
                    return
            time.sleep(_WATCH_RETRY_SECONDS)

    def start_calls(self):
        self.repeat(f"{self._name} create", self._create, interval=0.25)
        self.repeat(f"{self._name} get", lambda _number, timeout, _fields: self._request(
            "GET", "/api/v1/namespaces/default?", timeout), interval=0.5)
        self.repeat(f"{self._name} list", lambda number, timeout, _fields: self._request(
            "GET", f"{self._resource(number)[1]}?labelSelector=none&", timeout))
        self.repeat(f"{self._name} readyz", lambda *_: self._plane.text("GET", "/readyz"))

    def _resource(self, number):
        return list(_RESOURCES.items())[number % len(_RESOURCES)]

    def _request(self, method, url, timeout, body=None):
        """Without a timeout, the API server applies its own."""
        return self._plane.text(method, url + (f"timeout={timeout}s" if timeout else ""), body)

    def _create(self, number, timeout, fields):
        """With `generateName`, as controllers create Pods. A repeated write makes two objects."""
        resource, path = self._resource(number)
        stem = f"{self._name}-{number}-"
        fields["key"] = f"/registry/{resource}/default/{stem}"
        made = self._request("POST", f"{path}?", timeout, {"metadata": {"generateName": stem}})
        fields["revision"] = int(json.loads(made)["metadata"]["resourceVersion"])
