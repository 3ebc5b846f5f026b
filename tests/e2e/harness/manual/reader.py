"""The base of the tests that follow a page of the manual as a person would (README.md here)."""

import dataclasses
import functools
import os
import re
import shutil
import subprocess
import sys
import time
import unittest

import backup_case
import certificates
import member
import polling
from manual import machine, page

_SERVER = re.compile(r"(?:^|; |^(?:ETCD_\w+=\S+ )+)etcdd?(?: (?!--version)|$)|^make (run|cluster)")
_ONLY_LOOKS = re.compile(r"endpoint (health|status)|member list$|alarm list|^curl |^journalctl "
                         r"|^etcddutl migrate(?!.*--(run|finish))|^etcddutl backup list"
                         r"|^etcddutl (doctor|cluster status)$|^etcdctl member list +#"
                         r"|^systemctl status ")
# Within five seconds of the last change; before the member that is asked has heard of it; before a
# learner has caught up; a doubt of migrate-cluster that passes.
_TOO_EARLY = ("unhealthy cluster", "member ID is not provided", "in sync with leader",
              "ask again", "Ask again")
PEERS = ",".join(f"m{n}=http://10.0.0.{n}:2380" for n in (1, 2, 3))


def may_repeat(command, output):
    """Whether a person would type the command again after this output."""
    return _ONLY_LOOKS.search(command) or any(early in output for early in _TOO_EARLY)


@functools.cache
def built(release, name):
    """A program of that release of etcd."""
    return subprocess.check_output([page.ROOT / "tests/e2e/build_etcd.sh", release, name],
                                   text=True).strip()


def etcdctl():
    return os.environ.get("ETCDCTL_BINARY") or built("3.7.4", "etcdctl")


def flags(m):
    """Those of this machine's member in a cluster of m1, m2 and m3."""
    client, peer = f"http://{m.ip}:2379", f"http://{m.ip}:2380"
    return {"name": m.name, "listen-client-urls": client, "advertise-client-urls": client,
            "listen-peer-urls": peer, "initial-advertise-peer-urls": peer, "initial-cluster": PEERS}


def as_variables(settings):
    return "".join(f"ETCD_{flag.upper().replace('-', '_')}={value}\n"
                   for flag, value in settings.items())


def give_certificates(m, folder):
    """ca.crt, and a certificate with its key for server, peer and client."""
    authority = certificates.Authority(m.home)
    for name in "server", "peer", "client":
        authority.issue(name, f"IP:{m.ip}")
    shutil.copytree(authority.folder, m.path(folder), dirs_exist_ok=True)


class PageTest(unittest.TestCase):
    page = None  # its path
    not_run = {}  # the beginning of a command: why no test of this class runs it
    etcd_release = None  # of `etcd` and `etcdutl` on the machines

    @classmethod
    def setUpClass(cls):
        cls.commands = page.parse(page.read(cls.page))

    def setUp(self):
        self._machines = []

    def run(self, result=None):
        def count():
            return len(result.failures) + len(result.errors)
        before = count()
        super().run(result)
        for m in getattr(self, "_machines", []):
            if count() > before:
                print(m.last_log_lines())
            m.switch_off()

    @classmethod
    def programs(cls):
        programs = {"etcdd": member.etcdd_binary(), "etcddutl": backup_case.utl_binary(),
                    "etcdctl": etcdctl()}
        if cls.etcd_release:
            programs |= {name: built(cls.etcd_release, name) for name in ("etcd", "etcdutl")}
        return programs

    def machine(self, name):
        self._machines.append(machine.Machine(name, self.programs()))
        return self._machines[-1]

    def three(self, kind="m"):
        return [self.machine(f"{kind}{number}") for number in (1, 2, 3)]

    def clone(self):
        """A machine whose shell is in a clone with a release build."""
        m = self.machine("desk")
        for name in ("Makefile", "docker", "packaging", "packages.txt", "packages-libraries.txt",
                     "packages-test.txt"):
            m.path(name).symlink_to(page.ROOT / name)
        m.do("mkdir -p build/release/cmd && ln -s /usr/local/bin build/release/cmd/etcdd")
        return m

    def start_services(self, machines, unit="etcdd", more=""):
        """Makes them a cluster under systemd, with the key `greeting`. `more`: settings."""
        for m in machines:
            m.write(f"/etc/default/{unit}", as_variables(flags(m)) + more)
            m.do(f"systemctl start --no-block {unit}")
        for m in machines:
            m.do(f"systemctl start {unit}")
        m.insist(f"etcdctl --endpoints {m.ip}:2379 put greeting hello")

    def replace(self, m):
        """A new machine at the address of a lost one."""
        self._machines.remove(m)
        m.switch_off()
        for other in self._machines:  # they remember its hardware address
            other.do("ip neighbour flush all")
        return self.machine(m.name)

    def mount_share(self):
        """/mnt and /mnt/backups become shares of all machines that are made afterwards."""
        for place in "/mnt", "/mnt/backups":
            os.makedirs(place, exist_ok=True)
            subprocess.run(["mount", "-n", "-t", "tmpfs", "share", place], check=True)
            self.addCleanup(subprocess.run, ["umount", "-n", place], check=True)

    def init_cluster(self, options="--backup-url file:///mnt/backups/etcd", count=3):
        """The set-up that the guide assumes, with the key `greeting`. Returns the workstation,
        whose shell has the administrator's variables, and then the members' machines."""
        self.mount_share()
        desk = self.machine("desk")
        machines = [self.machine(f"m{number + 1}") for number in range(count)]
        desk.write("etcdd_1.deb", "")
        desk.do(f"etcddutl init {' '.join(f'{m.name}={m.ip}' for m in machines)} {options}")
        desk.do("etcddutl cluster apply --yes --package etcdd_1.deb")
        desk.do(". cluster/admin/etcdctl.env")
        desk.insist("etcdctl endpoint health")
        desk.insist("etcdctl put greeting hello")
        return desk, *machines

    def below(self, heading):
        """The commands and files between this heading and the next."""
        found = [command for command in self.commands if command.heading == heading]
        self.assertTrue(found, f"{self.page} has no commands below '{heading}'")
        return found

    def changed(self, heading, old, new):
        """The commands below a heading, with a replacement that the page asks for."""
        for command in self.below(heading):
            command.used = True
        return [dataclasses.replace(command, text=command.text.replace(old, new),
                                    printed=[line.replace(old, new) for line in command.printed])
                for command in self.below(heading)]

    def follow(self, commands, *machines, may_fail=False):
        """Types each command on all of the machines, and checks what it prints."""
        for command in commands if isinstance(commands, list) else [commands]:
            is_server = _SERVER.search(command.text)
            for m in machines:
                if is_server:
                    m.launch(command.text)
                else:
                    m.await_servers()
                    self._type(command, m, may_fail)
            command.used = True
        for m in machines:
            m.await_servers()

    def _type(self, command, m, may_fail):
        text = re.sub(r"^name=\S+ ip=\S+$", f"name={m.name} ip={m.ip}", command.text)
        over = member.deadline()
        while True:
            code, output = m.run(text)
            fault = command.fault(code, output, may_fail)
            if not fault or not may_repeat(text, output) or over():
                break
            time.sleep(0.25)
        if os.environ.get("TRACE"):
            print(f"{m.name}$ {text}\n{output}", flush=True)
        self.assertIsNone(fault, f"\n{m.name}$ {text}\n{output}")

    def content(self, file):
        """The text of a block that shows a file."""
        self.assertTrue(file.is_file, file.text)
        file.used = True
        return file.text

    def assert_logged(self, lines, log):
        """For a block that quotes a log: waits until each line of it is in that file."""
        for line in lines:
            quote = page.Command("", "", printed=[f"...{line.text.strip()}..."])
            polling.until(line.text, lambda quote=quote: not quote.fault(
                0, log.read_text("utf-8").replace('\\"', '"'), may_fail=True))
            line.used = True

    def assert_value(self, m, key, value, endpoint=None):
        """Waits until a read succeeds."""
        get = f"etcdctl get --print-value-only {key}"
        if endpoint:
            get = f"ETCDCTL_ENDPOINTS={endpoint} {get}"
        result = polling.until(get, lambda: m.run(get), holds=lambda result: result[0] == 0,
                               pause_seconds=0.1)
        self.assertEqual(result[1].splitlines()[-1:], [value])  # after warnings about retries


def _left_out(test):
    """Commands that were not run and have no reason, and reasons that have no command."""
    unused = [command.text for command in test.commands if not command.used]
    beginnings = tuple(test.not_run)
    return ([f"not run: {text}" for text in unused if not text.startswith(beginnings)] +
            [f"not_run names no unused command: {beginning}" for beginning in beginnings
             if not any(text.startswith(beginning) for text in unused)])


def main(test):
    """In place of unittest.main."""
    test.programs()  # builds them while there is a network
    machine.enter_namespaces()
    result = unittest.main(module="__main__", exit=False).result
    if not result.wasSuccessful():
        sys.exit(1)
    ran_all = len(sys.argv) == 1 and not result.skipped
    if ran_all and _left_out(test):
        sys.exit("\n".join(f"{test.page}: {line}" for line in _left_out(test)))
