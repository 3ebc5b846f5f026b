"""What running clients do next in each recipe of docs/security.md: the Patroni of Debian 12 and of
Debian 13, etcd's Go client (in etcdctl), and python-etcd3. Each follows one key with a watch. It
must go on following, or report an error."""

import itertools
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import ground

ground.need_packages("openssl", "patroni", "python3-etcd3")

import certificates  # noqa: E402
import followers  # noqa: E402
import mixed_case  # noqa: E402
import newer_patroni  # noqa: E402
from case import ProcessesTest  # noqa: E402

PASSWORD = {"username": "app", "password": "old"}


class Follower:
    """A client's process. What it prints goes to a file."""

    def __init__(self, name, scratch, settings, *command, **environment):
        self.name, self.settings = name, settings
        self.output = Path(scratch, name + ".out")
        with open(self.output, "wb") as output:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output,
                                            stderr=output, env={**os.environ, **environment})
        self.reload()

    def reload(self, **changes):
        self.process.stdin.write(json.dumps({**self.settings, **changes}).encode() + b"\n")
        self.process.stdin.flush()

    def lines(self):
        return self.output.read_text("utf-8", "replace").splitlines()

    def errors(self):
        return [line for line in self.lines() if line.startswith(("error: ", "watch was canceled"))]

    def stop(self):
        self.process.kill()
        self.process.communicate()


class SecurityRecipesTest(ProcessesTest):
    def setUp(self):
        self.scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
        self.addCleanup(shutil.rmtree, self.scratch)
        self.etcdctl = mixed_case.program("3.7.4", "etcdctl")
        self.values = (f"primary-{number}" for number in itertools.count())
        self.authority = certificates.Authority(self.scratch)
        self.next_authority = certificates.Authority(self.scratch, "next")
        self.trust(self.authority, self.next_authority, file="clients-ca.crt")
        self.trust(self.authority)
        self.issue(self.authority, "member", "root", "app", "")
        self.authority.revoke(self.path("crl"))

    def path(self, name):
        return f"{self.scratch}/{name}"

    def install(self, name, content):
        Path(self.path("new")).write_bytes(content)
        os.replace(self.path("new"), self.path(name))

    def trust(self, *authorities, file="ca.crt"):
        self.install(file, b"".join(Path(each.ca).read_bytes() for each in authorities))

    def issue(self, authority, *names):
        """The certificate with the empty name is that of the clients with a password."""
        for name in names:
            for file, suffix in zip(authority.issue(name), (".crt", ".key")):
                self.install(name + suffix, Path(file).read_bytes())

    def start(self, *flags, authenticates=True):
        self.m = self.member(
            "--cert-file", self.path("member.crt"), "--key-file", self.path("member.key"),
            "--client-cert-auth", "--trusted-ca-file", self.path("ca.crt"), "--bcrypt-cost=4",
            "--allow-etcd34-clients", *flags)
        self.m.client_scheme = "https"
        self.m.launch()
        self.m.wait_for_log("serving client traffic securely")
        self.as_root("user add root:secret", "user grant-role root root", "role add app",
                     "role grant-permission app readwrite --prefix /service/", "user add app:old",
                     "user grant-role app app", f"put {followers.KEY} first")
        if authenticates:
            self.as_root("auth enable")

    def etcdctl_as(self, name):
        return [self.etcdctl, f"--endpoints=https://{self.m.endpoint}", "--command-timeout=30s",
                "--dial-timeout=30s", "--cacert", self.path("clients-ca.crt"),
                "--cert", self.path(name + ".crt"), "--key", self.path(name + ".key")]

    def as_root(self, *commands):
        for command in commands:
            done = subprocess.run([*self.etcdctl_as("root"), *command.split()], check=False,
                                  capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, done)

    def follower(self, name, certificate="", **login):
        settings = {"host": self.m.endpoint, "cacert": self.path("clients-ca.crt"),
                    "cert": self.path(certificate + ".crt"), "key": self.path(certificate + ".key"),
                    **login}
        script = (sys.executable, "-B", followers.__file__)
        user = ["--user={username}:{password}".format(**login)] if login else []
        command = {"Go": (*self.etcdctl_as(certificate), *user, "watch", "--rev=1", followers.KEY),
                   "python-etcd3": (*script, "python-etcd3")}.get(name, (*script, "patroni"))
        modules = newer_patroni.modules() if name == "Patroni 4" else ""
        made = Follower(name, self.scratch, settings, *command, PYTHONPATH=modules)
        self.addCleanup(made.stop)
        return made

    def following(self, *names, **options):
        names = names or ("Patroni 3", "Patroni 4", "Go", "python-etcd3")
        clients = [self.follower(name, **options) for name in names]
        self.assert_follow(*clients)
        return clients

    def await_output(self, client, what, condition):
        self.until(lambda: f"{client.name} {what}:\n" + "\n".join(client.lines()[-40:]), condition)

    def assert_follow(self, *clients):
        """Twice, because Patroni can get one value from the read that precedes its watch."""
        for value in itertools.islice(self.values, 2):
            self.as_root(f"put {followers.KEY} {value}")
            for client in clients:
                self.await_output(client, "follows", lambda c=client, v=value: v in c.lines())

    def assert_report(self, *clients, text=""):
        for client in clients:
            self.await_output(client, f"reports an error with '{text}'",
                              lambda c=client: any(text in error for error in c.errors()))

    # --- Users, roles and permissions

    def test_authentication_is_enabled_for_clients_that_can_log_in(self):
        self.start(authenticates=False)
        # python-etcd3 does not start with a password while authentication is off.
        clients = [*self.following("Patroni 3", "Patroni 4", "Go", **PASSWORD),
                   *self.following("python-etcd3", certificate="app")]
        self.as_root("auth enable")
        self.assert_follow(*clients)

    def test_authentication_is_enabled_for_clients_that_cannot(self):
        self.start(authenticates=False)
        *patronis, go, python = self.following()
        self.as_root("auth enable")
        self.assert_report(*patronis)
        self.assert_report(go, python, text="user name is empty")

    def test_a_role_is_revoked_and_granted_again(self):
        self.start()
        *patronis, go, python = self.following(**PASSWORD)
        self.as_root("user revoke-role app app")
        self.assert_report(*patronis)
        self.assert_report(go, python, text="permission denied")
        self.as_root("user grant-role app app")
        self.assert_follow(*patronis)

    # --- Log in with a password

    def test_tokens_expire(self):
        self.start("--auth-token-ttl=2")
        clients = self.following(**PASSWORD)
        time.sleep(4)
        self.as_root("user add other:secret")
        self.assert_follow(*clients)
        self.assertEqual([error for client in clients for error in client.errors()], [])

    def test_a_member_restarts(self):
        """As for a new peer secret, or for an audit log."""
        self.start()
        *others, python = self.following(**PASSWORD)
        self.assertEqual(self.m.terminate(), 0)
        self.m.launch()
        self.assert_follow(*others)
        self.assert_report(python)

    # --- Rotate a password

    def test_a_second_user_replaces_the_first(self):
        self.start()
        *patronis, go, python = self.following(**PASSWORD)
        self.as_root("user add second:new", "user grant-role second app")
        for patroni in patronis:
            patroni.reload(username="second", password="new")
        self.assert_follow(*patronis, go, python)
        self.as_root("user delete app")
        self.assert_follow(*patronis)
        self.assert_report(go, text="authentication failed")
        self.assert_report(python, text="permission denied")

    def test_a_password_changes_in_place(self):
        self.start()
        *patronis, go, python = self.following(**PASSWORD)
        subprocess.run([*self.etcdctl_as("root"), "user", "passwd", "app", "--interactive=false"],
                       input=b"new\n", check=True, capture_output=True)
        self.assert_report(*patronis)
        self.assert_report(go, text="authentication failed")
        self.assert_report(python, text="invalid auth token")
        for patroni in patronis:
            patroni.reload(password="new")
        self.assert_follow(*patronis)

    # --- Certificates

    def test_a_client_is_revoked_and_added_again(self):
        self.start("--client-crl-file", self.path("crl"))
        *patronis, go, python = self.following(**PASSWORD)
        self.authority.revoke(self.path("crl"), self.path(".crt"))
        self.assert_report(*patronis, python)
        # The Go client reports no lost connection. It tries again, and reads its files each time.
        self.issue(self.authority, "")
        self.assert_follow(*patronis, go)

    def test_certificates_are_renewed(self):
        self.start()
        clients = self.following(**PASSWORD)
        self.issue(self.authority, "member", "")
        self.assert_follow(*clients)
        self.assertEqual([error for client in clients for error in client.errors()], [])

    def test_the_ca_is_rotated(self):
        self.start()
        *others, python = self.following(**PASSWORD)
        self.trust(self.authority, self.next_authority)
        self.assert_follow(*others, python)
        self.issue(self.next_authority, "member", "root", "")
        self.assert_follow(*others, python)
        self.trust(self.next_authority)
        self.assert_report(python)  # it reads its files only once
        self.assert_follow(*others)


if __name__ == "__main__":
    ground.main()
