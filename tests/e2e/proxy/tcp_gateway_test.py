"""`etcdd gateway start`: connections passed on to members that live, die and return."""

import signal
import socket
import subprocess
import unittest

import member
from proxies import ProxyTest

# Nothing listens there while a test runs, and a command that is refused dials nobody.
ADDRESSES = {name: f"127.0.0.1:{member.free_port()}" for name in ("LISTEN", "MEMBER")}
MISTAKES = [
    ["--foo"],
    ["-x"],
    ["--endpoints"],
    ["--retry-delay", "x"],
    ["--retry-delay", "5"],
    ["--listen-addr=LISTEN", "--endpoints=foo"],
    ["--listen-addr=LISTEN", "--endpoints="],
    ["--listen-addr=LISTEN", "--endpoints=LISTEN"],
    ["--listen-addr=127.0.0.1", "--endpoints=MEMBER"],
]


@unittest.skipUnless(member.installed("etcdctl"), "etcdctl is not installed")
class TcpGatewayTest(ProxyTest):
    def test_all_kinds_of_requests(self):
        m = self.member().start()
        gateway = self.proxy(m.endpoint, "gateway")
        self.use(self.through(gateway))
        self.assertEqual(m.errors(), [])
        self.assertIn('"ready to proxy client requests"', gateway.log_text())
        self.assertEqual(gateway.terminate(), -signal.SIGTERM)

    def put_through(self, through, value):
        """Puts once a member takes it: there may be no leader for a moment."""
        return self.until("a put with a member less",
                          lambda: through.run("put", "k", value).code == 0)

    def test_members_die_and_return(self):
        cluster = self.started(3)
        gateway = self.proxy(",".join("http://" + m.endpoint for m in cluster.members), "gateway",
                             "--retry-delay=100ms")
        through = self.through(gateway)
        for killed in cluster.members:
            killed.kill()
            # Members take turns, so the first put need not come to this one.
            self.until("a connection tries the killed member",
                       lambda m=killed: self.put_through(through, m.name) and
                       f'"deactivated endpoint","address":"{m.endpoint}"' in gateway.log_text())
            killed.start()
            self.until("it is used again",
                       lambda m=killed: f'"activated","address":"{m.endpoint}"' in
                       gateway.log_text())
        self.assertEqual(through.run("get", "k").out, f"k\n{cluster.members[-1].name}\n")

    def test_no_retry_delay_means_the_longest(self):
        m = self.member()
        gateway = self.proxy(m.endpoint, "gateway", "--retry-delay=0")
        with socket.create_connection(gateway.address.split(":")):
            self.until("the member is tried", lambda: "deactivated endpoint" in gateway.log_text())
        self.assertIn('"interval":"5m0s"', gateway.log_text())

    def test_mistakes_are_those_of_etcd(self):
        """Exit codes and texts; only where they are printed may differ."""
        if member.installed("etcd") is None:
            self.skipTest("etcd is not installed")

        def refusal(program, arguments):
            for name, address in ADDRESSES.items():
                arguments = [each.replace(name, address) for each in arguments]
            ended = subprocess.run([program, "gateway", "start", *arguments], capture_output=True,
                                   text=True, timeout=member.PATIENCE_SECONDS, check=False)
            said = [line for line in ended.stdout.splitlines() + ended.stderr.splitlines()
                    if line and not line.startswith("{")]
            return ended.returncode, said[0]

        for arguments in MISTAKES:
            with self.subTest(arguments):
                self.assertEqual(refusal(member.etcdd_binary(), arguments),
                                 refusal(member.installed("etcd"), arguments))


if __name__ == "__main__":
    unittest.main()
