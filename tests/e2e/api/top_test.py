"""etcddutl top and the service behind it."""

import base64
import json
import os
import pty
import subprocess
import unittest
import urllib.request

import grpc

import api
import backup_case
import logins
import member
from proxies import ProxyTest
from top_clients import Agent, post


def command(of, *flags):
    return [backup_case.utl_binary(), "top", "--endpoints", getattr(of, "endpoint", of),
            "--command-timeout=60s", "--dial-timeout=60s", *flags]


def run(of, *flags):
    return subprocess.run(command(of, "--once", *flags), capture_output=True, text=True,
                          check=False)


class TopTest(ProxyTest):

    def top(self, of, *flags):
        said = run(of, "-w", "json", *flags)
        self.assertEqual(said.returncode, 0, said.stderr)
        return json.loads(said.stdout)

    def test_one_of_200_clients_with_a_third_of_the_load(self):
        cluster = self.started(3)
        first, second, third = cluster.members
        culprits = [Agent(m.endpoint, "culprit") for m in cluster.members]
        for number in range(199):
            with Agent(cluster.members[number % 3].endpoint, f"client{number}") as client:
                client.get(f"/tenants/{number}/a".encode(), serializable=True)
                client.get(f"/tenants/{number}/b".encode(), serializable=True)
            culprits[number % 3].get(f"/tenants/bad/{number}".encode(), serializable=True)
        for culprit in culprits:
            culprit.close()

        top = self.until("all answer", lambda: (found := self.top(first)) and not any(
            m["error"] for m in found["members"]) and found)
        self.assertRegex(top["callers"][0]["user_agent"], "^culprit")
        self.assertEqual(top["callers"][0]["address"], "127.0.0.1")
        self.assertEqual(top["prefixes"][0]["prefix"], "/tenants/bad/")
        for row in top["callers"][0], top["prefixes"][0]:
            self.assertAlmostEqual(row["requests"], 199, delta=row["error"]["requests"])
        self.assertEqual(self.top(second, "--local")["prefixes"][0]["requests"], 66)
        self.assertGreater(top["prefixes"][0]["seconds"], 0)
        proxy = self.proxy(first.endpoint, "grpc-proxy")
        self.until("the proxy answers", lambda: "/tenants/bad/" in run(proxy.address).stdout)

        second.kill()
        third.kill()
        self.assertIn("Member m1 is missing: it does not answer", run(first).stdout)

    def test_bytes_odd_names_and_the_terminal(self):
        m = self.member().start()
        client = self.client(m)
        odd = b"/odd\x1b[2J\n\xff/\xe2\x80\xae"
        client.put(odd, b"v" * 50_000)
        for _ in range(3):
            client.txn([api.RequestOp(request_put={"key": b"/often/k"})],
                       compare=[api.Compare(key=b"/often/k", target=0, result=1, version=-1)])
        post(m, "/v3/kv/range", {"key": "YQ=="}, {"User-Agent": 'a"b\\c'})
        self.assertEqual(self.top(m)["keys"][0]["requests"], 3)
        top = self.top(m, "--sort=bytes", "--window=1h")
        self.assertFalse(top["sampled"])
        self.assertEqual(top["keys"][0]["key"], "/odd\x1b[2J\n\\xff/\u202e")
        self.assertIn('a"b\\c', [row["user_agent"] for row in top["callers"]])
        self.assertRegex(run(m).stdout, r"\A[ -~\n]*\Z")
        by_gateway = post(m, "/etcdd/v1/top", {"order": "BYTES", "limit": 1})
        self.assertEqual([base64.b64decode(r["key"]) for r in by_gateway["keys"]["rows"]], [odd])
        self.assertIn("--window needs a time between", run(m, "--window=2h").stderr)

        ours, theirs = pty.openpty()
        with subprocess.Popen(command(m, "--interval=100ms"), stdout=theirs) as live:
            os.close(theirs)
            screens = b""
            try:
                while screens.count(b"\x1b[J") < 2:
                    screens += os.read(ours, 65536)
            finally:
                live.terminate()
                os.close(ours)
        self.assertIn(rb"/odd\x1b[2J", screens)
        self.assertEqual(screens.count(b"\x1b[2J"), 1)

    def test_a_watcher_that_does_not_read(self):
        m = self.member("--unsafe-no-fsync").start()
        client = self.client(m)
        with Agent(m.endpoint, "sleeper") as sleeper:
            watch = api.Stream(sleeper.Watch, timeout=300)
            watch.send(api.WatchRequest(create_request={"key": b"/w/k"}))
            next(watch)

            def behind():
                for _ in range(8):
                    client.put(b"/w/k", b"v" * (1 << 20))
                return self.top(m)["watchers"]
            watcher = self.until("it is behind", behind)[0]
            self.assertEqual(watcher["key"], "/w/k")
            self.assertRegex(watcher["user_agent"], "^sleeper")
            self.assertGreater(watcher["revisions_behind"], 0)
            row, = [r for r in self.top(m)["callers"] if r["user_agent"].startswith("sleeper")]
            self.assertEqual(row["requests"], 1)
            self.assertGreater(row["bytes"], 1 << 20)
            watch.cancel()

    @unittest.skipUnless(member.installed("etcd"), "etcd is not installed")
    def test_a_member_of_etcd_is_named(self):
        with member.StockEtcd() as etcd:
            self.assertIn("runs etcd or an older etcdd", run(etcd.start()).stderr)
            m = self.member().start()
            self.client(m).MemberAdd(api.message("MemberAddRequest")(
                peerURLs=[f"http://127.0.0.1:{etcd.peer_port}"], isLearner=True))
            self.until("it is named", lambda: "is missing: it runs etcd" in run(m).stdout)

    def test_only_root_may_ask(self):
        m = self.member("--bcrypt-cost=4").start()
        client = self.client(m)
        logins.turn_on(client, "alice")
        alice = self.client(m, metadata=logins.log_in(client, "alice"))
        alice.put(b"alice/hidden", b"v")
        self.assert_code(grpc.StatusCode.PERMISSION_DENIED, "", alice.put, b"bob/hidden", b"v")
        self.assertIn("user name is empty", run(m).stderr)
        self.assertIn("permission denied", run(m, f"--user=alice:{logins.PASSWORD}").stderr)
        top = self.top(m, f"--user=root:{logins.PASSWORD}")
        self.assertIn(("alice", 2), [(row["user"], row["requests"]) for row in top["callers"]])
        with urllib.request.urlopen(f"http://{m.endpoint}/metrics") as page:
            self.assertNotIn(b"hidden", page.read())


if __name__ == "__main__":
    unittest.main()
