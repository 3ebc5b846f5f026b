#!/usr/bin/env python3
"""Replays on the image what Talos does with etcd. Talos itself does not run."""

import json
import os
import pathlib
import shutil
import tempfile
import unittest
import uuid

import directories
import distribution_case
import image
import member
import tarball
from manual import reader

_ETCD = "3.7.4"
_IMAGE = "etcdd-test-" + uuid.uuid4().hex[:8]


class Node(member.Member):
    """The etcd service of a control plane node."""

    def __init__(self, name, tls):
        super().__init__()
        self.name, self.tls = name, tls
        self.peer_url = f"https://{self.host}:{self.peer_port}"
        self.http_port = member.free_port()
        self.container = None
        self.runs_etcd = False
        self.initial_flags, self.extra_args = {}, {}
        os.mkdir(self.data_dir, 0o700)

    def launch(self):
        image.run("chown", "-R", "60:60", self.data_dir)
        self.container = "etcdd-test-" + uuid.uuid4().hex[:8]
        return super().launch()

    def command(self):
        pki = os.path.dirname(self.tls["cert-file"])
        mounts = [f"{pki}:{pki}:ro", f"{self.data_dir}:/var/lib/etcd"]
        if self.runs_etcd:  # stands in for etcd's image
            mounts.append(f"{reader.built(_ETCD, 'etcd')}:/usr/local/bin/etcd:ro")
        flags = {"name": self.name, "data-dir": "/var/lib/etcd", "auto-tls": "false",
                 "peer-auto-tls": "false", "tls-min-version": "TLS1.3",
                 "listen-peer-urls": self.peer_url,
                 "listen-client-urls": f"https://{self.endpoint}",
                 "advertise-client-urls": f"https://{self.endpoint}",
                 "listen-client-http-urls": f"https://{self.host}:{self.http_port}",
                 "feature-gates": "InitialCorruptCheck=true,CompactHashCheck=true",
                 "watch-progress-notify-interval": "5s",
                 **self.tls, **self.initial_flags, **self.extra_args}
        return ["docker", "run", "--rm", "--name", self.container, "--user=60:60", "--read-only",
                "--cap-drop=ALL", "--network=host", "--ulimit=nofile=10240", "--no-healthcheck",
                *(f"--volume={each}" for each in mounts), _IMAGE, "/usr/local/bin/etcd",
                *(f"--{flag}={value}" for flag, value in flags.items())]

    def end(self, signal="TERM"):
        image.works("docker", "kill", "--signal", signal, self.container)  # it may have ended
        self.wait()

    def kill(self):
        self.end("KILL")

    def wipe(self):
        image.run("find", self.data_dir, "-mindepth", "1", "-delete")


@unittest.skipUnless(directories.IS_ROOT, "only root can give files to Talos's user")
class TalosTest(distribution_case.DistributionTest):
    page = "docs/distributions.md"

    @classmethod
    def setUpClass(cls):
        cls.addClassCleanup(image.remove, _IMAGE)
        image.build(_IMAGE)
        cls.tools = tarball.unpack(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.etcdctl = cls.tools / "etcdctl"

    def setUp(self):
        super().setUp()
        image.run("chown", "-R", "60:60", self.authority.folder)
        self.nodes = [Node(f"cp{number}", self.tls) for number in (1, 2, 3)]
        for node in self.nodes:
            self.addCleanup(node.stop)

    def choose_flags(self, node, through=None):
        """Talos gives the initial flags only if the directory has no entry at all."""
        node.initial_flags = {}
        if os.listdir(node.data_dir):
            return
        names = {}
        if through:
            for url, each in self.members(through).items():
                if each.get("name") == node.name:
                    self.remove(url, each["ID"], through, through)
            self.add(node, through, "--learner")
            names = {url: each.get("name") for url, each in self.members(through).items()}
        names[node.peer_url] = node.name
        node.initial_flags = {
            "initial-cluster": ",".join(f"{name}={url}" for url, name in names.items()),
            "initial-cluster-state": "existing" if through else "new",
            "initial-advertise-peer-urls": node.peer_url}

    def run_service(self, node, through=None):
        # Talos restarts a process that ends. etcd ends if the member that it asks is behind.
        self.insist(lambda: (node if node.alive() else node.launch()).wait_for_log(node.ready))

        def promote():
            listed = self.members(through)[node.peer_url]
            if listed.get("isLearner"):
                self.try_ctl(through, "member", "promote", f"{listed['ID']:x}")
        if through:
            self.insist(promote)
        self.ctl(node, "get", "health")

    def boot(self, node, through=None):
        self.choose_flags(node, through)
        self.run_service(node, through)

    def remove(self, url, member_id, through, witness):
        self.insist(lambda: url not in self.members(witness) or
                    self.try_ctl(through, "member", "remove", f"{member_id:x}"))

    def leave(self, node, witness):
        header = json.loads(self.ctl(node, "alarm", "list", "-w", "json"))["header"]
        self.remove(node.peer_url, header["member_id"], node, witness)
        node.end()
        node.wipe()

    def copy_and_export(self, survivor):
        """Returns the snapshot that the page's commands make."""
        desk = pathlib.Path(tempfile.mkdtemp(dir=self.scratch))
        copy, *commands = self.below("Recover without a quorum")
        source, target = copy.split()[-2:]
        image.run("cp", "-r", source.replace("/var/lib/etcd", survivor.data_dir), desk / target)
        self.assertEqual(os.listdir(desk / target / "member/snap/db"), ["README"])
        for command in commands:
            printed = image.run(shutil.which("sh"), "-c", command, cwd=desk,
                                env={"PATH": self.tools})
        self.assertRegex(printed, rf" {len(self.written)} [|│]")
        return desk / "db.snapshot"

    def test_from_the_bootstrap_to_the_last_resort(self):
        first, second, third = self.nodes
        self.boot(first)
        self.write(first)

        # A failed join must leave no entry, or the next boot would give no initial flags.
        self.choose_flags(second, first)
        first.end()
        self.assertEqual(second.run_to_end(), 1)
        self.assertEqual(os.listdir(second.data_dir), [])
        self.boot(first)
        self.run_service(second, first)
        self.boot(third, first)
        self.assert_serve(*self.nodes)

        # A repair has no initial flags either.
        third.kill()
        manifests = list(pathlib.Path(third.data_dir).rglob("MANIFEST-*"))
        self.assertTrue(manifests)
        for path in manifests:
            path.write_bytes(b"corrupt" * 100)
        self.boot(third)
        self.assert_serve(*self.nodes)

        # A node is wiped without leaving, and another one leaves.
        third.kill()
        third.wipe()
        self.boot(third, first)
        self.leave(second, first)
        self.assert_serve(first, third)

        # The quorum is lost, and the survivor reboots.
        third.kill()
        first.end()
        self.choose_flags(first)
        first.launch().wait_for_log("starting etcd server")
        snapshot = self.insist(lambda: self.copy_and_export(first))
        first.kill()
        first.wipe()
        image.run(reader.built(_ETCD, "etcdutl"), "snapshot", "restore", snapshot, "--name",
                  first.name, "--data-dir", first.data_dir, "--initial-advertise-peer-urls",
                  first.peer_url, f"--initial-cluster={first.name}={first.peer_url}")
        self.boot(first)
        self.boot(second, first)
        self.assert_serve(first, second)

    def test_from_etcd_and_back(self):
        first, _, third = self.nodes
        for node in self.nodes:
            node.runs_etcd = True
            self.boot(node, None if node is first else first)
        self.write(first)
        patch = self.settings_below("Talos")["cluster"]["etcd"]
        for node in self.nodes:
            node.end()
            node.runs_etcd, node.extra_args = False, patch["extraArgs"]
            self.boot(node)
            self.assertTrue(any(pathlib.Path(node.data_dir).rglob("member.etcd")))
            self.assert_serve(*self.nodes)
        self.leave(third, first)
        third.runs_etcd, third.extra_args = True, {}
        self.boot(third, first)
        self.assert_serve(*self.nodes)
        self.assertTrue(os.path.isfile(f"{third.data_dir}/member/snap/db"))


if __name__ == "__main__":
    image.main()
