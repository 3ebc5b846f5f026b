"""Debian machines under qemu. A bridge in the test's own network namespace joins them, and no route
leads out of it."""

import os
import pathlib
import socket
import subprocess
import tempfile
import time

import guest_image
import member
import polling
from manual import machine

# An emulated machine is 10 to 25 times slower than its host, and the host may be busy.
PATIENCE_SECONDS = 900
_COMMAND_SECONDS = 3 * PATIENCE_SECONDS  # one command may change three machines in turn
_KERNEL_FLAGS = "console=ttyS0 mitigations=off cryptomgr.notests net.ifnames=0 quiet"


def _run(*words):
    subprocess.run([str(word) for word in words], check=True)


def enter_namespaces():
    """Runs the calling program anew in namespaces, and returns only there, at the address
    10.0.0.100. All its processes end with it. `ssh` and `scp` on its PATH reach the guests."""
    machine.enter_namespaces()
    _run("ip", "link", "set", "lo", "up")
    # Without an address of its own, a bridge changes its address when a guest comes or goes.
    _run("ip", "link", "set", "hub", "address", "52:54:00:00:01:00")
    _run("ip", "address", "add", guest_image.ADDRESSES["desk"] + "/24", "dev", "hub")
    scratch = machine.scratch()
    (scratch / "ssh_config").write_text(f"Include {scratch}/*.ssh\n")
    (scratch / "bin").mkdir()
    for name in "ssh", "scp":
        program = scratch / "bin" / name
        program.write_text(f'#!/bin/sh\nexec /usr/bin/{name} -F {scratch}/ssh_config "$@"\n')
        program.chmod(0o755)
    os.environ["PATH"] = f"{scratch}/bin:{os.environ['PATH']}"


class Shell:
    """A place where commands run. A subclass gives `name` and `_words`."""

    def run(self, command, stdin=""):
        """(exit code, output)"""
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            done = subprocess.run(self._words(command), input=stdin, text=True, stdout=output,
                                  stderr=output, timeout=_COMMAND_SECONDS, check=False)
            output.seek(0)
            text = output.read().strip()
        if os.environ.get("TRACE"):
            print(f"{time.strftime('%X')} {self.name}$ {command}\n{text}".strip(), flush=True)
        return done.returncode, text

    def do(self, command, stdin=""):
        """The output of a command that must succeed."""
        code, output = self.run(command, stdin)
        assert code == 0, f"{self.name}: exit code {code}: {command}\n{output}"
        return output

    def insist(self, command, seconds=PATIENCE_SECONDS):
        """Repeats a command until it succeeds, and returns its output."""
        return polling.until(f"{self.name}: {command}", lambda: self.run(command), seconds,
                             holds=lambda result: result[0] == 0, pause_seconds=3)[1]


class Guest(Shell):
    """It boots in the background; the first command waits. /dev/vdb is an empty disk."""

    def __init__(self, name, image, memory_mib=1536):
        self.name = name
        self.ip = guest_image.ADDRESSES[name]
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix=name, dir=machine.scratch()))
        self._image = image
        self._memory_mib = memory_mib
        _run("qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", image / "disk",
             self.folder / "vda")
        _run("qemu-img", "create", "-q", "-f", "qcow2", self.folder / "vdb", "2G")
        (machine.scratch() / f"{name}.ssh").write_text(f"""Host {name} {self.ip}
            HostName {self.ip}
            User root
            IdentityFile {image}/key
            BatchMode yes
            StrictHostKeyChecking no
            UserKnownHostsFile /dev/null
            LogLevel error
            KexAlgorithms curve25519-sha256
            ControlMaster auto
            ControlPath {self.folder}/%r
            ControlPersist yes\n""")
        _run("ip", "tuntap", "add", name, "mode", "tap")
        _run("ip", "link", "set", name, "up", "master", "hub")
        self.power_on()

    def power_on(self):
        self._is_up = False
        mac = f"52:54:00:00:00:{int(self.ip.rpartition('.')[2]):02x}"
        self.qemu = subprocess.Popen([
            "qemu-system-x86_64", "-machine", "q35", "-accel", "tcg,thread=single", "-nodefaults",
            "-cpu", "Nehalem,+aes,+pclmulqdq", "-m", str(self._memory_mib), "-display", "none",
            "-no-reboot", "-kernel", self._image / "kernel", "-initrd", self._image / "initrd",
            "-append", f"{_KERNEL_FLAGS} systemd.hostname={self.name}",
            # The host does not crash, so it need not sync.
            "-drive", "file=vda,if=virtio,cache=unsafe",
            "-drive", "file=vdb,if=virtio,cache=unsafe",
            "-netdev", f"tap,id=net,ifname={self.name},script=no,downscript=no",
            "-device", f"virtio-net-pci,netdev=net,mac={mac},romfile=", "-device", "virtio-rng-pci",
            "-serial", "file:console"], cwd=self.folder, stdin=subprocess.DEVNULL)

    def await_boot(self):
        """Returns when ssh works. Other services may still be starting."""
        over = member.deadline(PATIENCE_SECONDS)
        while not self._is_up:
            assert self.qemu.poll() is None and not over(), (
                f"{self.name} does not boot\n" + (self.folder / "console").read_text("latin-1"))
            try:
                socket.create_connection((self.ip, 22), timeout=5).close()
                self._is_up = True
            except OSError:
                time.sleep(1)

    def _words(self, command):
        self.await_boot()
        return ["ssh", self.name, command]

    def write(self, path, text):
        self.do(f"mkdir -p $(dirname {path}) && cat >{path}", stdin=text)

    def copy(self, *files, to=""):
        """From the host; by default into root's home, where commands run."""
        self.await_boot()
        _run("scp", "-qr", *files, f"{self.name}:{to}")

    def cut_power(self):
        """The guest loses its page cache, but no write that has reached its disk."""
        self.qemu.terminate()
        self._await_end()

    def reboot(self):
        self.run("systemctl reboot")
        self._await_end()
        self.power_on()

    def _await_end(self):
        self.qemu.wait(PATIENCE_SECONDS)
        for user in "root", "alice":
            subprocess.run(["ssh", "-O", "exit", f"{user}@{self.name}"], capture_output=True,
                           check=False)

    def remove(self):
        self.cut_power()
        _run("ip", "link", "delete", self.name)
        (machine.scratch() / f"{self.name}.ssh").unlink()
        _run("rm", "-r", self.folder)
