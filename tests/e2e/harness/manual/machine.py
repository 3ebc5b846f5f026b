"""Machines for the commands of the manual: each has namespaces of its own, an address from
10.0.0.1 on, and one shell. A bridge in the test's own network namespace joins them, so nothing that
they send reaches the real machine or its network.
"""

import os
import pathlib
import pty
import re
import select
import signal
import subprocess
import sys
import tempfile

import member
import polling

_HERE = pathlib.Path(__file__).resolve().parent
_SCRATCH = "ETCDD_MANUAL_SCRATCH"
_STAND_INS = {"system.sh": ("systemctl", "journalctl", "apt-get", "ssh", "scp", "make"),
              "kubernetes.py": ("kubelet", "crictl", "ctr")}
_ADDRESSES = {"desk": "10.0.0.100", **{f"{kind}{number}": f"10.0.0.{number}"
                                       for kind in ("m", "cp") for number in range(1, 5)}}
_SERVES = re.compile("ready to serve client requests|ready to proxy client requests|"
                     "started gRPC proxy|Three members serve")
_ANSWERS = {r"[Pp]assword.*: $": "secret", r"Type yes to go on: $": "yes"}
_ENDED = "\nended with "
_COMMAND_SECONDS = 300
SKIPPED = 77


def _run(*words):
    subprocess.run([str(word) for word in words], check=True)


def scratch():
    return pathlib.Path(os.environ[_SCRATCH])


def enter_namespaces():
    """Runs the calling program anew in namespaces, and returns only there. All its processes and
    mounts end with it."""
    if _SCRATCH in os.environ:
        _run("ip", "link", "add", "hub", "up", "type", "bridge")
        (scratch() / "etc").mkdir()
        _run("mount", "--bind", "-o", "ro", "/etc", scratch() / "etc")
        return
    unshare = ["unshare", "--mount", "--net", "--pid", "--mount-proc", "--kill-child"]
    if subprocess.run([*unshare, "true"], capture_output=True, check=False).returncode != 0:
        print("no right to make namespaces")
        sys.exit(SKIPPED)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    with tempfile.TemporaryDirectory(prefix="etcdd-manual-") as folder:
        os.chmod(folder, 0o755)
        # The shell is the first process there, which collects the orphans.
        ran = subprocess.run([*unshare, "sh", "-c", '"$@"; exit $?', "sh", *sys.orig_argv],
                             env={**os.environ, _SCRATCH: folder}, check=False)
    sys.exit(ran.returncode)


class Machine:
    """`programs`: {name: path}, installed in /usr/local/bin. The shell begins in `home`."""

    def __init__(self, name, programs):
        self.name = name
        self.ip = _ADDRESSES[name]
        self._folder = pathlib.Path(tempfile.mkdtemp(prefix=name, dir=scratch()))
        self._folder.chmod(0o755)
        self.home = self._folder / "home"
        self._logs = []
        self._starting = []
        self._lay_out_files()
        self._keyboard, self._terminal = pty.openpty()
        self._shell = subprocess.Popen(
            ["unshare", "--mount", "--net", "--uts", "bash"], cwd=self.home, bufsize=0,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            pass_fds=[self._terminal],
            env={"PATH": "/usr/local/bin:/usr/sbin:/usr/bin", "HOME": str(self.home),
                 "MACHINES": str(scratch()), "PYTHONDONTWRITEBYTECODE": "1",
                 "AWS_EC2_METADATA_DISABLED": "true"})
        self.do(f"hostname {name} && ip link set lo up")
        # No outgoing connection of this namespace may take a port that a page uses later.
        self.do("echo 42379-42381,52379-52381 > /proc/sys/net/ipv4/ip_local_reserved_ports")
        self._network = os.readlink(f"/proc/{self._shell.pid}/ns/net")
        for host in name, self.ip:
            (scratch() / f"{host}.pid").write_text(str(self._shell.pid))
        cable = f"to{self._shell.pid}"
        _run("ip", "link", "add", cable, "up", "master", "hub", "type", "veth", "peer", "eth0",
             "netns", self._shell.pid)
        self.do(f"ip address add {self.ip}/24 dev eth0 && ip link set eth0 up")
        for place in "/usr/local/bin", "/var/lib", "/run", "/etc":
            self.do(f"mount -n --bind {self.path(place)} {place}")
        for program, path in programs.items():
            self.install(program, path)

    def _lay_out_files(self):
        for folder in "home", "usr/local/bin", "var/lib", "run", "etc/default":
            (self._folder / folder).mkdir(parents=True)
        own = {"passwd": "root:x:0:0::/:/bin/sh\netcdd:x:379:379::/:/bin/false\n",
               "group": "root:x:0:\netcdd:x:379:\n",
               "hosts": "127.0.0.1 localhost\n" + "".join(
                   f"{ip} {name}\n" for name, ip in _ADDRESSES.items())}
        for name, text in own.items():
            self.write(f"/etc/{name}", text)
        for name in "alternatives", "ld.so.cache", "nsswitch.conf", "ssl":
            self.path(f"/etc/{name}").symlink_to(scratch() / "etc" / name)
        for script, names in _STAND_INS.items():
            interpreter = sys.executable if script.endswith(".py") else "/bin/sh"
            for name in names:
                self.write(f"/usr/local/bin/{name}",
                           f'#!/bin/sh\nexec {interpreter} {_HERE / script} {name} "$@"\n',
                           0o755)

    def renumber(self, ip):
        """Gives the machine another address in place of its own."""
        self.do(f"ip address del {self.ip}/24 dev eth0 && ip address add {ip}/24 dev eth0")
        (scratch() / f"{self.ip}.pid").rename(scratch() / f"{ip}.pid")
        self.ip = ip

    def path(self, path):
        """Where the test finds a file of this machine."""
        return self._folder / path[1:] if path.startswith("/") else self.home / path

    def write(self, path, text, mode=0o644):
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(text, "utf-8")
        self.path(path).chmod(mode)

    def hide_programs_from_ssh(self):
        """As in a container, root cannot see which program a process of another user runs."""
        self.write("/usr/local/bin/sh",
                   '#!/bin/sh\nexec setpriv --bounding-set -sys_ptrace /bin/sh "$@"\n', 0o755)

    def install(self, name, program):
        """Makes it /usr/local/bin/NAME; with a slash, that path. A mount, not a link: the user
        etcdd may have no way to the original."""
        place = name if "/" in name else f"/usr/local/bin/{name}"
        self.write(place, "")
        self.do(f"mount -n --bind -o ro {os.path.abspath(program)} {place}")

    def install_copy(self, name, program):
        """Replaces /usr/local/bin/NAME with a file that a package can replace in turn."""
        place = f"/usr/local/bin/{name}"
        self.do(f"umount -n --lazy {place} && install {program} {place}")

    def run(self, command):
        """(exit code, output). Answers questions for a password or a yes."""
        self._shell.stdin.write(
            f"{{ {command}\n}} <&{self._terminal}; printf '{_ENDED}%s\\n' $?\n".encode())
        output = ""
        over = member.deadline(_COMMAND_SECONDS)
        while not (end := re.search(_ENDED + r"(\d+)\n", output)):
            assert not over(), f"{self.name}: does not end: {command}\n{output}"
            if select.select([self._shell.stdout], [], [], 1)[0]:
                piece = os.read(self._shell.stdout.fileno(), 1 << 16)
                assert piece, f"{self.name}: the shell ended at: {command}\n{output}"
                output += piece.decode(errors="replace")
            for question, answer in _ANSWERS.items():
                if re.search(question + r"\Z", output[-200:]):
                    os.write(self._keyboard, f"{answer}\n".encode())
                    output += "\n"
        return int(end[1]), output[:end.start()]

    def do(self, command):
        """The output of a command that must succeed."""
        code, output = self.run(command)
        assert code == 0, f"{self.name}: {command}\n{output}"
        return output

    def insist(self, command):
        """Repeats a command until it succeeds, as while members elect a leader."""
        polling.until(f"{self.name}: {command}", lambda: self.run(command),
                      holds=lambda ended: ended[0] == 0, pause_seconds=0.1)

    def start(self, command):
        """Runs a command in another terminal; returns the file with its output."""
        log = self._folder / f"terminal{len(self._logs)}.log"
        log.touch()
        self._logs.append(log)
        self.do(f"({command}\nprintf '{_ENDED}%s\\n' $?) >>{log} 2>&1 </dev/null &")
        return log

    def launch(self, command):
        """Starts a server, for which await_servers waits."""
        self._starting.append((command, self.start(command)))

    def await_servers(self):
        while self._starting:
            command, log = self._starting.pop()
            polling.until(command, lambda log=log: _SERVES.search(text := log.read_text("utf-8"))
                          or _ENDED in text)
            assert _ENDED not in log.read_text("utf-8"), f"{self.name}: has ended: {command}"

    def serve(self, command):
        """Returns, once the server serves, the file with its output."""
        self.launch(command)
        self.await_servers()
        return self._logs[-1]

    def _processes(self):
        """{pid: words of the command line} of those that run on this machine."""
        found = {}
        for process in pathlib.Path("/proc").glob("[0-9]*"):
            try:
                if os.readlink(process / "ns/net") == self._network:
                    found[int(process.name)] = (process / "cmdline").read_text().split("\0")
            except (FileNotFoundError, ProcessLookupError, PermissionError):
                pass  # Linux answers EACCES for the link of a process that has just ended.
        return found

    def servers(self, text=""):
        """The pids of etcdd and etcd with this text in their command line."""
        return [pid for pid, words in self._processes().items()
                if os.path.basename(words[0]) in ("etcd", "etcdd") and text in " ".join(words)]

    def end(self, text="", by=signal.SIGTERM):
        """Stops those servers, and waits until their files and ports are free."""
        pids = self.servers(text)
        assert pids, f"{self.name}: no server with '{text}'"
        for pid in pids:
            os.kill(pid, by)
        polling.until("the end of a server",
                      lambda: not any(os.path.exists(f"/proc/{p}") for p in pids))

    def last_log_lines(self):
        logs = [*self._logs, *self.path("/run").glob("*.log")]
        return "".join(f"\n--- {self.name}, {log.name}\n{log.read_text('utf-8')[-2500:]}"
                       for log in logs)

    def switch_off(self):
        # Closed sockets keep a namespace alive, and it would answer at the next machine's address.
        _run("ip", "link", "delete", f"to{self._shell.pid}")
        while processes := self._processes():
            for pid in processes:
                try:
                    os.kill(pid, signal.SIGKILL)
                except ProcessLookupError:
                    pass
        self._shell.communicate()
        os.close(self._keyboard)
        os.close(self._terminal)
