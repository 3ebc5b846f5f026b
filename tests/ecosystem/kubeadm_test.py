"""A member started as kubeadm starts etcd: its flags, its probes, certificates for everybody."""

import os
import subprocess
import urllib.request

import ground

import certificates
import member
from case import MemberTest

# Of the probes in its manifests, old and new.
PROBES = ["/health?exclude=NOSPACE&serializable=true", "/health?serializable=false", "/livez",
          "/readyz"]


class KubeadmTest(MemberTest):
    def test_flags_and_probes(self):
        metrics = f"127.0.0.1:{member.free_port()}"
        m = self.member()
        authority = certificates.Authority(m.scratch)
        server, server_key = authority.issue("server")
        peer, peer_key = authority.issue("peer")
        client, client_key = authority.issue("healthcheck-client")
        m.client_scheme = m.peer_scheme = "https"
        peer_url = f"https://127.0.0.1:{m.peer_port}"
        m.args = [
            f"--cert-file={server}", "--client-cert-auth=true",
            "--feature-gates=InitialCorruptCheck=true",
            f"--initial-advertise-peer-urls={peer_url}", f"--initial-cluster=node={peer_url}",
            f"--key-file={server_key}", f"--listen-metrics-urls=http://{metrics}", "--name=node",
            f"--peer-cert-file={peer}", "--peer-client-cert-auth=true",
            f"--peer-key-file={peer_key}", f"--peer-trusted-ca-file={authority.ca}",
            "--snapshot-count=10000", f"--trusted-ca-file={authority.ca}",
            "--watch-progress-notify-interval=5s"]
        m.launch()
        m.wait_for_log("ready to serve client requests")
        for path in PROBES:
            with urllib.request.urlopen(f"http://{metrics}{path}", timeout=30) as reply:
                self.assertEqual(reply.status, 200, path)

        def etcdctl(*arguments):
            return subprocess.run(["etcdctl", f"--endpoints=https://{m.endpoint}", *arguments],
                                  env=dict(os.environ, ETCDCTL_API="3"), capture_output=True,
                                  text=True, check=False)

        shown = [f"--cacert={authority.ca}", f"--cert={client}", f"--key={client_key}"]
        healthy = etcdctl(*shown, "endpoint", "health")
        self.assertEqual(healthy.returncode, 0, healthy)
        refused = etcdctl(shown[0], "--command-timeout=2s", "get", "k")
        self.assertNotEqual(refused.returncode, 0, "a client without a certificate")
        self.assertEqual(m.errors(), [])


if __name__ == "__main__":
    ground.main()
