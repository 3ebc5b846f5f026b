#!/usr/bin/env python3
"""Replays on the tarball what kubespray does with etcd on hosts. Ansible and systemd do not run.
image_test has kubespray's use of Docker."""

import hashlib
import os
import pathlib
import shutil
import socket
import unittest

import directories
import distribution_case
import image
import member
import tarball
from manual import reader

_ETCD = "3.6.17"


class Host(member.Member):
    """The unit `etcd`: it has no flags, and is started when it has notified systemd."""

    def __init__(self, name):
        super().__init__()
        self.name = name
        self.peer_url = f"https://{self.host}:{self.peer_port}"
        self.program = f"{self.scratch}/etcd"
        self.systemd = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.systemd.bind(f"{self.scratch}/notify")
        self.systemd.settimeout(2 * member.PATIENCE_SECONDS)

    def command(self):
        return ["env", f"NOTIFY_SOCKET={self.systemd.getsockname()}", self.program]

    def install(self, program):
        os.replace(shutil.copy(program, self.program + ".new"), self.program)

    def await_started(self):
        while b"READY=1" not in self.systemd.recv(4096):
            pass

    def stop(self):
        super().stop()
        self.systemd.close()


class KubesprayTest(distribution_case.DistributionTest):
    page = "docs/distributions.md"

    def setUp(self):
        super().setUp()
        self.inventory = self.settings_below("kubespray")
        self.tools = self.download()
        self.etcdctl = self.tools / "etcdctl"
        self.hosts = [Host(f"etcd{number}") for number in (1, 2, 3)]
        for host in self.hosts:
            self.addCleanup(host.stop)

    def download(self):
        architecture = image.run("dpkg", "--print-architecture")
        name = os.path.basename(self.inventory["etcd_download_url"]).replace("amd64", architecture)
        file = tarball.path().with_name(name)
        self.assertIn(f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {name}\n",
                      file.with_name("SHA256SUMS").read_text("ascii"))
        image.run("tar", "-xzf", file, "-C", self.scratch)
        return self.scratch / f"etcd-v{self.inventory['etcd_version']}-linux-{architecture}"

    def configure(self, host, hosts, state, extra):
        url = f"https://{host.endpoint}"
        settings = {
            "name": host.name, "data-dir": host.data_dir, "listen-client-urls": url,
            "advertise-client-urls": url, "listen-peer-urls": host.peer_url,
            "initial-advertise-peer-urls": host.peer_url, "initial-cluster-state": state,
            "initial-cluster": ",".join(f"{each.name}={each.peer_url}" for each in hosts),
            "initial-cluster-token": "k8s_etcd", "heartbeat-interval": 250,
            "election-timeout": 5000, "metrics": "basic", "proxy": "off",
            "auto-compaction-retention": 8, "experimental-initial-corrupt-check": True,
            **self.tls, "peer-client-cert-auth": True}
        lines = reader.as_variables(settings).splitlines()
        host.environment = dict(line.split("=", 1) for line in lines) | extra

    def start(self, *hosts):
        for host in hosts:
            host.launch()
        for host in hosts:
            host.await_started()
            self.insist(lambda host=host: image.run(
                "curl", "--fail", "--noproxy", "*", "--max-time", "20", "--cacert",
                self.authority.ca, "--cert", self.cert, "--key", self.key,
                f"https://{host.endpoint}/health"))

    def play(self, hosts, program, version, extra):
        """One run of the role. Returns the hosts that it has restarted."""
        running = [host for host in hosts if host.alive()]
        stopped = [host for host in hosts if host not in running]
        outdated = [host for host in running if version not in image.run(host.program, "--version")]
        # kubespray takes a cluster with a member that is down for a new one.
        exists = running and len(running) == len(self.members(running[0]))
        for host in hosts:
            host.install(program)
            self.configure(host, hosts, "existing" if exists else "new", extra)
        for host in stopped if exists else ():
            self.add(host, running[0])
            for other in running:
                self.assertIn(host.peer_url, self.members(other))
        self.start(*stopped)
        for check in "status", "health":
            self.ctl(hosts[0], "endpoint", "--cluster", check)
        for host in outdated:
            self.ctl(host, "snapshot", "save", f"{host.scratch}/snapshot.db")
            self.assertEqual(host.terminate(), 0)
            self.start(host)
        self.assert_serve(*hosts)
        return outdated

    def play_with_etcdd(self, hosts):
        return self.play(hosts, self.tools / "etcd", self.inventory["etcd_version"],
                         self.inventory["etcd_extra_vars"])

    def test_from_etcd(self):
        etcd = reader.built(_ETCD, "etcd")
        self.play(self.hosts, etcd, _ETCD, {})
        for host in self.hosts:  # a new cluster takes some seconds to decide its version
            self.insist(lambda host=host: self.assertIn(
                '"storageVersion":"3.6.0"', self.ctl(host, "endpoint", "status", "-w", "json")))
        self.assertEqual(self.play_with_etcdd(self.hosts), self.hosts)
        self.assertEqual(self.play_with_etcdd(self.hosts), [])

        # A run without the page's variables puts etcd back.
        host = self.hosts[0]
        host.terminate()
        before = directories.digest(host.data_dir)
        host.install(etcd)
        self.assertNotEqual(host.run_to_end(), 0)
        self.assertIn("is a directory", host.log_text())
        self.assertEqual(directories.digest(host.data_dir), before)
        self.play_with_etcdd(self.hosts)

    def test_a_new_cluster_grows_and_loses_its_quorum(self):
        self.play_with_etcdd(self.hosts[:2])
        self.play_with_etcdd(self.hosts)
        survivor, *lost = self.hosts
        for host in lost:
            host.kill()
        snapshot = pathlib.Path(survivor.scratch, "snapshot.db")
        self.ctl(survivor, "snapshot", "save", snapshot)
        survivor.terminate()
        shutil.rmtree(survivor.data_dir)
        restore = ("snapshot", "restore", snapshot, "--name", survivor.name, "--data-dir",
                   survivor.data_dir, f"--initial-cluster={survivor.name}={survivor.peer_url}",
                   "--initial-cluster-token=k8s_etcd", "--initial-advertise-peer-urls",
                   survivor.peer_url)
        self.assertFalse(image.works(self.etcdctl, *restore))  # as the page warns
        image.run(self.tools / "etcdutl", *restore, input="")
        self.start(survivor)
        self.assert_serve(survivor)


if __name__ == "__main__":
    unittest.main()
