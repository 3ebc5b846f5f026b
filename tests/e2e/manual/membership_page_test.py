#!/usr/bin/env python3
"""The commands of docs/membership.md do what it says, in its order, on the cluster of `make
cluster`; and the messages it explains are those of the server."""

import os
import pathlib
import re
import signal
import subprocess
import unittest

import member
from local_cluster import LocalClusterTest, Port

ROOT = pathlib.Path(__file__).resolve().parents[3]
PAGE = (ROOT / "docs" / "membership.md").read_text()

# `etcdd` as the page has it stays in the foreground; here it returns once the member serves. Who
# was on the data before is stopped first, as the page says in words.
LAUNCHER = r"""#!/bin/bash
for ((i = 1; i < $#; ++i)); do
  [[ ${!i} != --data-dir ]] || { next=$((i + 1)); at=$PWD/${!next}; }
done
if [[ -f $at.pid ]]; then
  kill "$(<"$at.pid")" 2>/dev/null
  while kill -0 "$(<"$at.pid")" 2>/dev/null; do sleep 0.05; done
fi
: >"$at.log"  # else grep may find the line of the previous start
setsid "$ETCDD_BINARY" "$@" >"$at.log" 2>&1 </dev/null &
echo $! >"$at.pid"
until grep -q 'ready to serve client requests' "$at.log"; do
  kill -0 $! 2>/dev/null || { cat "$at.log"; exit 1; }
  sleep 0.05
done
"""


# Within five seconds of the last change; before the member that is asked has heard of it; before a
# learner has caught up.
TOO_EARLY = ("unhealthy cluster", "member ID is not provided", "in sync with leader")


def commands(heading):
    """The commands below a heading, each with its continued lines."""
    section = re.search(rf"^#+ {heading}\n(.*?)(?=^#|\Z)", PAGE, re.MULTILINE | re.DOTALL)[1]
    lines = "".join(re.findall(r"^    (.*\n)", section, re.MULTILINE))
    return lines.replace("\\\n", " ").splitlines()


def running(pid):
    """False also for a process that has ended and that its parent has not collected."""
    try:
        return "\nState:\tZ" not in pathlib.Path(f"/proc/{pid}/status").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return False


class Shell:
    """One bash for all commands, since some set variables."""

    def __init__(self, folder, environment):
        self._bash = subprocess.Popen(["bash"], cwd=folder, env=environment, text=True,
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                      stderr=subprocess.STDOUT)

    def run(self, command):
        """(exit code, output)"""
        self._bash.stdin.write(f"{command}\ncode=$?; echo; echo ended: $code\n")
        self._bash.stdin.flush()
        said = []
        for line in self._bash.stdout:
            if line.startswith("ended: "):
                return int(line.split()[1]), "".join(said)
            said.append(line)
        raise AssertionError("the shell ended: " + "".join(said))

    def end(self):
        self._bash.communicate()


@unittest.skipUnless(member.installed("etcdctl"), "etcdctl is not installed")
class MembershipPageTest(LocalClusterTest):
    def setUp(self):
        super().setUp()
        programs = pathlib.Path(self.scratch.name, "bin")
        programs.mkdir()
        (programs / "etcdd").write_text(LAUNCHER)
        (programs / "etcdd").chmod(0o755)
        self.ports = dict(zip(("2379", "22379", "32379", "2380", "22380", "32380"),
                              self.client_ports + self.peer_ports))
        for port in "42379", "42380", "52380":
            self.ports[port] = member.free_port()
        self.shell = Shell(self.scratch.name,
                           dict(os.environ, PATH=f"{programs}:{os.environ['PATH']}"))
        self.addCleanup(self._kill_those_started)
        self.addCleanup(self.shell.end)

    def _kill_those_started(self):
        for file in pathlib.Path(self.scratch.name).rglob("*.pid"):
            try:
                os.kill(int(file.read_text()), signal.SIGKILL)
            except ProcessLookupError:
                pass

    def pid(self, name):
        """Of a member that the page's commands have started."""
        return int(next(pathlib.Path(self.scratch.name).rglob(f"{name}*.pid")).read_text())

    def do(self, command):
        """Runs a command of the page: (exit code, output). Nobody types as fast: what is only too
        early is done again."""
        here = re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda port: str(self.ports[port[0]]), command)
        over = member.deadline()
        while True:
            code, said = self.shell.run(here)
            if not any(text in said for text in TOO_EARLY) or over():
                return code, said

    def follow(self, *page):
        for command in page:
            code, said = self.do(command)
            self.assertEqual(code, 0, f"{command}\n{said}")

    def listed(self, voters):
        """{name: whether it is a learner} of all members. Any member may answer `member list`, so
        the `voters` first catch up by a linearizable read."""
        for m in voters:
            self.until("a read", lambda m=m: self.clients[m].get(b"k"))
        code, said = self.shell.run("etcdctl member list")
        self.assertEqual(code, 0, said)
        fields = [line.split(", ") for line in said.splitlines() if ", started, " in line]
        return {name: learner == "true" for _, _, name, _, _, learner in fields}

    def test_the_page(self):
        script = self.launch()
        pids = self.pids(script)
        self.put_somewhere(self.members, b"k", b"v")
        three = {"etcdd1": False, "etcdd2": False, "etcdd3": False}
        self.follow(*commands("Membership"))
        self.follow(*commands("Add a member"))
        self.assertEqual(self.listed(self.members), {**three, "etcdd4": False})
        remove, delete = commands("Remove a member")
        self.follow(remove)
        self.until("the end of the removed member", lambda: not running(self.pid("etcdd4")))
        self.follow(delete)
        self.assertEqual(self.listed(self.members), three)
        self.follow(*commands("Add a learner and promote it"))
        fourth = Port(self.ports["42379"])
        self.clients[fourth] = self.client(fourth)
        self.assertEqual(self.listed([*self.members, fourth]), {**three, "etcdd4": False})
        self.follow(*commands("Move the leader"))
        self.follow(*commands("Change a peer URL"))
        self.clients[fourth] = self.client(fourth)
        self.assertEqual(self.listed([*self.members, fourth]), {**three, "etcdd4": False})
        self.assertIn(f":{self.ports['52380']},", self.shell.run("etcdctl member list")[1])
        os.kill(pids[2], signal.SIGKILL)
        self.line(script, "etcdd3 ended")
        self.leader_among([*self.members[:2], fourth])  # else the next request goes to a dead one
        self.follow(*commands("Replace a member that is dead or has lost its data"))
        self.assertEqual(self.listed(self.members), {**three, "etcdd4": False})
        self.until("its data", lambda: self.clients[self.members[2]].value(b"k") == b"v")

        for name in "etcdd3", "etcdd4":
            os.kill(self.pid(name), signal.SIGKILL)
        os.kill(pids[1], signal.SIGKILL)
        self.line(script, "etcdd2 ended")
        self.until("no leader", lambda: self.clients[self.members[0]].status().leader == 0)
        look, *restore = commands("When the majority is lost")
        self.assertIn("etcdserver: no leader", self.do(look)[1])  # and the others do not answer
        os.kill(pids[0], signal.SIGTERM)
        self.line(script, "etcdd1 ended")
        self.follow(*restore)
        self.assertEqual(self.listed([]), {"etcdd1": False})
        self.assertEqual(self.client(self.members[0]).value(b"k"), b"v")

    def test_the_messages_are_the_servers(self):
        sources = "".join(path.read_text() for pattern in ("*.cc", "*.inc")
                          for path in (ROOT / "server").rglob(pattern))
        rows = re.findall(r"^\| (`.*?) \|", PAGE, re.MULTILINE)
        self.assertGreater(len(rows), 15)
        for row in rows:
            for message in re.findall("`(.*?)`", row):
                self.assertIn(message, sources)


if __name__ == "__main__":
    unittest.main()
