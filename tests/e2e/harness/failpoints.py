"""The failpoints of a member, as chaos tools made for etcd reach them."""

import http.client
import os
import signal
import subprocess

import member


class Failpoints:
    """Those of one member, which is started after this is made."""

    def __init__(self, of):
        self.member = of
        of.program = os.environ["ETCDD_FAILPOINTS_BINARY"]
        self.port = member.free_port()
        of.environment["GOFAIL_HTTP"] = f"127.0.0.1:{self.port}"

    def ask(self, method, path, body=None):
        """The status and the text of an answer."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=10)
        try:
            connection.request(method, path, body)
            reply = connection.getresponse()
            return reply.status, reply.read().decode()
        finally:
            connection.close()

    def list(self):
        """The terms of each point; "" while it is not armed."""
        return dict(line.split("=", 1) for line in self.ask("GET", "/")[1].splitlines())

    def arm(self, name, terms):
        """If the member dies of it at once, there is no answer."""
        try:
            status, text = self.ask("PUT", "/" + name, terms)
        except (OSError, http.client.HTTPException):
            self.member.wait()
            return
        assert status == 204, text

    def hits(self, name):
        return int(self.ask("GET", f"/{name}/count")[1])

    def wait_for_crash(self, name):
        """Waits until the member has died at this point, and of nothing else."""
        try:
            code = self.member.wait()
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{name}: passed {self.hits(name)} times, and no crash\n"
                                 + self.member.log_text()[-4000:]) from None
        said = [line.get("error") for line in self.member.errors()]
        assert (code, said) == (-signal.SIGABRT, [f"failpoint panic: {name}"]), (
            f"{name}: exit {code}\n{self.member.log_text()[-4000:]}")
        self.member.planned_crash = self.member.process
