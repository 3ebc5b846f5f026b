"""Node objects without kubelets. The scheduler binds pods to them, and no pod ever starts."""

import json

import background

_RESOURCES = {"cpu": "64", "memory": "256Gi", "ephemeral-storage": "1Ti", "pods": "110"}


class IdleNodes(background.Background):
    """The node lifecycle controller must not run: it would mark these nodes as unreachable."""

    def __init__(self, plane, count):
        super().__init__()
        self._plane = plane
        for number in range(count):
            self._register(f"node-{number}")
        self._start(self._confirm_deletions)

    def _register(self, name):
        self._plane.call("POST", "/api/v1/nodes", {
            "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name,
                                                  "kubernetes.io/os": "linux"}},
            "status": {"capacity": _RESOURCES,
                       "conditions": [{"type": "Ready", "status": "True"}]}})
        # Admission gives every new node the taint "not-ready".
        self._plane.call("PATCH", f"/api/v1/nodes/{name}", {"spec": {"taints": None}})

    def _confirm_deletions(self):
        """A deleted pod stays until its node confirms. The next round repeats a failed request."""
        while not self._over.wait(3):
            status, text = self._plane.request("GET", "/api/v1/pods")
            for pod in json.loads(text)["items"] if status == 200 else ():
                meta = pod["metadata"]
                if meta.get("deletionGracePeriodSeconds"):
                    self._plane.request(
                        "DELETE", f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}",
                        {"gracePeriodSeconds": 0, "preconditions": {"uid": meta["uid"]}})
