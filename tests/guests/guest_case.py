"""The base of the tests that follow the manual on guests."""

import contextlib
import os
import pathlib
import tempfile
import time
import unittest

import grpc
from google.protobuf import json_format

import api
import backup_case
import debian_packages
import guest
import guest_image
import member
from checked_writer import CheckedWriter
from manual import machine, page, reader

OPEN_PORT = ("ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379\n"
             "ETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.1:2379\n")
_PATIENT = "export ETCDCTL_DIAL_TIMEOUT=60s ETCDCTL_COMMAND_TIMEOUT=60s"
# Nobody answers the questions of `cluster`, and the guests are slow.
_TOOL = """#!/bin/sh
[ "$1" != cluster ] || set -- "$@" --timeout 10m --ssh-user "${{SSH_USER:-root}}"
case $2 in apply | restore) set -- "$@" --yes ;; esac
exec {} "$@"
"""


def _reply(name, output):
    """The message that etcdctl has printed among its warnings."""
    line, = (line for line in output.splitlines() if line.startswith('{"header"'))
    return json_format.Parse(line, api.message(name)(), ignore_unknown_fields=True)


class Desk(guest.Shell):
    """The administrator's workstation. It is the host, and keeps variables between commands."""

    name = "desk"

    def __init__(self):
        self.home = pathlib.Path(tempfile.mkdtemp(dir=machine.scratch()))
        (self.home / "etcdctl").symlink_to(reader.etcdctl())
        (self.home / "etcddutl").write_text(_TOOL.format(os.path.abspath(backup_case.utl_binary())))
        (self.home / "etcddutl").chmod(0o755)
        package = debian_packages.built()[0]
        (self.home / package.name).symlink_to(package)
        (self.home / ".env").write_text(f"PATH={self.home}:$PATH; {_PATIENT}\n")

    def _words(self, command):
        return ["bash", "-c", f"cd {self.home}; . ./.env\n"
                f"trap 'export -p >.env$$; mv .env$$ .env' EXIT\n{command}"]

    def put(self, key, value):
        """With put and get, the desk's etcdctl is a client for a CheckedWriter."""
        code, output = self.run(
            f"ETCDCTL_COMMAND_TIMEOUT=15s etcdctl put -w json {key.decode()} {value.decode()}")
        if code != 0:
            raise grpc.RpcError(output)
        return _reply("PutResponse", output)

    def get(self, key, range_end, limit):
        """Waits for an answer, which has the whole range."""
        del limit  # the key of a second page has a zero byte, which no argument can hold
        return _reply("RangeResponse",
                      self.insist(f"etcdctl get -w json {key.decode()} {range_end.decode()}"))

    @contextlib.contextmanager
    def writing(self):
        """Puts new keys during a `with` block."""
        with CheckedWriter.through([self], per_second=5) as writer:
            writer.wait_for(10, seconds=guest.PATIENCE_SECONDS)
            yield writer


class GuestTest(unittest.TestCase):
    def setUp(self):
        self.desk = Desk()

    def guest(self, name="m1"):
        new = guest.Guest(name, guest_image.build())
        self.addCleanup(self._remove, new)
        return new

    def _remove(self, m):
        if not m.folder.exists():  # the test has removed it
            return
        if os.environ.get("TRACE") and m.qemu.poll() is None:
            m.run("journalctl -u etcdd -n 25 | cut -c 1-400")
        m.remove()

    def prepare(self, m, files=None):
        """Copies the packages. apt gets a yes to its question, and etcdctl gets time."""
        m.write("/etc/apt/apt.conf.d/yes", 'APT::Get::Assume-Yes "true";\n')
        m.write(".bashrc", f"{_PATIENT} DEBIAN_FRONTEND=noninteractive\n")
        m.do("rm -f *.deb")
        m.copy(*(files or debian_packages.built()))
        return m

    def installed(self, settings=""):
        """m1 with the package. The desk's etcdctl reaches it. The member has not started yet."""
        m = self.prepare(self.guest())
        m.write("/etc/default/etcdd", OPEN_PORT + settings)
        m.do("printf '#!/bin/sh\\nexit 101' | install /dev/stdin /usr/sbin/policy-rc.d")
        m.do("dpkg --force-confold -i etcdd_*.deb && rm /usr/sbin/policy-rc.d")
        self.desk.do(f"export ETCDCTL_ENDPOINTS={m.ip}:2379")
        return m

    def nas(self):
        """An NFS server that exports /srv/a and /srv/b."""
        nas = self.guest("nas")
        nas.write("/etc/exports", "".join(
            f"/srv/{name} 10.0.0.0/24(rw,no_root_squash,no_subtree_check)\n" for name in "ab"))
        nas.do("mkdir /srv/a /srv/b && systemctl start nfs-server")
        return nas

    def mount_share(self, m):
        m.do("echo nas:/srv/a /mnt/backups nfs4 _netdev,nofail,retry=0 >>/etc/fstab")
        m.insist("mkdir -p /mnt/backups && mount /mnt/backups")

    def follow(self, path, heading, shell):
        """Types the commands below a heading, except those that build, and checks their output."""
        commands = [command for command in page.parse(page.read(path)) if command.heading == heading
                    and not command.text.startswith(("make ", "packaging/"))]
        self.assertTrue(commands, f"{path} has no commands below '{heading}'")
        for command in commands:
            over = member.deadline(guest.PATIENCE_SECONDS)
            while fault := command.fault(*(result := shell.run(command.text))):
                if over() or not reader.may_repeat(command.text, result[1]):
                    self.fail(f"{fault}\n{shell.name}$ {command.text}\n{result[1]}")
                time.sleep(5)

    def assert_greets(self, shell):
        self.assertEqual(shell.insist("etcdctl get greeting 2>/dev/null"), "greeting\nhello")


def main():
    """In place of unittest.main."""
    # These need the network.
    guest_image.build()
    debian_packages.previous()
    reader.etcdctl()
    guest.enter_namespaces()
    unittest.main(module="__main__", verbosity=2)
