"""Kubernetes' real control plane, as processes on this machine."""

import base64
import contextlib
import functools
import http.client
import json
import os
import ssl
import subprocess
import threading
import time

import ground

import certificates
import member

_TOKEN = "admin-token"
_CONTROLLERS = ("namespace,garbagecollector,deployment,replicaset,serviceaccount,"
                "root-ca-cert-publisher,endpoint,endpointslice,persistentvolume-binder,"
                "pvc-protection,pv-protection")
_PACKAGES = {"informer": "./informer", "coredns": "./coredns", "helm": "helm.sh/helm/v4/cmd/helm",
             "crictl": "sigs.k8s.io/cri-tools/cmd/crictl",
             "e2e.test": "k8s.io/kubernetes/test/e2e", "ginkgo": "github.com/onsi/ginkgo/v2/ginkgo"}
VERSION = "v1.37.2"


@functools.cache
def program(name):
    # Without optimisation they compile sooner. Helm and kubeadm check versions.
    stamps = {"gitVersion": VERSION, "gitMajor": "1", "gitMinor": VERSION.split(".")[1]}
    build = ground.go_test_program if name.endswith(".test") else ground.go_program
    return build(
        name, "-gcflags=k8s.io/...=-N -l -dwarf=false",
        "-ldflags=-s -w" + "".join(f" -X k8s.io/component-base/version.{key}={value}"
                                   for key, value in stamps.items()),
        module="control_plane", package=_PACKAGES.get(name, f"k8s.io/kubernetes/cmd/{name}"))


class ControlPlane:
    """Its files go into `folder`. Secrets are encrypted. It listens at `ip`."""

    def __init__(self, folder, etcd_endpoint, ip="127.0.0.1"):
        self._folder = folder
        self._etcd = etcd_endpoint if "://" in etcd_endpoint else f"http://{etcd_endpoint}"
        self._ip = ip
        self._port = member.free_port()
        self._processes = {}
        self.authority = certificates.Authority(folder)
        self._ca = self.authority.ca
        self._cert, self._key = self.authority.issue("server", f"IP:{ip}")
        self._encryption_key = base64.b64encode(os.urandom(32)).decode()
        self._connection = self._connect(60)
        self._last_request = 0
        self._lock = threading.Lock()  # of the connection
        self.kubeconfig = self._write("kubeconfig", json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "it",
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
            "users": [{"name": "it", "user": {"token": _TOKEN}}],
            "clusters": [{"name": "it", "cluster": {"server": f"https://{ip}:{self._port}",
                                                    "certificate-authority": self._ca}}]}))

    def _connect(self, timeout):
        return http.client.HTTPSConnection(self._ip, self._port, timeout=timeout,
                                           context=ssl.create_default_context(cafile=self._ca))

    def _write(self, name, text):
        path = os.path.join(self._folder, name)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        return path

    def _launch(self, name, *flags):
        with open(os.path.join(self._folder, f"{name}.log"), "ab") as log:
            self._processes[name] = subprocess.Popen([program(name), *flags], stdout=log,
                                                     stderr=log)

    def _log(self, name):
        with open(os.path.join(self._folder, f"{name}.log"), encoding="utf-8") as log:
            return log.read()

    def launch_api_server(self, *flags):
        keys = [{"name": "key", "secret": self._encryption_key}]
        encryption = self._write("encryption", json.dumps({
            "apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
            "resources": [{"resources": ["secrets"], "providers": [{"aesgcm": {"keys": keys}}]}]}))
        tokens = self._write("tokens", f"{_TOKEN},admin,admin,system:masters\n")
        self._launch(
            "kube-apiserver", f"--etcd-servers={self._etcd}", f"--secure-port={self._port}",
            f"--bind-address={self._ip}", f"--advertise-address={self._ip}",
            f"--kubelet-client-certificate={self._cert}", f"--kubelet-client-key={self._key}",
            "--kubelet-preferred-address-types=InternalIP",
            "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
            f"--tls-cert-file={self._cert}", f"--tls-private-key-file={self._key}",
            f"--token-auth-file={tokens}", "--authorization-mode=RBAC",
            "--service-account-issuer=test", f"--service-account-key-file={self._cert}",
            f"--service-account-signing-key-file={self._key}",
            f"--encryption-provider-config={encryption}", *flags)

    def launch_controllers(self, controllers=_CONTROLLERS):
        self._launch("kube-controller-manager", f"--kubeconfig={self.kubeconfig}",
                     "--secure-port=0", "--leader-elect=false", f"--root-ca-file={self._ca}",
                     f"--controllers={controllers}", "--kube-api-qps=500", "--kube-api-burst=500")

    def launch_scheduler(self):
        self._launch("kube-scheduler", f"--kubeconfig={self.kubeconfig}", "--secure-port=0",
                     "--leader-elect=false")

    def launch_dns(self, corefile):
        self._launch("coredns", "-conf", self._write("Corefile", corefile))

    def stop_controllers(self):
        self._end("kube-controller-manager")

    def _end(self, name):
        process = self._processes.pop(name)
        process.kill()
        process.wait()

    def stop(self):
        self._connection.close()
        for name in list(self._processes):
            self._end(name)

    def request(self, method, path, body=None):
        """(status, text); the status is 0 if the API server does not answer."""
        for name, process in list(self._processes.items()):
            assert process.poll() is None, f"{name} has ended:\n{self._log(name)[-3000:]}"
        form = "merge-patch+json" if method == "PATCH" else "json"
        with self._lock:
            # The API server closes a connection that is idle for 90 seconds.
            if time.monotonic() - self._last_request > 30:
                self._connection.close()
            self._last_request = time.monotonic()
            try:
                self._connection.request(method, path, body and json.dumps(body), {
                    "Authorization": f"Bearer {_TOKEN}", "Content-Type": f"application/{form}"})
                reply = self._connection.getresponse()
                return reply.status, reply.read().decode()
            except OSError as error:
                self._connection.close()
                return 0, str(error)

    def mirror(self, path):
        """The objects of a collection by UID. A thread updates them until the API server ends."""
        objects, connection = {}, self._connect(None)
        connection.request("GET", f"{path}?watch=true&timeoutSeconds=86400",
                           headers={"Authorization": f"Bearer {_TOKEN}"})

        def follow():
            with contextlib.closing(connection), contextlib.suppress(http.client.IncompleteRead):
                for event in map(json.loads, connection.getresponse()):
                    uid = event["object"]["metadata"]["uid"]
                    if event["type"] == "DELETED":
                        del objects[uid]
                    else:
                        objects[uid] = event["object"]
        threading.Thread(target=follow, daemon=True).start()
        return objects

    def call(self, method, path, body=None):
        status, text = self.request(method, path, body)
        assert 200 <= status < 300, f"{method} {path}: {status} {text}"
        return json.loads(text)
