"""Stand-ins for the programs of a Debian machine: `system.py PROGRAM ARGUMENT...`. Each knows the
forms that the manual uses, and fails on others. system.sh has those that must start fast."""

import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
import time

_UNIT = pathlib.Path(__file__).resolve().parents[4] / "cmd/etcdd/etcdd.service"
_READY = "ready to serve client requests"


class Service:
    """etcdd as its unit says; etcd in the same way, under its own name. It is not restarted."""

    def __init__(self, name):
        self._unit = _UNIT.read_text("utf-8").replace("/etcdd\n", f"/{name}\n")
        self._unit = self._unit.replace("\\\n", " ")
        for drop_in in pathlib.Path(f"/etc/systemd/system/{name}.service.d").glob("*.conf"):
            self._unit += "".join(re.findall("(?m)^SupplementaryGroups=.*\n", drop_in.read_text()))
        self._pid_file = pathlib.Path(f"/run/{name}.pid")
        self.journal = pathlib.Path(f"/run/{name}.log")

    def _setting(self, key):
        return re.findall(rf"^{key}=-?(.*)", self._unit.replace("%H", os.uname().nodename), re.M)

    def runs(self):
        return self._pid_file.exists() and os.path.exists(f"/proc/{self._pid_file.read_text()}")

    def start(self, block):
        if not self.runs():
            self._spawn()
        while block and _READY not in self.journal.read_text("utf-8"):
            if not self.runs():
                sys.exit("the service failed")
            time.sleep(0.05)

    def _spawn(self):
        lines = self._setting("Environment")
        for file in map(pathlib.Path, self._setting("EnvironmentFile")):
            lines += file.read_text("utf-8").splitlines() if file.exists() else []
        variables = dict(line.split("=", 1) for line in lines if line and line[0] != "#")
        variables = {name: value.strip('"') for name, value in variables.items()}
        variables.setdefault("AWS_EC2_METADATA_DISABLED", "true")
        for line in self._setting("ExecStartPre"):
            words = shlex.split(line.lstrip("+").replace("$$", "$").replace("\\\\", "\\"))
            if subprocess.run(words, env=variables, check=False).returncode != 0:
                self._pid_file.write_text("0")
                sys.exit("the service failed")
        user, = self._setting("User")
        if not os.path.exists(variables["ETCD_DATA_DIR"]):
            os.mkdir(variables["ETCD_DATA_DIR"], 0o700)
            shutil.chown(variables["ETCD_DATA_DIR"], user, user)
        signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # leaves no zombie that seems to run
        with self.journal.open("w") as journal:
            stream = os.fstat(journal.fileno())
            variables["JOURNAL_STREAM"] = f"{stream.st_dev}:{stream.st_ino}"
            process = subprocess.Popen(self._setting("ExecStart"), env=variables, cwd="/",
                                       user=user, group=user, stdout=journal, stderr=journal,
                                       extra_groups=self._setting("SupplementaryGroups"),
                                       stdin=subprocess.DEVNULL)
        self._pid_file.write_text(str(process.pid))

    def stop(self):
        if self.runs():
            os.kill(int(self._pid_file.read_text()), signal.SIGTERM)
        while self.runs():
            time.sleep(0.05)
        self._pid_file.unlink(missing_ok=True)


def systemctl(verb, *words):
    *options, name = words
    if options == ["--now"]:
        verb, options = {"enable": "start", "disable": "stop"}[verb], []
    assert verb in ("start", "stop", "restart") and options in ([], ["--no-block"])
    if name == "kubelet":  # its restart leaves the pods alone
        assert verb == "restart"
        return
    if verb != "start":
        Service(name).stop()
    if verb != "stop":
        Service(name).start(block=not options)


def journalctl(*words):
    """As in the journal, a line without a priority in front counts as information."""
    lines = re.findall(r"^(?:<(\d)>)?(.+)", Service("etcdd").journal.read_text("utf-8"), re.M)
    if words[:3] == ("-u", "etcdd", "-n"):
        lines = lines[-int(words[3]):]
    else:
        assert words == ("-u", "etcdd", "-p", "warning")
        lines = [line for line in lines if int(line[0] or 6) <= 4]
    print(*(text for _, text in lines), sep="\n")


def apt_get(*words):
    """As the install script calls it. The script starts the member itself."""
    *options, package = (word for word in words
                         if word not in ("--allow-downgrades", "--reinstall", "--no-remove"))
    assert re.fullmatch("install --yes -o Dpkg::Options::=--force-confold(,confdef)?",
                        " ".join(options))
    assert "/" in package and os.path.isfile(package) and "ETCDD_DO_NOT_START" in os.environ
    Service("etcdd").journal.touch()
    if os.path.getsize(package):  # a test's package is empty, or a tar file of programs
        subprocess.run(["tar", "-xf", package, "-C", "/usr/local/bin"], check=True)


def make(target):
    """The real one, without the build."""
    os.execv("/usr/bin/make", ["make", "--old-file=server", "--old-file=release", target])


if __name__ == "__main__":
    globals()[sys.argv[1].replace("-", "_")](*sys.argv[2:])
