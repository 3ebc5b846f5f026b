"""Servers of S3 on loopback. Give a program `server.environment()` and `server.url()`:

    server = s3_servers.Versity()      # a real one; its first use builds it
    server = s3_mock.S3Mock()          # ours, with faults
    self.addCleanup(server.stop)
    member = self.member("--backup-url", server.url())
    member.environment.update(server.environment())
"""

import os
import shutil
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import member

BUCKET = "backups"
ACCESS_KEY = "test-access-key"
SECRET_KEY = "test/secret+key"


class S3Server:
    """What both servers share. `endpoint` is the URL of the server."""

    endpoint: str

    def url(self, prefix: str = "etcd") -> str:
        return f"s3://{BUCKET}/{prefix}"

    def environment(self, **changes: str) -> dict[str, str]:
        """Every variable that the store reads, so that none of the machine's own counts."""
        return {"AWS_ENDPOINT_URL": self.endpoint, "AWS_ENDPOINT_URL_S3": self.endpoint,
                "AWS_ENDPOINT_URL_STS": self.endpoint, "AWS_REGION": "us-east-1",
                "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY,
                "AWS_SESSION_TOKEN": "", "AWS_DEFAULT_REGION": "", "AWS_CA_BUNDLE": "",
                "AWS_WEB_IDENTITY_TOKEN_FILE": "", "AWS_ROLE_ARN": "", "AWS_ROLE_SESSION_NAME": "",
                "AWS_PROFILE": "", "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
                "AWS_CONTAINER_CREDENTIALS_FULL_URI": "", "AWS_CONTAINER_AUTHORIZATION_TOKEN": "",
                "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "",
                "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "",
                "AWS_EC2_METADATA_DISABLED": "true", "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE": "",
                "AWS_EC2_METADATA_SERVICE_ENDPOINT": self.endpoint, **changes}


class Versity(S3Server):
    """versitygw with an empty bucket, whose objects are the files below `folder`."""

    def __init__(self) -> None:
        script = Path(__file__).resolve().parents[1] / "build_versitygw.sh"
        self.program = subprocess.run([script], check=True, stdout=subprocess.PIPE,
                                      text=True).stdout.strip()
        self.scratch = Path(tempfile.mkdtemp(prefix="etcdd-e2e-s3-"))
        self.folder = self.scratch / "data" / BUCKET
        self.folder.mkdir(parents=True)
        (self.scratch / "sidecar").mkdir()
        self.port = member.free_port()
        self.endpoint = f"http://127.0.0.1:{self.port}"
        self.start()

    def start(self) -> None:
        """Also after kill(), with the objects that it had."""
        log = self.scratch / "log"
        with open(log, "ab") as out:
            self.process = subprocess.Popen(
                [self.program, "--port", f"127.0.0.1:{self.port}", "--virtual-domain", "localhost",
                 "posix", "--sidecar", self.scratch / "sidecar", self.scratch / "data"],
                env={"ROOT_ACCESS_KEY": ACCESS_KEY, "ROOT_SECRET_KEY": SECRET_KEY},
                stdin=subprocess.DEVNULL, stdout=out, stderr=out)
        over = member.deadline()
        while not over() and self.process.poll() is None:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", self.port)) == 0:
                    return
            time.sleep(0.02)
        self.kill()
        raise AssertionError("versitygw does not listen:\n" + log.read_text())

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        self.kill()
        shutil.rmtree(self.scratch, ignore_errors=True)
