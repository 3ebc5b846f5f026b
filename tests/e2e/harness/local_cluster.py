"""docker/local_cluster.sh, which is `make cluster`, on ports and in a folder of its own."""

import os
import pathlib
import re
import subprocess
import tempfile

import case
import member

SCRIPT = pathlib.Path(__file__).resolve().parents[3] / "docker" / "local_cluster.sh"


class Port:
    """Where a member of the script answers."""

    def __init__(self, number):
        self.endpoint = f"127.0.0.1:{number}"


class LocalClusterTest(case.ClusterTest):
    """A test that runs the script."""

    def setUp(self):
        self.scratch = tempfile.TemporaryDirectory(prefix="etcdd-e2e-")
        self.addCleanup(self.scratch.cleanup)
        self.client_ports = [member.free_port() for _ in range(3)]
        self.peer_ports = [member.free_port() for _ in range(3)]
        self.environment = dict(os.environ,
                                ETCDD_CLIENT_PORTS=" ".join(map(str, self.client_ports)),
                                ETCDD_PEER_PORTS=" ".join(map(str, self.peer_ports)))
        self.members = [Port(number) for number in self.client_ports]
        self.clients = {m: self.client(m, timeout_seconds=10) for m in self.members}
        self.data = os.path.join(self.scratch.name, "cluster.etcd")

    def launch(self, program=None):
        script = subprocess.Popen(
            [SCRIPT, program or member.etcdd_binary(), self.data],
            env=self.environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, start_new_session=True)
        self.addCleanup(self._end, script)
        return script

    @staticmethod
    def _end(script):
        if script.poll() is None:
            script.terminate()
            script.wait(member.PATIENCE_SECONDS)
        script.stdout.close()

    def line(self, script, words):
        """Reads what the script says up to a line with these words."""
        said = []
        for line in script.stdout:
            said.append(line)
            if words in line:
                return line
        return self.fail(f"no {words!r} in:\n{''.join(said)}")

    def pids(self, script):
        """The members' process ids, as the script tells them."""
        return [int(number) for number in
                re.match(r"\s+kill -9 (\d+)\D+\d\D+\d is (\d+)\D+\d (\d+)\n",
                         self.line(script, "kill -9")).groups()]
