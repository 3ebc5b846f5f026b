#!/usr/bin/env python3
"""The rendered pods of a default installation, started one by one without Kubernetes."""

import copy
import shutil
import sys
import unittest

import grpc

import clients
import helm
import image
import pods

# An RSA key takes seconds to make.
QUICK = {"startupProbe": {"periodSeconds": 1}, "readinessProbe": {"periodSeconds": 1},
         "auth": {"token": {"signMethod": "ES256"}}}
STANDBY = "my-etcd-standby"


class PodsTest(unittest.TestCase):
    def setUp(self):
        self.node = pods.Node()
        self.addCleanup(self.node.close)
        self.made = self.render(3)
        self.made.objects += self.made.hooks_of("pre-install")

    def render(self, count, **values):
        return helm.render({**QUICK, **values, "replicaCount": count,
                            "image": {"repository": self.node.image, "tag": "latest"}}, live=[])

    def find(self, kind, name):
        if kind == "PersistentVolumeClaim":
            return {"metadata": {"uid": name}}
        return self.made.all(kind)[name]

    def start(self, name, spec):
        described = {"metadata": {"name": name, "namespace": helm.NAMESPACE}, "spec": spec}
        return pods.Pod(self.node, described, self.find)

    def start_member(self, name):
        spec = copy.deepcopy(self.made.pod["spec"])
        spec["subdomain"] = self.made.one("StatefulSet")["spec"]["serviceName"]
        spec["volumes"].append({"name": "data", "persistentVolumeClaim": {"claimName": name}})
        return self.start(name, spec)

    def resize(self, count, seconds):
        """The exit code of the Job."""
        made = self.render(count, preUpgradeJob={"timeoutSeconds": seconds})
        job, = made.hooks_of("pre-rollback")
        pod = self.start("resize", job["spec"]["template"]["spec"])
        pods.until("the end of the Job", pod.gone)
        return pod.exit_code

    def start_standby(self):
        """A member with the release's secrets, at an address outside the release."""
        spec = copy.deepcopy(self.made.pod["spec"])
        spec["subdomain"] = "elsewhere"
        spec["volumes"].append({"name": "data", "emptyDir": {}})
        host = f"{STANDBY}.elsewhere.{helm.NAMESPACE}.svc.cluster.local"
        spec["containers"][0]["env"] += [{"name": name, "value": value} for name, value in {
            "ETCD_STANDBY": "true", "ETCD_ADVERTISE_CLIENT_URLS": f"http://{host}:2379",
            "ETCD_INITIAL_ADVERTISE_PEER_URLS": f"https://{host}:2380",
            "ETCD_INITIAL_CLUSTER": f"$(ETCD_INITIAL_CLUSTER),{STANDBY}=https://{host}:2380",
        }.items()]
        return self.start(STANDBY, spec)

    def undo_a_put(self, pod):
        with clients.Client(pod, self.find) as client:
            revision = client.put(b"/app/key", b"good").header.revision
            client.put(b"/app/key", b"bad")
            undo = pod.execute("sh", "-c", f"etcddutl undo --prefix /app/ --revision {revision} "
                               '--yes $CLIENT_FLAGS --user "root:$ETCD_ROOT_PASSWORD"')
            self.assertEqual(client.get(b"/app/key").kvs[0].value, b"good", undo.stdout)

    def run_release(self):
        # No member runs yet.
        self.assertEqual([self.resize(count, 1) == 0 for count in (1, 3, 5)], [False, True, True])

        running = [self.start_member(f"my-etcd-{ordinal}") for ordinal in range(3)]
        writer = clients.start_writer(lambda: [pod for pod in running if pod.ready], self.find)
        self.addCleanup(writer.stop)
        pods.until("all are ready", lambda: all(pod.ready for pod in running))
        clients.check_release(writer, running, self.find)
        with clients.Client(running[0], self.find, log_in=False) as client:
            self.assertRaisesRegex(grpc.RpcError, "user name", client.get, b"w")
        peer = f"{running[0].ip}:{running[0].port('peer')}/members"
        for scheme in "http", "https":
            self.assertFalse(image.works("curl", "-fk", "--noproxy", "*", f"{scheme}://{peer}"))
        self.undo_a_put(running[0])

        running[0].delete(kill=True)
        running[0].join()
        shutil.rmtree(self.node.volume(self.find("PersistentVolumeClaim", running[0].name)))
        running[0] = self.start_member(running[0].name)
        pods.until("the empty member is ready", lambda: running[0].ready)
        clients.check_release(writer, running, self.find)

        standby = self.start_standby()
        pods.until("the standby is ready", lambda: standby.ready)
        for count in 3, 1:
            self.assertEqual(self.resize(count, 120), 0)
            del running[count:]
            clients.check_release(writer, running, self.find, learners=[STANDBY])
        clients.check_writes(writer, standby, self.find)

    def test_a_release(self):
        try:
            self.run_release()
        except Exception:
            print(self.node.logs(helm.NAMESPACE), file=sys.stderr)
            raise


if __name__ == "__main__":
    image.main()
