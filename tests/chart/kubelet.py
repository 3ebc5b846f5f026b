"""A stand-in for the kubelet of the only node. It takes each pod whose claims and Secrets exist,
runs it with pods.py, and reports its status. A claim's volume is a folder."""

import functools
import json
import threading
import time

import helm
import pods

_NODE = "node"


def path_of(namespace, kind, name=""):
    group = "apis/apps" if kind == "StatefulSet" else "api"
    return f"/{group}/v1/namespaces/{namespace}/{kind.lower()}s/{name}".rstrip("/")


def find(plane, namespace, kind, name):
    status, text = plane.request("GET", path_of(namespace, kind, name))
    if status == 404:
        raise KeyError(name)
    assert status == 200, text
    return json.loads(text)


class Kubelet:
    """It calls `before_stop(pod)` before it stops a pod that was deleted."""

    def __init__(self, plane, node, before_stop):
        self.running = {}  # UID -> pods.Pod
        self._plane, self._node, self._before_stop = plane, node, before_stop
        plane.call("POST", "/api/v1/nodes", {"metadata": {"name": _NODE}})
        self.described = plane.mirror("/api/v1/pods")
        self._reported = {}
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._work)
        self._thread.start()

    def stop(self):
        self._stop.set()
        self._thread.join()

    def _work(self):
        while not self._stop.wait(0.2):
            for uid, described in self.described.copy().items():
                metadata = described["metadata"]
                path = path_of(metadata["namespace"], "Pod", metadata["name"])
                if uid in self.running:
                    self._report(uid, path, "deletionTimestamp" in metadata)
                else:
                    self._take(described, path)

    def _take(self, described, path):
        metadata = {key: described["metadata"][key] for key in ("name", "namespace", "uid")}
        find_here = functools.partial(find, self._plane, metadata["namespace"])
        try:
            if any("deletionTimestamp" in find_here(kind, name)["metadata"]
                   for kind, name, _ in helm.references(described)):
                return
        except KeyError:
            return
        status, _ = self._plane.request("POST", f"{path}/binding",
                                        {"metadata": metadata, "target": {"name": _NODE}})
        if status == 201:
            self.running[metadata["uid"]] = pods.Pod(self._node, described, find_here)

    def _report(self, uid, path, is_deleted):
        pod = self.running[uid]
        if is_deleted and not pod.deleted.is_set():
            self._before_stop(pod)
            pod.delete()
        gone, ready = pod.gone(), pod.ready
        if self._reported.get(uid) != (gone, ready):
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            status = {"phase": ("Failed" if pod.exit_code else "Succeeded") if gone else "Running",
                      "podIP": pod.ip, "podIPs": [{"ip": pod.ip}],
                      "conditions": [{"type": "Ready", "status": str(ready),
                                      "lastTransitionTime": now}]}
            if self._plane.request("PATCH", f"{path}/status",
                                   {"metadata": {"uid": uid}, "status": status})[0] == 200:
                self._reported[uid] = gone, ready
        if gone and is_deleted:
            self._plane.request("DELETE", path,
                                {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}})
