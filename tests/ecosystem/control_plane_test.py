"""`etcddutl undo --namespace` after a real control plane has deleted the namespace."""

import base64
import json
import subprocess
import time

import ground

import kube
import polling
import restore_case

SHOP = "/api/v1/namespaces/shop"
APPS = "/apis/apps/v1/namespaces/shop"
WIDGETS = "/apis/example.com/v1/namespaces/shop/widgets"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
VOLUMES = "/api/v1/persistentvolumes"
RESTORED = [f"{SHOP}/{resource}" for resource in (
    "configmaps", "secrets", "serviceaccounts", "services", "persistentvolumeclaims")]
RESTORED += [f"{APPS}/deployments", f"{APPS}/replicasets", WIDGETS, DEFINITIONS, VOLUMES]
MANY = 10_000


def owned_by(owner):
    return {"ownerReferences": [{"apiVersion": owner["apiVersion"], "kind": owner["kind"],
                                 **{key: owner["metadata"][key] for key in ("name", "uid")}}]}


class ControlPlaneTest(restore_case.RestoreTest):
    def setUp(self):
        super().setUp()
        self.server = self.archiving()
        self.kv = self.client(self.server)
        self.plane = kube.ControlPlane(self.path(""), self.server.endpoint)
        self.addCleanup(self.plane.stop)
        self.plane.launch_api_server()
        self.await_status("/readyz", 200)
        self.plane.launch_controllers()
        self.create("/api/v1/namespaces", "shop")
        self.await_status(f"{SHOP}/configmaps/kube-root-ca.crt", 200)

    def await_status(self, path, status):
        polling.until(f"status {status} of {path}", lambda: self.plane.request("GET", path), 300,
                      holds=lambda reply: reply[0] == status, pause_seconds=0.1)

    def create(self, path, name, metadata=None, **fields):
        return self.plane.call("POST", path, {"metadata": {"name": name, **(metadata or {})},
                                              **fields})

    def items(self, path):
        return self.plane.call("GET", path)["items"]

    def contents(self):
        return {(path, one["metadata"]["name"]): (one["metadata"]["uid"], one.get("data"),
                                                  one.get("spec"))
                for path in RESTORED for one in self.items(path)}

    def delete_shop(self):
        """Returns the revision at which that began."""
        marked = self.plane.call("DELETE", SHOP)
        self.await_status(SHOP, 404)
        return int(marked["metadata"]["resourceVersion"])

    def undo(self, *flags):
        return self.tool("undo", "--endpoints", self.server.endpoint, "--namespace", "shop",
                         "--yes", "-w", "json", *flags)

    def is_running(self):
        """Whether the controllers have made the pods and bound the claims."""
        bound = self.items(f"{SHOP}/persistentvolumeclaims") + self.items(VOLUMES)
        return (len(self.items(f"{SHOP}/pods")) == 2 and
                [one["status"]["phase"] for one in bound] == ["Bound"] * 4)

    def install_application(self):
        self.create(DEFINITIONS, "widgets.example.com", spec={
            "group": "example.com", "scope": "Namespaced",
            "names": {"plural": "widgets", "kind": "Widget"},
            "versions": [{"name": "v1", "served": True, "storage": True,
                          "schema": {"openAPIV3Schema": {"type": "object"}}}]})
        self.await_status(WIDGETS, 200)
        widget = self.create(WIDGETS, "w", apiVersion="example.com/v1", kind="Widget")
        labels = {"app": "web"}
        deployment = self.create(f"{APPS}/deployments", "web", owned_by(widget), spec={
            "replicas": 2, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels},
                         "spec": {"containers": [{"name": "web", "image": "web"}]}}})
        self.create(f"{SHOP}/configmaps", "settings", owned_by(deployment), data={"a": "b"})
        self.create(f"{SHOP}/secrets", "password", owned_by(widget),
                    data={"p": base64.b64encode(b"hush").decode()})
        self.create(f"{SHOP}/services", "web", spec={"selector": labels, "ports": [{"port": 80}]})
        for name in "retained", "deleted":
            modes, size = {"accessModes": ["ReadWriteOnce"]}, {"storage": "1Gi"}
            self.create(VOLUMES, name, spec={**modes, "capacity": size,
                                             "csi": {"driver": "none", "volumeHandle": name}})
            self.create(f"{SHOP}/persistentvolumeclaims", name,
                        spec={**modes, "volumeName": name, "resources": {"requests": size}})
        self.until("pods and bound claims", self.is_running)

    def test_an_application_comes_back_from_the_archive_and_stays(self):
        self.install_application()
        then = self.contents()
        began = self.delete_shop()
        for path in f"{DEFINITIONS}/widgets.example.com", f"{VOLUMES}/deleted":
            self.plane.call("DELETE", path)
            self.await_status(path, 404)
        self.plane.stop_controllers()
        self.kv.compact(self.shipped(self.kv))

        result = self.undo("--from", self.url)
        self.assertEqual((result["source"], result["revision"]), ("archive", began - 1))
        skipped = {one["key"].split("/")[2] for one in result["differences"]
                   if one["action"] == "skip"}
        self.assertEqual(skipped, {"pods", "events", "endpointslices", "services",
                                   "persistentvolumes"})
        self.assertEqual([text for text in result["warnings"] if "needs it" in text], [])
        self.await_status(WIDGETS, 200)
        self.assertEqual(self.contents(), then)

        # Once this orphan is gone, the garbage collector has run.
        absent = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "x", "uid": "x"}}
        self.create(f"{SHOP}/configmaps", "orphan", owned_by(absent))
        self.plane.launch_controllers()
        self.await_status(f"{SHOP}/configmaps/orphan", 404)
        self.until("pods and bound claims", self.is_running)
        self.await_status(f"{SHOP}/endpoints/web", 200)
        self.assertEqual(self.contents(), then)

    def test_an_informer_whose_watch_is_cut_gets_all_objects(self):
        for number in range(MANY - 1):  # and kube-root-ca.crt
            self.create(f"{SHOP}/configmaps", f"c{number}", data={"text": "x" * 1000})
        self.delete_shop()
        self.plane.stop_controllers()
        informer = self.enterContext(subprocess.Popen(
            [kube.program("informer"), self.plane.kubeconfig, "shop"], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.addCleanup(informer.kill)

        def seen():
            print(file=informer.stdin, flush=True)
            return json.loads(informer.stdout.readline())
        before = seen()
        self.assertEqual(before["objects"], 0)
        began = time.monotonic()
        written = self.undo()["written"]
        print(f"undo wrote {written} objects in {time.monotonic() - began:.1f} s", flush=True)
        try:
            self.until("the informer has all objects", lambda: seen()["objects"] == MANY)
        finally:
            print(f"the informer after {time.monotonic() - began:.1f} s: {seen()}", flush=True)
        self.assertGreater(seen()["cuts"], 50)
        self.assertEqual(seen()["lists"], before["lists"], "a new list hides lost events")


if __name__ == "__main__":
    ground.main()
