#!/usr/bin/env python3
"""`etcddutl cluster restore` on three containers with real sshd, systemd and apt. It prints how
long the cluster takes no writes, and sets no bound, because that depends on the machine."""

import pathlib
import shutil
import statistics
import tempfile
import unittest
import uuid

import grpc

import api
import image
import member
import packages
import systemd_container
from archived import await_archived, listed_by
from checked_writer import CheckedWriter

_INSTALL = """apt-get update -qq
apt-get install -qq --no-install-recommends iproute2 openssh-server systemd
apt-get install -qq /shared/etcdd_*.deb
dpkg --purge etcdd  # what it needs stays, because the machines reach no mirror
ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
echo 'StrictHostKeyChecking accept-new' >/root/.ssh/config
"""
_RESTORE = "etcddutl cluster restore --yes"
_VALUE_BYTES = 4000
_SIZES = {"10 MB": 10**7, "1 GB": 10**9}
_ROUNDS = 3


class Admin(api.Client):
    def __init__(self, endpoint, folder):
        self._credentials = grpc.ssl_channel_credentials(
            *((folder / name).read_bytes() for name in ("ca.crt", "client.key", "client.crt")))
        super().__init__(endpoint, timeout_seconds=2)

    def _open_channel(self, options):
        return grpc.secure_channel(self._endpoint, self._credentials, options=options)


class RestoreOverSshTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.build = pathlib.Path(member.etcdd_binary()).parents[2]
        cls.shared = pathlib.Path(tempfile.mkdtemp(prefix="etcdd-ssh-"))
        cls.addClassCleanup(shutil.rmtree, cls.shared)
        cls.shared.chmod(0o755)
        packages.write(cls.shared)
        cls.name = "etcdd-test-" + uuid.uuid4().hex[:8]
        cls.addClassCleanup(image.remove, cls.name)
        try:
            image.run("docker", "run", "--name", cls.name, "--volume", f"{cls.shared}:/shared",
                      "--env", "DEBIAN_FRONTEND=noninteractive", image.base(), "sh", "-ec",
                      _INSTALL)
            image.run("docker", "commit", cls.name, cls.name)
        finally:
            image.run("docker", "rm", "--force", cls.name)
        image.run("docker", "network", "create", "--internal", cls.name)
        cls.addClassCleanup(image.run, "docker", "network", "rm", cls.name)

    def setUp(self):
        self.home = pathlib.Path(tempfile.mkdtemp(dir=self.shared))
        self.home.chmod(0o777)
        self.admin = self.home / "cluster/admin"
        self.machines = [
            self.container(*systemd_container.OPTIONS, "--volume", "/var/lib/etcdd",
                           command=systemd_container.BOOT) for _ in range(3)]
        addresses = [image.run("docker", "inspect", "--format",
                               "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", m)
                     for m in self.machines]
        self.endpoints = [f"{address}:2379" for address in addresses]
        for m in self.machines:
            self.on(m, "until systemctl -q is-active ssh; do sleep 0.2; done")
        self.desk = self.workstation()
        members = " ".join(f"m{number}={address}" for number, address in enumerate(addresses, 1))
        self.on(self.desk, f"etcddutl init {members} --backup-url file:///srv/archive\n"
                           "etcddutl cluster apply --yes --package /shared/etcdd_*.deb")

    def container(self, *options, command):
        name = image.run("docker", "run", "--detach", "--network", self.name, "--volume",
                         f"{self.shared}:/shared:ro", "--volume", f"{self.home}:/srv", "--workdir",
                         "/srv", *options, self.name, "sh", "-ec", command)
        self.addCleanup(image.run, "docker", "rm", "--force", "--volumes", name)
        return name

    def workstation(self):
        name = self.container("--cap-add", "NET_ADMIN", command="sleep infinity")
        self.on(name, "dpkg-deb --extract /shared/etcdd_*.deb /opt/etcdd\n"
                      "ln -s /opt/etcdd/usr/bin/etcddutl /usr/local/bin")
        return name

    @staticmethod
    def on(container, command):
        return image.run("docker", "exec", container, "timeout", "1800", "bash", "-ec", command)

    def connect(self, endpoint):
        return Admin(endpoint, self.admin)

    def archived_revision(self):
        """Writes a key, and returns its revision when the archive has it."""
        with self.connect(self.endpoints[0]) as client:
            revision = client.Put(api.PutRequest(key=b"greeting", value=b"hello"),
                                  timeout=member.PATIENCE_SECONDS).header.revision
        listing = "etcddutl backup list --env-file /etc/default/etcdd || true"
        await_archived(listed_by(self.on, self.machines[0], listing), revision, exactly=True,
                       seconds=1800, pause_seconds=1)
        return revision

    def assert_restored(self, writer, last_lost_revision):
        for endpoint in self.endpoints:
            with self.connect(endpoint) as client:
                self.assertEqual(client.get(b"greeting").kvs[0].value, b"hello")
                self.assertEqual(writer.lost(client), [
                    write for write in writer.acknowledged()
                    if write.revision <= last_lost_revision])

    def restore_under_writes(self, restore):
        """Calls `restore` with the command. Returns the longest time without a write."""
        revision = self.archived_revision()
        with CheckedWriter([self.endpoints], per_second=20, connect=self.connect) as writer:
            writer.wait_for(5)
            restore(f"{_RESTORE} --revision {revision}")
            writer.wait_for(5)
        self.assert_restored(writer, revision + 10**6)
        return writer.longest_gap()

    def test_a_second_run_finishes_after_the_link_is_cut(self):
        def restore(command):
            # The machines get no sign that the connections have ended.
            self.on(self.desk, f"{command} >said 2>&1 &\n"
                               "until grep -q '^Stop the members' said; do\n"
                               "  kill -0 $! || { cat said; exit 1; }; sleep 0.01\n"
                               "done\n"
                               "ip link set eth0 down")
            for m in self.machines:
                self.on(m, "test -e /etc/etcdd/.restore")
            self.assertIn("The cluster serves", self.on(self.workstation(), command))
        self.restore_under_writes(restore)

    def test_writes_go_on_after_a_small_and_a_large_restore(self):
        for name, size in _SIZES.items():
            image.run(self.build / "cmd/etcdd-bench/etcdd-bench", "load", "--keys",
                      str(size // _VALUE_BYTES), "--value-size", str(_VALUE_BYTES), "--endpoint",
                      self.endpoints[0], "--cacert", self.admin / "ca.crt", "--cert",
                      self.admin / "client.crt", "--key", self.admin / "client.key")
            outages = []
            for _ in range(_ROUNDS):
                outages.append(self.restore_under_writes(lambda text: self.on(self.desk, text)))
                self.on(self.machines[0],
                        "until etcddutl backup accept-loss --env-file /etc/default/etcdd; do\n"
                        "  sleep 1\n"
                        "done")
                for m in self.machines:
                    self.on(m, "rm -r /var/lib/etcdd/member.replaced.*")
            print(f"\n{name}: no writes for {statistics.median(outages):.1f} s, the median of",
                  ", ".join(f"{seconds:.1f}" for seconds in outages), flush=True)


if __name__ == "__main__":
    image.main()
