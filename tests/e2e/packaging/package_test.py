#!/usr/bin/env python3
"""The Debian packages and the tarball on a fresh machine: a container of Debian with nothing but
its package manager and systemd."""

import os
import pathlib
import re
import shutil
import tempfile
import uuid

import backup_case
import case
import image
import packages
import released
import systemd_container
import tarball
from manual import page


class PackageTest(case.ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.folder = tempfile.mkdtemp(prefix="etcdd-packages-")
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        packages.write(cls.folder)
        for path in pathlib.Path(cls.folder).glob("*.deb"):
            path.rename(path.with_name(re.sub("_.*", ".deb", path.name)))
        cls.make_older()

    @classmethod
    def make_older(cls):
        """old.deb: the package with an earlier version, an earlier text of the settings, and the
        programs of the previous release."""
        # The sources may still have the version of that release.
        cls.old_version = f"{released.version()}~previous"
        tree = os.path.join(cls.folder, "old")
        image.run("dpkg-deb", "-R", os.path.join(cls.folder, "etcdd.deb"), tree)
        for name in "etcdd", "etcddutl":
            shutil.copy(released.program(name), f"{tree}/usr/bin/{name}")
        control = pathlib.Path(tree, "DEBIAN", "control")
        control.write_text(re.sub("(?m)^Version: .*", f"Version: {cls.old_version}",
                                  control.read_text("utf-8")), "utf-8")
        with open(os.path.join(tree, "etc/default/etcdd"), "a", encoding="utf-8") as settings:
            settings.write("# of an earlier version\n")
        image.run("dpkg-deb", "--root-owner-group", "-b", tree, os.path.join(cls.folder, "old.deb"))

    def setUp(self):
        self.machine = "etcdd-test-" + uuid.uuid4().hex[:8]
        self.addCleanup(image.run, "docker", "rm", "--force", self.machine)
        image.run("docker", "run", *systemd_container.OPTIONS, "--detach", "--name", self.machine,
                  "--volume", f"{self.folder}:/packages:ro", "--env",
                  "DEBIAN_FRONTEND=noninteractive", image.base(), "sh", "-ec",
                  systemd_container.BOOT)
        self.wait_for_boot()

    def wait_for_boot(self):
        self.on_machine("until systemctl -q is-active multi-user.target; do sleep 0.2; done")
        # That target does not wait for the member.
        self.on_machine("while systemctl list-jobs | grep -q etcdd; do sleep 0.2; done")

    def on_machine(self, command):
        return image.run("docker", "exec", self.machine, "bash", "-ec", command)

    def apt(self, arguments):
        return self.on_machine(f"apt-get -qq --no-install-recommends {arguments} 2>&1")

    def main_pid(self):
        return self.on_machine("systemctl show --value -p MainPID etcdd")

    def test_from_installation_to_purge(self):
        self.apt("install /packages/old.deb etcd-client")
        self.on_machine("etcdctl put k v")
        self.assertEqual(self.on_machine("stat -c '%U %a' /var/lib/etcdd"), "etcdd 700")
        old_pid = self.main_pid()

        # With a setting of the administrator's own, which an upgrade keeps.
        self.on_machine("echo ETCD_LOG_LEVEL=debug >>/etc/default/etcdd")
        self.apt("-o Dpkg::Options::=--force-confold install /packages/etcdd.deb")
        self.assertNotEqual(self.on_machine("dpkg-query -W -f '${Version}' etcdd"),
                            self.old_version)
        self.assertIn("ETCD_LOG_LEVEL=debug", self.on_machine("cat /etc/default/etcdd"))
        self.assertNotEqual(self.main_pid(), old_pid)
        self.assertEqual(self.on_machine("etcdctl get k"), "k\nv")

        image.run("docker", "restart", self.machine)
        self.wait_for_boot()
        self.assertEqual(self.on_machine("etcdctl get k"), "k\nv")

        self.apt("remove etcdd")
        self.assertEqual(self.main_pid(), "0")
        self.on_machine("! command -v etcdd && test -e /etc/default/etcdd")
        self.apt("install /packages/etcdd.deb")
        self.assertEqual(self.on_machine("etcdctl get k"), "k\nv")

        # Without an answer the data stays; with a yes it goes.
        self.apt("purge etcdd")
        self.on_machine("test -e /var/lib/etcdd/member && test ! -e /etc/default/etcdd")
        self.apt("install /packages/etcdd.deb")
        self.on_machine("echo etcdd etcdd/remove-data boolean true | debconf-set-selections")
        self.apt("purge etcdd")
        self.on_machine("test ! -e /var/lib/etcdd")

    def test_the_machine_s_side_of_the_cluster_command(self):
        script = (image.ROOT / "cmd/etcddutl/cluster/remote.sh").read_text("utf-8")
        image.run(backup_case.utl_binary(), "init", "m1=127.0.0.1", "--dir", f"{self.folder}/dir")
        install = "ETCDD_START=yes sh /packages/dir/m1/install.sh"
        self.on_machine("echo 'Dpkg::Options { --force-confnew; };' >/etc/apt/apt.conf.d/50local")
        self.on_machine(f"{install} /packages/etcdd.deb && grep ^ETCD_NAME=m1 /etc/default/etcdd")
        self.on_machine("install /bin/false /usr/local/bin/etcddutl")  # as from an earlier tarball
        self.on_machine(script + "run_tool --help && rm /usr/local/bin/etcddutl")

        self.on_machine("ln -s /lib/systemd/system/etcdd.service /etc/systemd/system/own.service")
        self.on_machine(script + "stop_member; test -L /etc/systemd/system/own.service")
        self.on_machine("systemd-run -p Wants=etcdd.service -p After=etcdd.service true")
        self.assertEqual(self.main_pid(), "0")
        self.on_machine("systemctl enable --now etcdd")
        self.assertNotEqual(self.main_pid(), "0")

        unit = "/usr/local/lib/systemd/system/etcdd.service"  # as from `make install`
        self.on_machine(f"install -D /lib/systemd/system/etcdd.service {unit} && "
                        f"sed -i s,/usr/bin/,/usr/local/bin/, {unit} && systemctl daemon-reload")
        self.assertIn("the service runs /usr/local/bin/etcdd",
                      self.on_machine(f"! {install} /packages/etcdd.deb 2>&1"))
        self.on_machine("printf '#!/bin/sh\\nexec /usr/bin/etcdd\\n' >/usr/local/bin/etcdd && "
                        f"chmod +x /usr/local/bin/etcdd && {install} /packages/etcdd.deb")
        self.on_machine("cp /usr/bin/etcdd /opt && sed -i s,/usr/bin,/opt, /usr/local/bin/etcdd && "
                        "systemctl restart etcdd")
        self.assertIn("Warning: the package does not replace /opt/etcdd",
                      self.on_machine(f"{install} /packages/etcdd.deb"))
        self.on_machine("sed -i s,/opt,/usr/bin, /usr/local/bin/etcdd && systemctl restart etcdd")
        self.assertNotIn("does not replace", self.on_machine(f"{install} /packages/etcdd.deb"))
        self.on_machine(f"rm {unit} /usr/local/bin/etcdd && systemctl daemon-reload")

        # A member whose stop has failed.
        self.on_machine("mkdir -p /run/systemd/system/etcdd.service.d && cd $_ && "
                        r"printf '[Service]\nExecStop=/bin/false\n' >stop.conf")
        self.on_machine(script + "stop_member; systemctl is-failed etcdd")
        self.on_machine(install)
        self.assertNotEqual(self.main_pid(), "0")

    def test_the_page_s_way_from_debian_s_etcd(self):
        self.apt("install etcd-server etcd-client")
        self.on_machine("etcdctl put k v")
        self.apt("install /packages/old.deb")
        self.on_machine("! systemctl is-enabled etcdd")
        # As the package of 1.1.0 leaves it: enabled, and without the guard.
        self.on_machine("rm /etc/systemd/system/etcdd.service.d/beside-etcd.conf; "
                        "systemctl enable etcdd")
        self.apt("install /packages/etcdd.deb")
        self.on_machine("systemctl stop etcd && ! systemctl is-enabled etcdd")
        self.on_machine("! systemctl start etcdd")
        settings, switch = page.switch_by_hand()
        self.on_machine(settings)
        self.on_machine(switch)
        self.on_machine(f"! ({switch}) && systemctl is-active etcdd")
        self.apt("remove etcdd")
        self.apt("install /packages/etcdd.deb")
        image.run("docker", "restart", self.machine)
        self.wait_for_boot()
        self.on_machine("systemctl is-active etcdd && ! systemctl is-active etcd")
        self.assertEqual(self.on_machine("etcdctl get k"), "k\nv")

    def test_the_page_s_way_from_the_tarball(self):
        for path in tarball.path(), tarball.path().with_name("SHA256SUMS"):
            shutil.copy(path, self.folder)
        self.on_machine("cp /packages/*.tar.gz /packages/SHA256SUMS .")
        architecture = self.on_machine("dpkg --print-architecture")
        for command in page.parse(page.read("docs/install.md")):
            if (command.heading in ("From the tarball", "Run it under systemd")
                    and not command.text.startswith("make")):
                output = self.on_machine(command.text.replace("amd64", architecture))
                self.assertIsNone(command.fault(0, output), command.text)
        image.run("docker", "restart", self.machine)
        self.wait_for_boot()
        self.assertEqual(self.on_machine("etcdctl get greeting"), "greeting\nhello")

        # An upgrade replaces an older unit, and keeps the operator's drop-in.
        unit = "/etc/systemd/system/etcdd.service"
        self.on_machine(f"printf '[Service]\\nEnvironment=FROM_OLD_UNIT=1\\n' >>{unit}; "
                        f"mkdir -p {unit}.d; "
                        f"printf '[Service]\\nEnvironment=FROM_DROP_IN=1\\n' >{unit}.d/own.conf; "
                        "systemctl daemon-reload")
        old_pid = self.main_pid()
        _, difference, _ = (self.on_machine(command.text.replace("amd64", architecture))
                            for command in page.parse(page.read("docs/reference/by-hand.md"))
                            if command.heading == "With the tarball")
        self.assertIn("< Environment=FROM_OLD_UNIT", difference)
        self.assertNotEqual(self.main_pid(), old_pid)
        loaded = self.on_machine("systemctl show -p Environment etcdd")
        self.assertEqual(re.findall(r"FROM_\w+", loaded), ["FROM_DROP_IN"])
        self.on_machine(f"grep FROM_OLD_UNIT {unit}.~1~")
        self.assertEqual(self.on_machine("etcdctl get greeting"), "greeting\nhello")

    def test_names_of_etcd_and_the_unit(self):
        self.apt("install /packages/etcdd.deb")
        self.apt("install etcd-server")
        self.on_machine("systemctl stop etcd && systemctl restart etcdd")
        self.apt("install /packages/etcd-is-etcdd.deb")
        self.on_machine("systemctl is-active etcdd")
        self.on_machine("systemctl restart etcd && systemctl is-active etcdd")
        self.assertIn("etcdd Version", self.on_machine("etcd --version"))
        self.assertIn("etcdutl version", self.on_machine("etcdutl version"))
        self.on_machine("! dpkg-query -W -f '${Status}' etcd-server | grep -q '^install ok'")
        for name in "etcdd", "etcd":
            verify = f"systemd-analyze --man=no verify {name}.service 2>&1"
            self.assertEqual(self.on_machine(verify), "")
        self.apt("remove etcd-is-etcdd")
        self.on_machine("! systemctl cat etcd && systemctl is-active etcdd")


if __name__ == "__main__":
    image.main()
