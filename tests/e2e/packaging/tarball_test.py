#!/usr/bin/env python3
"""The tarball in a root directory that has nothing else but glibc and libgcc.

ETCDD_TARBALL may name a tarball for another CPU. Then qemu-user runs the binaries, and loads
libraries from that root."""

import json
import os
import pathlib
import platform
import shutil
import subprocess
import tempfile
import unittest

import certificates
import member
import tarball
from archived import await_archived, listed_by
from polling import insist

_LIBRARIES = ("ld-linux-*.so.*", "libc.so.6", "libm.so.6", "libresolv.so.2", "libgcc_s.so.1")
_CPUS = {"amd64": "x86_64", "arm64": "aarch64"}


class Root:
    """Its commands begin in the root, so the paths in them are relative."""

    def __init__(self, folder):
        self.path = pathlib.Path(folder)
        self.unpacked = tarball.unpack(folder)
        cpu = _CPUS[self.unpacked.name.rsplit("-", 1)[1]]
        if cpu == platform.machine():
            if os.getuid() != 0:
                raise unittest.SkipTest("chroot needs root")
            libraries = pathlib.Path(f"/lib/{cpu}-linux-gnu")
            self.prefix = [shutil.which("chroot"), folder]
        else:
            libraries = pathlib.Path(f"/usr/{cpu}-linux-gnu/lib")
            self.prefix = ["env", "-C", folder, shutil.which(f"qemu-{cpu}"), "-L", folder,
                           "-cpu", "neoverse-n1"]
        (self.path / "lib").mkdir()
        (self.path / "lib64").symlink_to("lib")
        for pattern in _LIBRARIES:
            shutil.copy(*libraries.glob(pattern), self.path / "lib")
        # Each binary alone, as installers copy them.
        for binary in self.unpacked.glob("etcd*"):
            (self.path / f"only-{binary.name}").mkdir()
            binary.rename(self.path / self.program(binary.name))

    @staticmethod
    def program(name):
        return f"./only-{name}/{name}"

    def relative(self, path):
        return os.path.relpath(path, self.path)

    def run(self, name, *arguments):
        done = subprocess.run([*self.prefix, self.program(name), *arguments], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False,
                              timeout=member.PATIENCE_SECONDS)
        assert done.returncode == 0, f"{name} {arguments}: exit {done.returncode}\n{done.stdout}"
        return done.stdout


class TarballTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = Root(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="etcdd-root-")))
        cls.authority = certificates.Authority(cls.root.path)
        cls.ca = cls.root.relative(cls.authority.ca)
        cls.cert, cls.key = map(cls.root.relative, cls.authority.issue("all"))

    def member(self):
        m = member.Member(program=self.root.program("etcd"), prefix=self.root.prefix,
                          scratch_in=self.root.path)
        self.addCleanup(m.stop)
        m.data_dir = self.root.relative(m.data_dir)
        m.client_scheme = "https"
        # The machine's own CAs must not count.
        m.prefix = ["env", "-u", "SSL_CERT_FILE", "-u", "SSL_CERT_DIR", *m.prefix]
        return m

    def cluster(self, *flags, trusted_by_peers=True):
        tls = [f"--{side}{flag}" for side in ("", "peer-")
               for flag in (f"cert-file={self.cert}", f"key-file={self.key}")]
        tls += [f"--trusted-ca-file={self.ca}", "--client-cert-auth"]
        if trusted_by_peers:
            tls += [f"--peer-trusted-ca-file={self.ca}", "--peer-client-cert-auth"]
        return member.Cluster(3, *tls, *flags, scheme="https", kind=self.member)

    def ask(self, name, m, *words):
        return self.root.run(name, *words, f"--endpoints=https://{m.endpoint}",
                             f"--cacert={self.ca}", f"--cert={self.cert}", f"--key={self.key}")

    def assert_all_have(self, cluster, value):
        for m in cluster.members:
            self.assertEqual(insist(lambda m=m: self.ask("etcdctl", m, "get", "k")),
                             f"k\n{value}\n")

    def restored(self, *command):
        """A new cluster whose members were each restored by this command."""
        cluster = self.cluster()
        for m in cluster.members:
            self.root.run(*command, "--data-dir", m.data_dir, "--name", m.name,
                          "--initial-cluster", cluster.initial_cluster(),
                          "--initial-cluster-token", cluster.token,
                          "--initial-advertise-peer-urls", m.peer_url)
        return cluster.start()

    def test_three_members_with_tls_serve_and_restore_a_snapshot(self):
        cluster = self.cluster().start()
        first = cluster.members[0]
        insist(lambda: self.ask("etcdctl", first, "put", "k", "saved"))
        self.assert_all_have(cluster, "saved")
        self.ask("etcdctl", first, "snapshot", "save", "saved.db")
        self.ask("etcdctl", first, "put", "k", "later")
        # bcrypt and its random salt; gRPC's client library.
        self.ask("etcdctl", first, "user", "add", "someone:secret")
        self.assertIn("PREFIX", self.ask("etcddutl", first, "du"))
        for m in cluster.members:
            self.assertEqual(m.errors(), [])
            self.assertEqual(m.terminate(), 0)
        self.assert_all_have(self.restored("etcdutl", "snapshot", "restore", "saved.db"), "saved")

    def test_a_continuous_backup_is_restored(self):
        folder = "/archive" if "chroot" in self.root.prefix[0] else self.root.path / "archive"
        (self.root.path / "archive").mkdir()
        url = f"file://{folder}"
        cluster = self.cluster("--backup-url", url).start()
        insist(lambda: self.ask("etcdctl", cluster.members[0], "put", "k", "archived"))
        revision = json.loads(self.ask("etcdctl", cluster.members[0], "get", "k", "-w", "json"))[
            "header"]["revision"]
        listed = listed_by(insist, lambda: self.root.run("etcddutl", "backup", "list", url))
        await_archived(listed, revision, exactly=True)
        for m in cluster.members:
            self.assertEqual(m.terminate(), 0)
        self.assert_all_have(self.restored("etcddutl", "backup", "restore", url), "archived")

    def test_peers_trust_the_ca_bundle_of_rhel(self):
        bundle = self.root.path / "etc/pki/tls/certs/ca-bundle.crt"
        bundle.parent.mkdir(parents=True)
        self.addCleanup(shutil.rmtree, self.root.path / "etc")
        shutil.copy(self.authority.ca, bundle)
        # qemu shows the machine's files where the root has none.
        (self.root.path / "usr/lib/ssl").mkdir(parents=True)
        (self.root.path / "usr/lib/ssl/cert.pem").touch()
        cluster = self.cluster(trusted_by_peers=False).start()
        insist(lambda: self.ask("etcdctl", cluster.members[0], "put", "k", "trusted"))

    def test_what_installers_read(self):
        for name in "etcd", "etcdd":
            # kubespray looks for the version, and envtest for the flag.
            self.assertRegex(self.root.run(name, "--version"), r"^etcd Version: 3\.7\.\d+\n")
            self.assertIn("--unsafe-no-fsync", self.root.run(name, "--help"))
        self.assertIn("API version: 3.7", self.root.run("etcdctl", "version"))
        release = self.root.run("etcd", "--version").split()[2]
        self.assertIn(f"etcdctl version: {release}\n", self.root.run("etcdctl", "version"))
        self.assertIn("API version: 3.7", self.root.run("etcdutl", "version"))

    def test_each_part_of_the_sbom_has_a_license(self):
        sbom = json.loads((self.root.unpacked / "sbom.cdx.json").read_text("utf-8"))
        self.assertIn(f"etcdd Version: {sbom['metadata']['component']['version']}\n",
                      self.root.run("etcdd", "--version"))
        names = {each["name"] for each in sbom["components"]}
        self.assertLessEqual({"openssl", "rocksdb", "grpc", "jemalloc", "libxcrypt", "spdlog",
                              "stdlib", "go.etcd.io/etcd/etcdctl/v3"}, names)
        licenses = self.root.unpacked / "licenses"
        for name in names:
            self.assertTrue((licenses / f"{name}.txt").is_file() or
                            any((licenses / "etcdctl" / name).glob("[LC]*")), name)


if __name__ == "__main__":
    unittest.main()
