"""etcdctl's commands for users, roles and authentication, over TLS: the same script against etcdd
and against the installed etcd, and what differs between 3.4 and 3.7 by itself."""

import shutil
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor

import certificates
import member
from case import MemberTest
from etcdctl import Etcdctl
from etcdctl_test import Script

_ROOT = ("--user", "root:secret")
_ALICE = ("--user", "alice:a")
# Each command logs in anew.
_FAST = ("--bcrypt-cost", "4")


class AuthScript(Script):
    """Each part begins where the one before left the users."""

    def users(self):
        self.run("user", "list")
        self.run("user", "add", "root:secret")
        self.each_format("user", "add", "alice:a")
        self.run("user", "add", "bob", "--interactive=false", stdin="b\n")
        self.run("user", "add", ":x")
        self.run("user", "add", "machine", "--no-password")
        self.run("user", "add", "carol", "--new-user-password", "c")
        self.run("user", "add", "gone:x")
        self.each_format("user", "list")
        self.each_format("user", "get", "alice")
        self.run("user", "get", "nobody")
        self.each_format("user", "delete", "gone")
        self.run("user", "passwd", "bob", "--interactive=false", stdin="bb\n")
        self.run("user", "passwd", "nobody", "--interactive=false", stdin="x\n")
        self.run("user")
        self.run("user", "add")

    def roles(self):
        self.run("role", "list")
        self.each_format("role", "add", "r")
        self.run("role", "add", "")
        self.run("role", "add", "s")
        self.run("role", "add", "gone")
        self.each_format("role", "list")
        self.each_format("role", "grant-permission", "r", "read", "k")
        self.run("role", "grant-permission", "r", "readwrite", "b", "d")
        self.run("role", "grant-permission", "r", "write", "w")
        self.run("role", "grant-permission", "r", "read", "p/", "--prefix")
        self.run("role", "grant-permission", "s", "readwrite", "x", "--from-key")
        self.run("role", "grant-permission", "r", "nonsense", "k")
        self.run("role", "grant-permission", "nobody", "read", "k")
        self.each_format("role", "get", "r")
        self.run("role", "get", "s")
        self.run("role", "get", "nobody")
        self.each_format("role", "revoke-permission", "r", "w")
        self.run("role", "revoke-permission", "r", "b", "d")
        self.run("role", "revoke-permission", "r", "p/", "--prefix")
        self.run("role", "revoke-permission", "s", "x", "--from-key")
        self.run("role", "grant-permission", "r", "readwrite", "b", "d")
        self.run("role", "grant-permission", "r", "write", "w")
        self.each_format("role", "delete", "gone")

    def grants(self):
        self.each_format("user", "grant-role", "alice", "r")
        self.run("user", "grant-role", "alice", "s")
        self.run("user", "grant-role", "alice", "nobody")
        self.run("user", "grant-role", "nobody", "r")
        self.run("user", "get", "alice")
        self.run("user", "get", "alice", "--detail")
        self.each_format("user", "revoke-role", "alice", "s")
        self.run("user", "revoke-role", "alice", "s")
        self.run("user", "grant-role", "machine", "r")

    def switch(self):
        self.run("put", "k", "v")
        self.run("put", "secret", "s")
        self.run(*_ALICE, "get", "k")  # no login is needed, and none is possible
        self.run("auth", "disable")
        self.run("auth", "enable")  # grants root its role first
        self.run("auth", "enable")
        self.run(*_ROOT, "auth", "enable")
        self.run(*_ROOT, "user", "get", "root")

    def logins(self):
        self.run("get", "k")
        self.run("--user", "alice:wrong", "get", "k")
        self.run("--user", "ghost:x", "get", "k")
        self.run("--user", "machine:x", "get", "k")
        self.run("--user", "alice", "--password", "a", "get", "k")

    def data(self):
        for arguments in (["get", "k"], ["get", "b", "d"], ["get", "secret"],
                          ["get", "", "--prefix"], ["put", "w", "1"],
                          ["put", "w", "1", "--prev-kv"], ["put", "secret", "1"],
                          ["del", "w"], ["del", "w", "--prev-kv"], ["del", "secret"],
                          ["lease", "revoke", "123"], ["compaction", "100"],
                          ["member", "remove", "123"], ["user", "list"], ["user", "get", "alice"],
                          ["user", "get", "root"], ["role", "get", "r"], ["role", "get", "s"],
                          ["role", "list"], ["user", "add", "eve:x"], ["auth", "disable"],
                          ["watch", "secret"]):
            if arguments[0] != "compaction":  # open to everybody in 3.4 (AUTH-033)
                self.run(*_ALICE, *arguments)
            if arguments not in (["watch", "secret"], ["auth", "disable"]):
                self.run(*_ROOT, *arguments)
        for text in ('\nput w "1"\n\n\n', '\nput secret "1"\n\n\n',
                     'value("secret") = "1"\n\nget k\n\n\n', '\nget k\n\nput secret 2\n\n'):
            self.run(*_ALICE, "txn", stdin=text)
            self.run(*_ROOT, "txn", stdin=text)
        watch = self.ctl.begin(*_ALICE, "watch", "b", "--rev", "1")
        self.run(*_ALICE, "put", "b", "seen")
        self.note("watch of one's own", watch.lines(3))
        watch.end()

    def changes_while_on(self):
        self.run(*_ROOT, "user", "delete", "root")
        self.run(*_ROOT, "role", "delete", "root")
        self.run(*_ROOT, "user", "revoke-role", "root", "root")
        self.run(*_ROOT, "role", "delete", "r")
        self.run(*_ALICE, "get", "k")
        self.run(*_ROOT, "user", "passwd", "alice", "--interactive=false", stdin="new\n")
        self.run(*_ALICE, "get", "k")
        self.run("--user", "alice:new", "get", "k")
        self.run(*_ROOT, "user", "delete", "alice")
        self.run("--user", "alice:new", "get", "k")
        self.run(*_ROOT, "auth", "status")  # etcdctl 3.5; 3.4 shows its help
        self.run(*_ROOT, "auth", "disable")
        self.run("get", "k")

    def everything(self):
        self.users()
        self.roles()
        self.grants()
        self.switch()
        self.logins()
        self.data()
        self.changes_while_on()
        return self.notes


class TlsSide:
    """A member of either kind that serves etcdctl over TLS; a plain port beside it is for what
    etcdctl cannot do."""

    def __init__(self, test, kind, authority, certificate, key):
        plain, port = member.free_port(), member.free_port()
        secure = f"https://127.0.0.1:{port}"
        self.member = kind(
            "--listen-client-urls", f"http://127.0.0.1:{plain},{secure}",
            "--advertise-client-urls", secure, "--cert-file", certificate, "--key-file", key,
            "--trusted-ca-file", authority.ca, "--client-cert-auth", *_FAST, port=plain)
        test.addCleanup(self.member.stop)
        self.member.start()
        self.flags = ("--cacert", authority.ca, "--cert", certificate, "--key", key)
        self.endpoint = secure

    def ctl(self, *flags):
        return Etcdctl(self.endpoint, *self.flags, *flags)


def tls_sides(test):
    """An etcd and an etcdd, to which etcdctl shows a certificate."""
    scratch = tempfile.mkdtemp(prefix="etcdd-e2e-")
    test.addCleanup(shutil.rmtree, scratch)
    authority = certificates.Authority(scratch)
    identity = authority.issue("client")
    return [TlsSide(test, kind, authority, *identity) for kind in (member.StockEtcd, member.Member)]


@unittest.skipUnless(member.installed("etcdctl"), "etcdctl is not installed")
class EtcdctlAuthTest(MemberTest):

    @unittest.skipUnless(member.installed("etcd"), "etcd is not installed")
    def test_same_answers_as_etcd(self):
        self.maxDiff = None
        stock, ours = tls_sides(self)
        with ThreadPoolExecutor(2) as pool:
            others, mine = pool.map(lambda side: AuthScript(side.member, side.ctl()).everything(),
                                    (stock, ours))
        self.assertEqual([what for what, _ in mine], [what for what, _ in others])
        for number, ((what, one), (_, other)) in enumerate(zip(mine, others)):
            with self.subTest(f"{number}: {what}"):
                self.assertEqual(one, other)
        # A refused change of membership is an error in etcd's log too.
        self.assertEqual([e for e in ours.member.errors()
                          if e["msg"] != "Validation on configuration change failed"], [])

    def test_what_3_7_knows_better(self):
        ctl = Etcdctl(self.member(*_FAST).start().endpoint)
        ctl.run("user", "add", "root:secret")
        ctl.run("user", "add", "alice:a")
        self.assertEqual(ctl.run("auth", "enable").out, "Authentication Enabled\n")
        # AUTH-018: root's permissions are everything, whatever was granted.
        self.assertIn("open ended", ctl.run(*_ROOT, "role", "get", "root").out)
        # AUTH-033, AUTH-035.
        for arguments in (["compaction", "1"], ["move-leader", "1"]):
            self.assertIn("permission denied", ctl.run(*_ALICE, *arguments).err, arguments)
        self.assertIn("user name is empty", ctl.run("member", "list").err)
        self.assertEqual(ctl.run(*_ALICE, "member", "list").code, 0)


if __name__ == "__main__":
    unittest.main()
