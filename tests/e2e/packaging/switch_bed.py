#!/usr/bin/env python3
"""Containers with systemd, sshd and apt that run a user's etcd, and a workstation beside them.

The tests of the switch to etcdd use it. To try commands by hand:

    tests/e2e/run.py switch_bed up SETUP        # starts a cluster, and leaves it running
    tests/e2e/run.py switch_bed tools SETUP     # copies etcddutl and the package to the workstation
    tests/e2e/run.py switch_bed clients SETUP   # runs clients until Ctrl-C, and then checks them
    tests/e2e/run.py switch_bed down SETUP
"""

import argparse
import concurrent.futures
import functools
import hashlib
import ipaddress
import os
import pathlib
import re
import signal
import subprocess
import tempfile
import threading

import grpc

import api
import certificates
import image
import logins
import packages
import polling
import switch_clients
import systemd_container
from switch_setups import FROM_DEBIAN_13, SETUPS

PATIENCE_SECONDS = 120
COMMAND_SECONDS_MAX = 600
PACKAGE = "/root/etcdd.deb"  # on the workstation
_CLIENT_FILES = "/root/pki"
_LABEL = "etcdd-switch-bed"
# The machines reach no mirror, so they get all that the package of etcdd depends on or recommends.
_INSTALL = """apt-get update -qq
apt-get install -qq --no-install-recommends ca-certificates dbus iproute2 libcurl4 openssh-server \
  procps systemd
ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
echo 'StrictHostKeyChecking accept-new' >/root/.ssh/config
""" + FROM_DEBIAN_13.format(package="etcd-client")
# Gives the command a process group, as a terminal does, and sends it the signals named on stdin.
# It is killed when stdin ends, or has been silent for $1 seconds.
_WITH_SIGNALS = """set -m
bash -c "$0" </dev/null 2>&1 &
job=$!
set +m
{ while read -r -t "$1" signal; do kill "-$signal" -- "-$job"; done; kill -KILL -- "-$job"; } \
  <&0 >/dev/null 2>&1 &
wait $job 2>/dev/null
"""


def _prepared(parent, script):
    """The image that `script` makes of `parent`. Docker keeps it for later runs."""
    parent_id = image.run("docker", "image", "inspect", "--format", "{{.Id}}", parent)
    tag = "etcdd-switch:" + hashlib.sha256((parent_id + script).encode()).hexdigest()[:12]
    if not image.works("docker", "image", "inspect", tag):
        container = image.run("docker", "create", parent, "sh", "-ec",
                              "export DEBIAN_FRONTEND=noninteractive\n" + script)
        try:
            image.run("docker", "start", "--attach", container)
            image.run("docker", "commit", container, tag)
        finally:
            image.run("docker", "rm", "--force", container)
    return tag


@functools.cache
def _packages():
    folder = tempfile.TemporaryDirectory(prefix="etcdd-packages-")
    packages.write(folder.name)
    return folder


def _on_each(action, machines):
    with concurrent.futures.ThreadPoolExecutor() as threads:
        return list(threads.map(action, machines))


class Command:
    """A running command. Iterating gives the lines of its stdout and stderr as they come."""

    def __init__(self, container, text):
        self.output = ""
        self._process = subprocess.Popen(
            ["docker", "exec", "--interactive", container, "bash", "-c", _WITH_SIGNALS, text,
             str(COMMAND_SECONDS_MAX)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, bufsize=0)

    def __iter__(self):
        for line in map(bytes.decode, self._process.stdout):
            self.output += line
            yield line.rstrip()

    def send(self, name):
        """Sends a signal, such as INT, to the command and its children, unless it has ended."""
        try:
            self._process.stdin.write(f"{name}\n".encode())
        except BrokenPipeError:
            pass

    def wait(self):
        """Reads the rest of the output, and returns the exit code."""
        with self._process:
            self.output += self._process.stdout.read().decode()
        return self._process.returncode


class Machine:
    def __init__(self, bed_name, name, address):
        self.name = name
        self.address = address
        self.endpoint = f"{address}:2379"
        self.container = f"{bed_name}-{name}"

    def run(self, script, stdin=""):
        """Returns what the script prints. Raises AssertionError if it fails."""
        return image.run("docker", "exec", "--interactive", self.container, "timeout",
                         str(COMMAND_SECONDS_MAX), "bash", "-ec", script, input=stdin)

    def start(self, text):
        return Command(self.container, text)

    def append(self, files):
        """Appends each text to the file at its path."""
        self.run("bash -e", "".join(
            f"mkdir -p {os.path.dirname(path)}\ncat >>{path} <<'END'\n{text}END\n"
            for path, text in files.items()))

    def copy(self, source, path):
        image.run("docker", "cp", "--follow-link", source, f"{self.container}:{path}")

    def await_boot(self):
        self.run("until systemctl -q is-active ssh 2>/dev/null; do sleep 0.2; done")

    def reboot(self):
        """An orderly one. The kernel stays, and so do its boot id and its uptime."""
        image.run("docker", "restart", "--time", str(PATIENCE_SECONDS), self.container)
        self.await_boot()

    def cut_link(self):
        """The other machines get no sign that their connections have ended."""
        self.run("ip link set eth0 down")

    def mend_link(self):
        self.run("ip link set eth0 up")

    def journal(self):
        return self.run("journalctl --no-pager --lines 500")

    def servers(self):
        """The names of the running processes of etcd and etcdd."""
        return self.run("ps -e -o comm= | grep -xE 'etcdd?' || true").split()


class _Client(api.Client):
    def __init__(self, endpoint, credentials, timeout_seconds):
        self._credentials = credentials
        super().__init__(endpoint, timeout_seconds)

    def _open_channel(self, options):
        return grpc.secure_channel(self._endpoint, self._credentials, options=options)

    def log_in(self, user):
        self.metadata = logins.log_in(self, user, timeout=self.timeout_seconds)
        for method in api.METHODS.values():
            setattr(self, method.name, self._stub(method))


class Bed:
    """Docker holds all its state, so another process can attach to it by its name.

    The users root, app and patroni have logins.PASSWORD. app may use the keys that begin with its
    name, and patroni those below /service/. All containers share the folder /srv, for an archive.
    """

    def __init__(self, name, setup):
        self.name = name
        self.setup = setup
        self.machines = []
        self.desk = None
        self._scratch = tempfile.TemporaryDirectory(prefix="etcdd-switch-")
        self.client_files = pathlib.Path(self._scratch.name) / "pki"

    def up(self):
        common = _prepared(image.base("bookworm"), _INSTALL)
        installed = _prepared(common, self.setup.install) if self.setup.install else common
        self._create_network()
        self._name_machines()
        image.run("docker", "volume", "create", "--label", f"{_LABEL}={self.name}", self.name)
        self._create(self.desk, "--init", "--workdir", "/root", "--env",
                     f"ETCDCTL_USER=root:{logins.PASSWORD}", common, "sleep", "infinity")
        # Docker's own file system is slow, and renames directories unlike a disk's.
        disks = ["--volume", "/var/lib"]
        if self.setup.is_data_on_mount_point:
            disks += ["--volume", self.setup.data_dir]
        _on_each(lambda m: self._create(m, *systemd_container.OPTIONS, *disks, installed, "sh",
                                        "-ec", systemd_container.BOOT), self.machines)
        self._issue_certificates()
        self._fetch_client_files()
        _on_each(self._start_etcd, self.machines)
        with self.connect(self.machines[0], user=None) as client:
            polling.until("a first write", lambda: client.put(b"greeting", b"hello"),
                          PATIENCE_SECONDS, ignored=grpc.RpcError)
            logins.add_user(client, "patroni")
            client.RoleGrantPermission(logins.GrantPermissionRequest(name="patroni", perm={
                "permType": 2, "key": b"/service/", "range_end": b"/service0"}), timeout=20)
            logins.turn_on(client, "app")
        self.await_serving()

    def attach(self):
        self._name_machines()
        self._fetch_client_files()

    def down(self):
        """Removes whatever `up` has made, also if that has failed."""
        mine = "--quiet", "--filter", f"label={_LABEL}={self.name}"
        for kind, listing, removal in (("container", ["--all"], ["--force", "--volumes"]),
                                       ("volume", [], []), ("network", [], [])):
            if ids := image.run("docker", kind, "ls", *listing, *mine).split():
                image.run("docker", kind, "rm", *removal, *ids)
        self._scratch.cleanup()

    def install_tools(self):
        self.desk.copy(os.environ["ETCDDUTL_BINARY"], "/usr/local/bin/etcddutl")
        package, = pathlib.Path(_packages().name).glob("etcdd_*.deb")
        self.desk.copy(package, PACKAGE)

    def adopt_command(self):
        flags = (f" --cacert {_CLIENT_FILES}/ca.crt --cert {_CLIENT_FILES}/client.crt"
                 f" --key {_CLIENT_FILES}/client.key")
        return (f"etcddutl cluster adopt {self.machines[0].address}"
                f"{flags if self.setup.demands_client_certificates else ''}")

    def connect(self, machine, user="root", timeout_seconds=10):
        """Returns a client that has logged in, or raises grpc.RpcError."""
        names = ["ca.crt"]
        if self.setup.demands_client_certificates:
            names += ["client.key", "client.crt"]
        client = _Client(machine.endpoint, grpc.ssl_channel_credentials(
            *((self.client_files / name).read_bytes() for name in names)), timeout_seconds)
        try:
            if user:
                client.log_in(user)
        except grpc.RpcError:
            client.close()
            raise
        return client

    def await_serving(self):
        """Waits until each machine takes a write."""
        def write(machine):
            with self.connect(machine) as client:
                return client.put(b"probe", b"")

        for m in self.machines:
            polling.until(f"{m.name} serves", functools.partial(write, m), PATIENCE_SECONDS,
                          pause_seconds=0.3, ignored=grpc.RpcError)

    def machine_named_in(self, text):
        """The last one that the text names, or None."""
        by_word = {word: m for m in self.machines for word in (m.name, m.address)}
        named = [by_word[word] for word in re.findall(r"\w+(?:\.\w+)*", text) if word in by_word]
        return named[-1] if named else None

    def _subnet(self):
        return image.run("docker", "network", "inspect", "--format",
                         "{{(index .IPAM.Config 0).Subnet}}", self.name)

    def _create_network(self):
        """Addresses must survive a reboot. Docker fixes them only in a subnet that it was given."""
        create = "docker", "network", "create", "--internal", "--label", f"{_LABEL}={self.name}"
        image.run(*create, self.name)
        subnet = self._subnet()
        image.run("docker", "network", "rm", self.name)
        image.run(*create, "--subnet", subnet, self.name)

    def _name_machines(self):
        addresses = ipaddress.ip_network(self._subnet())
        self.desk = Machine(self.name, "desk", str(addresses[10]))
        self.machines = [Machine(self.name, f"m{number}", str(addresses[10 + number]))
                         for number in range(1, self.setup.size + 1)]

    def _create(self, machine, *arguments):
        image.run("docker", "run", "--detach", "--name", machine.container, "--hostname",
                  machine.name, "--label", f"{_LABEL}={self.name}", "--network", self.name, "--ip",
                  machine.address, "--cap-add", "NET_ADMIN", "--volume", f"{self.name}:/srv",
                  *arguments)

    def _issue_certificates(self):
        """No peer certificate names the workstation, and no machine has the key of a CA."""
        def read(folder, **paths):
            return {f"{folder}/{name}{os.path.splitext(path)[1]}": pathlib.Path(path).read_text()
                    for name, each in paths.items() for path in each}

        clients = certificates.Authority(self._scratch.name, "clients")
        peers = clients
        if self.setup.has_peer_ca:
            peers = certificates.Authority(self._scratch.name, "peers")
        for m in self.machines:
            names = f"DNS:{m.name},IP:{m.address}"
            m.append(read(self.setup.pki, ca=[clients.ca], **{"peer-ca": [peers.ca]},
                          server=clients.issue(m.name, names + ",IP:127.0.0.1"),
                          peer=peers.issue(m.name + "-peer", names)))
        # With passwords, etcd's gateway refuses a client certificate that has a common name.
        files = read(_CLIENT_FILES, ca=[clients.ca],
                     client=clients.issue("client", subject="/O=clients"))
        variables = {"ENDPOINTS": ",".join(f"https://{m.endpoint}" for m in self.machines),
                     "CACERT": f"{_CLIENT_FILES}/ca.crt", "CERT": f"{_CLIENT_FILES}/client.crt",
                     "KEY": f"{_CLIENT_FILES}/client.key"}
        files["/root/etcdctl.env"] = "".join(
            f"export ETCDCTL_{name}={value}\n" for name, value in variables.items())
        self.desk.append(files)
        self.desk.run("chmod 777 /srv")

    def _fetch_client_files(self):
        image.run("docker", "cp", f"{self.desk.container}:{_CLIENT_FILES}", self.client_files)

    def _start_etcd(self, machine):
        setup = self.setup
        if setup.release:
            machine.copy(setup.program(), "/usr/local/bin/etcd")
        addresses = {m.name: m.address for m in self.machines}
        machine.append(setup.files(setup.settings(machine.name, addresses)))
        machine.await_boot()
        if setup.is_data_on_mount_point:
            machine.run(f"mkdir -m 700 {setup.data_dir}/lost+found")
        machine.run(f"""rm /root/.ssh/id_ed25519
                        chmod 600 {setup.pki}/*.key
                        chown -R {setup.user}: {setup.pki}
                        install -d -m 700 -o {setup.user} -g {setup.user} {setup.data_dir}
                        systemctl daemon-reload
                        systemctl enable --now etcd || {{ journalctl -n 30 -u etcd; exit 1; }}""")


def _run_clients(bed):
    asked_to_stop = threading.Event()
    for number in signal.SIGINT, signal.SIGTERM:
        signal.signal(number, lambda *_: asked_to_stop.set())
    with switch_clients.Clients(bed) as clients:
        print(f"The clients run. Ctrl-C or `kill {os.getpid()}` checks and ends them.", flush=True)
        asked_to_stop.wait()
        print(f"The longest gap between writes was {clients.longest_gap():.2f} s.", flush=True)
        clients.check()
        print("No write or lease is lost, and a switchover works.")


def main():
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("action", choices=("up", "tools", "clients", "down"))
    parser.add_argument("setup", choices=SETUPS)
    arguments = parser.parse_args()
    bed = Bed(f"switch-{arguments.setup}", SETUPS[arguments.setup])
    if arguments.action == "down":
        bed.down()
    elif arguments.action == "up":
        bed.up()
        for m in bed.desk, *bed.machines:
            print(m.container, m.address)
        print(f"After `tools`, run: docker exec {bed.desk.container} {bed.adopt_command()}\n"
              f"The package is {PACKAGE}. /root/etcdctl.env has the variables for etcdctl.")
    else:
        bed.attach()
        (Bed.install_tools if arguments.action == "tools" else _run_clients)(bed)


if __name__ == "__main__":
    main()
