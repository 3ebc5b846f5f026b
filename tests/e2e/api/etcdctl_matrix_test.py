"""What etcdctl_test and etcdctl_auth_test leave of etcdctl: the long script as root over TLS, and
the commands that concern several members, on clusters of three; beside the installed etcd.

Every command and every flag that `etcdctl` names must be in one of the scripts, or be listed here
with the reason.
"""

import re
import subprocess
import unittest
from concurrent.futures import ThreadPoolExecutor

import api
import case
import member
import polling
from chaos_case import STEADY_TICKS
from etcdctl import Etcdctl, Result
from etcdctl_auth_test import AuthScript, tls_sides
from etcdctl_test import FORMATS, Script

_ROOT = ("--user", "root:secret")
# Commands and flags that are not run here, and why.
_ELSEWHERE = {
    "check": "check_perf_test", "snapshot": "backup_test", "make-mirror": "etcdctl_test",
    "completion": "asks no server", "help": "asks no server", "version": "asks no server",
    "migrate": "works on a stopped member of etcd 2", "defrag --data-dir": "on a stopped etcd",
    "watch --progress-notify": "prints nothing of it",
}
# Of every command; what they do happens before a server is asked.
_CLIENT_SIDE = {"help", "debug", "discovery-srv", "discovery-srv-name", "insecure-discovery",
                "insecure-skip-tls-verify", "insecure-transport", "keepalive-time",
                "keepalive-timeout", "dial-timeout", "command-timeout", "endpoints"}


class RootScript(Script):
    """While authentication is on."""

    def raise_no_space(self):
        with api.Client(self.of.endpoint) as client:
            login = client.Authenticate(
                api.message("AuthenticateRequest")(name="root", password="secret"), timeout=20)
            token = [("token", login.token)]
            status = client.Status(api.StatusRequest(), timeout=20, metadata=token)
            client.Alarm(api.AlarmRequest(action=1, memberID=status.header.member_id, alarm=1),
                         timeout=20, metadata=token)


class Recorder(Etcdctl):
    """Only takes note of the commands."""

    def run(self, *arguments, **_):
        self.used.append(arguments)
        return Result(0, "", "")

    def begin(self, *arguments):
        self.used.append(arguments)
        return self

    def lines(self, _):
        return []

    def end(self):
        return None


class ClusterScript(Script):
    """Commands that say something about each of three members."""

    # What is measured, or counted from the start on.
    _MEASURED = [
        (re.compile(r'"(dbSize|dbSizeInUse|leader|raftIndex|raftTerm|raftAppliedIndex|cluster_id|'
                    r'member_id|raft_term|hash)":\d+'), r'"\1":N'),
        (re.compile(r'"(\w+)" : ("?[1-9][0-9.]*"?)$', re.M), r'"\1" : N'),
        (re.compile(r"\b3\.\d\.\d+\b"), "VERSION"),
        (re.compile(r"\b[0-9.]+ [kM]?B\b"), "SIZE"),
        # In sentences etcdctl pads those that begin with zeros.
        (re.compile(r"(?<= ) *\b[0-9a-f]{12,16}\b|\b[0-9a-f]{12,16}\b"), "ID"),
        (re.compile(r"ENDPOINT, \d+$", re.M), "ENDPOINT, HASH"),
        (re.compile(r"(true|false), (true|false), \d+, \d+, \d+,"), r"\1, \2, T, I, A,"),
        (re.compile(r"\b[0-9.]+(µs|ms|s)\b"), "TIME"),
        (re.compile(r'"name":"m\d"'), '"name":"M"'),
        (re.compile(r"(?<=[|]) +|[ -]+(?=[|+])"), ""),
        (re.compile(r"(?<=[|])\d+(?=[|])"), "N"),
    ]

    def run(self, *arguments, stdin=""):
        """Lines are sorted: members come in the order of their ids, or of their answers."""
        result = super().run(*arguments, stdin=stdin)
        what, (code, *texts) = self.notes.pop()
        for pattern, replacement in self._MEASURED:
            texts = [pattern.sub(replacement, text) for text in texts]
        what = re.sub(r"127\.0\.0\.1:\d+", "ENDPOINT", what)
        self.notes.append((what, (code, *(sorted(text.splitlines()) for text in texts))))
        return result

    def ids(self):
        return [line.split(", ")[0] for line in self.ctl.run("member", "list").out.splitlines()]

    def leader(self):
        for line in self.ctl.run("endpoint", "status").out.splitlines():
            if line.split(", ")[4] == "true":
                return line.split(", ")[1]
        return None

    def catch_up(self):
        """Waits until all members have applied the last change: status and lists are local."""
        for endpoint in self.ctl.endpoint.split(","):
            polling.until(f"a read at {endpoint}", lambda at=endpoint: Etcdctl(at).run("get", "k"),
                          holds=lambda result: result.code == 0)

    def everything(self):
        self.run("put", "k", "v")
        self.catch_up()
        for command in (["endpoint", "status"], ["endpoint", "health"], ["endpoint", "hashkv"]):
            for form in (*FORMATS, "table"):
                self.run(*command, "-w", form)
                self.run(*command, "--cluster", "-w", form)
        self.run("endpoint", "hashkv", "--rev", "2")
        self.run("endpoint", "hashkv", "--rev", "99")
        self.run("defrag")
        self.run("defrag", "--cluster")
        leader = self.leader()
        follower = next(name for name in self.ids() if name != leader)
        self.run("move-leader", follower)
        self.catch_up()
        self.run("move-leader", follower)
        self.run("move-leader", "123")
        for form in (*FORMATS, "table"):
            self.run("member", "list", "-w", form)
        # A learner, since etcd 3.4 refuses all further changes beside a voter that is not there.
        # A member refuses any until it has known the others for five seconds; each request may get
        # to another one.
        addition = ["x", "--peer-urls", "http://127.0.0.1:9"]
        for arguments in [*addition, "--learner"], addition, ["x"], []:
            while "unhealthy" in self.run("member", "add", *arguments).err:
                self.notes.pop()
        self.catch_up()
        lines = self.ctl.run("member", "list").out.splitlines()
        added = next(line.split(", ")[0] for line in lines if "unstarted" in line)
        first = next(line.split(", ") for line in lines if ", m0, " in line)
        self.run("member", "update", first[0], "--peer-urls", first[3])
        self.run("member", "promote", added)
        self.run("member", "promote", first[0])
        self.run("member", "list")
        self.run("member", "remove", added)
        self.run("member", "remove", added)
        self.run("member", "remove")
        self.run("alarm", "list")
        self.run("alarm", "disarm")
        return self.notes


@unittest.skipUnless(member.installed("etcdctl") and member.installed("etcd"),
                     "etcdctl or etcd is not installed")
class EtcdctlMatrixTest(case.ProcessesTest):
    maxDiff = None

    def same(self, scripts):
        """Runs the scripts, etcd's first, side by side; they must note the same."""
        with ThreadPoolExecutor(2) as pool:
            theirs, ours = pool.map(lambda script: script.everything(), scripts)
        self.assertEqual([what for what, _ in ours], [what for what, _ in theirs])
        for number, ((what, mine), (_, other)) in enumerate(zip(ours, theirs)):
            with self.subTest(f"{number}: {what}"):
                self.assertEqual(mine, other)

    def test_everything(self):
        Etcdctl.used.clear()
        sides = tls_sides(self)
        for side in sides:
            side.ctl().run("user", "add", "root:secret")
            self.assertEqual(side.ctl().run("auth", "enable").code, 0)
        self.same([RootScript(side.member, side.ctl(*_ROOT)) for side in sides])
        clusters = [self.cluster(3, *STEADY_TICKS, kind=kind).start()
                    for kind in (member.StockEtcd, member.Member)]
        self.same([ClusterScript(cluster.members[0], Etcdctl(cluster.endpoints()))
                   for cluster in clusters])
        AuthScript(None, Recorder("")).everything()  # etcdctl_auth_test runs it
        self.check_that_all_was_used()

    def check_that_all_was_used(self):
        """Every command with every flag of it."""
        used = {}
        for arguments in Etcdctl.used:
            command, flags = split(arguments)
            used.setdefault(command, set()).update(flags)
        listed = re.findall(r"^\t([a-z][a-z -]*?)\t", help_of(), re.MULTILINE)
        self.assertGreater(len(listed), 40)
        for command in listed:
            if command.split()[0] in _ELSEWHERE:
                continue
            self.assertIn(command, used)
            options = set(re.findall(r"--([\w-]+)", help_of(*command.split()).split("GLOBAL")[0]
                                     .split("OPTIONS:")[-1])) - _CLIENT_SIDE
            for option in options - used[command]:
                self.assertIn(f"{command} --{option}", _ELSEWHERE)


def help_of(*command):
    return subprocess.run(["etcdctl", *command, "--help"], capture_output=True, text=True,
                          check=True, env={"ETCDCTL_API": "3", "PATH": "/usr/bin:/bin"}).stdout


# Flags that take no value, as far as they stand before a command; and short names.
_SHORT = {"w": "write-out", "i": "interactive", "l": "listen"}


def split(arguments):
    """("lease grant", {flags}) of a command line."""
    words, flags = [], set()
    rest = iter(arguments)
    for argument in rest:
        if argument == "--":
            break
        if argument.startswith("-"):
            name = argument.lstrip("-").split("=")[0]
            flags.add(_SHORT.get(name, name))
            if not words:
                next(rest)  # its value
        else:
            words.append(argument)
    two = {"alarm", "auth", "check", "endpoint", "lease", "member", "role", "snapshot", "user"}
    return " ".join(words[:2] if words[0] in two else words[:1]), flags


if __name__ == "__main__":
    unittest.main()
