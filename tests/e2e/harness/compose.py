"""The cluster of docker/compose.yaml, beside whatever else runs on the machine: a project, an
image, volumes and ports of its own, all gone after stop()."""

import json
import os
import subprocess
import tempfile
import uuid

import image
import member
from image import run

_SIZE = 3


class ComposeMember:
    """One container of the cluster."""

    def __init__(self, project, number, port):
        self.container = f"{project}{number}"
        self.peer_name = f"etcdd{number}.peers"
        self.network = f"{project}_peers"
        self.endpoint = f"127.0.0.1:{port}"

    def kill(self):
        run("docker", "kill", self.container)

    def start(self):
        run("docker", "start", self.container)

    def cut_off(self):
        """No way to the other members; the published port stays."""
        run("docker", "network", "disconnect", self.network, self.container)

    def bring_back(self):
        run("docker", "network", "connect", "--alias", self.peer_name, self.network,
            self.container)

    def inspect(self, template):
        return run("docker", "inspect", "--format", template, self.container)

    def execute(self, *command):
        """Runs a command in the container; its exit code."""
        return subprocess.run(["docker", "exec", self.container, *command], capture_output=True,
                              check=False).returncode


class Compose:
    """The cluster."""

    def __init__(self):
        self.project = "etcdd-test-" + uuid.uuid4().hex[:8]
        ports = [member.free_port() for _ in range(_SIZE)]
        self.members = [ComposeMember(self.project, number, port)
                        for number, port in enumerate(ports, 1)]
        self._environment = dict(os.environ, COMPOSE_PROJECT_NAME=self.project,
                                 ETCDD_IMAGE=self.project)
        for number, port in enumerate(ports, 1):
            self._environment[f"ETCDD_PORT{number}"] = str(port)

    def build(self):
        image.build(self.project)

    def compose(self, *arguments, **variables):
        file = str(image.ROOT / "docker" / "compose.yaml")
        return run(*image.compose_command(), "--file", file, *arguments,
                   env={**self._environment, **variables})

    def up(self, **variables):
        self.compose("up", "--detach", "--no-build", **variables)

    def up_with(self, settings):
        """Starts the cluster with an override file that gives each service these settings."""
        with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
            json.dump({"services": {f"etcdd{n + 1}": settings for n in range(_SIZE)}}, file)
            file.flush()
            self.compose("--file", file.name, "up", "--detach", "--no-build")

    def halt(self):
        """Stops the containers in order, as SIGTERM does."""
        self.compose("stop")

    def logs(self):
        return self.compose("logs", "--no-color", "--tail", "40")

    def stop(self):
        """Removes all of it, in any state."""
        self.compose("down", "--volumes", "--timeout", "0")
        image.remove(self.project)
