"""etcddutl migrate-cluster against pages that play members, in states that real ones rarely have,
and against one member with TLS. mixed_cluster_test.py uses it on whole clusters."""

import http.server
import json
import os
import subprocess
import tempfile
import threading
import unittest

import backup_case
import case
import certificates
import member


def migrate(peer_url, *flags):
    return subprocess.run([backup_case.utl_binary(), "migrate-cluster", "--peer-urls", peer_url,
                           *flags], capture_output=True, encoding="utf-8", check=False, timeout=60)


class Pages(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        me = self.server
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        me.hashes += self.path == "/members/hashkv"
        status, content = me.odd.get(self.path) or (200, {
            "/members": me.listed,
            "/version": {"etcdserver": "3.6.17", "etcdcluster": "3.6.0"},
            "/health": {"health": "true"},
            "/downgrade/enabled": False,
            "/members/hashkv": {"header": {"revision": me.revision}, "hash": 7},
        }[self.path])
        revision = json.loads(body)["revision"] if body else 0
        if revision > me.revision:
            status, content = 400, "mvcc: required revision is a future revision"
        elif revision == me.compacted:  # etcd remembers the hash from before the compaction
            content.update(hash=6, compact_revision=-1)
        if body and me.is_standby and "etcdd-standby" not in json.loads(body):
            status, content = 400, "this member is a standby, and checks its own hash"
        answer = json.dumps(content).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def log_message(self, *_):
        pass


class MigrateClusterTest(unittest.TestCase):
    def setUp(self):
        self.listed = []
        self.members = [self.play(number) for number in (1, 2, 3)]

    def play(self, number):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Pages)
        server.listed, server.revision, server.hashes = self.listed, 5, 0
        server.odd, server.compacted, server.is_standby = {}, None, False
        urls = [f"http://127.0.0.1:{server.server_port}"]
        self.listed.append(dict(id=number, name=f"m{number}", peerURLs=urls, clientURLs=urls))
        # shutdown() takes as long as the interval.
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server

    def refusal(self, *flags):
        ran = migrate(self.listed[0]["peerURLs"][0], *flags)
        self.assertNotEqual(ran.returncode, 0, ran.stdout)
        return ran.stderr

    def test_a_member_that_skipped_the_last_write(self):
        self.members[1].revision = 4
        self.assertIn("m2 has not come to revision 5", self.refusal())

    def test_an_idle_cluster_that_is_compacted_at_its_revision(self):
        self.members[1].compacted = 5
        self.assertIn("Next: stop m1", migrate(self.listed[0]["peerURLs"][0]).stdout)

    def test_a_standby_is_asked_as_one(self):
        self.members[2].is_standby = self.listed[2]["isLearner"] = True
        self.assertIn("Next: stop", migrate(self.listed[0]["peerURLs"][0]).stdout)

    def test_no_finish_while_members_run_etcd(self):
        self.assertRegex(self.refusal("--finish", "--yes"), "cannot be finished yet: .*stop m1")

    def test_answers_that_are_doubts(self):
        for path, answer, said in (
                ("/health", (503, {"health": "false"}), "m1 is not healthy"),
                ("/health", (404, "not found"), "cannot ask m1 for its health: status 404"),
                ("/members/hashkv", (500, "busy"), "cannot get the hash of m1: status 500"),
                ("/downgrade/enabled", (500, "busy"), "cannot ask whether the cluster is being")):
            self.members[0].odd = {path: answer}
            self.assertIn(said, self.refusal())

    def test_the_v2_api(self):
        for m in self.members:
            m.odd = {"/version": (200, {"etcdserver": "3.5.36"}),
                     "/v2/keys/no-such-key": (404, "404 page not found")}
        self.members[1].odd["/v2/keys/no-such-key"] = 404, {"errorCode": 100}
        self.assertIn("m2 serves the v2 API", self.refusal())

    def test_a_log_elsewhere_needs_room_too(self):
        data_dir, wal_dir = (self.enterContext(tempfile.TemporaryDirectory()) for _ in range(2))
        os.mkdir(os.path.join(data_dir, "member"))
        self.assertIn("Add the member's --wal-dir", self.refusal("--data-dir", data_dir))
        for number in range(64):
            with open(os.path.join(wal_dir, f"{number}.wal"), "wb") as sparse:
                sparse.truncate(1 << 40)
        self.assertIn(f"needs about {64 << 40} bytes",
                      self.refusal("--data-dir", data_dir, "--wal-dir", wal_dir))

    def test_waiting_costs_no_hashes(self):
        self.assertIn("m1 still runs etcd", self.refusal("--run", "true", "--step-timeout", "2"))
        self.assertEqual([m.hashes for m in self.members], [1, 1, 1])

    def test_a_name_stays_text(self):
        name = self.listed[0]["name"] = "a'; $(exit 9) \"b"
        said = self.refusal("--run", 'echo "<$MEMBER_NAME>" >&2; exit 3')
        self.assertIn(f"<{name}>", said)
        self.assertIn("exit code 3", said)

    def test_an_empty_command(self):
        self.assertIn("the command is empty", self.refusal("--run", ""))


class TlsTest(case.ProcessesTest):
    def test_two_authorities_and_a_port_for_http(self):
        scratch = self.enterContext(tempfile.TemporaryDirectory())
        peers, clients = (certificates.Authority(scratch, name) for name in ("peers", "clients"))
        (peer_cert, peer_key), (cert, key) = peers.issue("peer"), clients.issue("client")
        http_url = f"https://127.0.0.1:{member.free_port()}"
        cluster = self.cluster(
            1, "--peer-cert-file", peer_cert, "--peer-key-file", peer_key, "--peer-trusted-ca-file",
            peers.ca, "--peer-client-cert-auth", "--cert-file", cert, "--key-file", key,
            "--trusted-ca-file", clients.ca, "--client-cert-auth", "--listen-client-http-urls",
            http_url, scheme="https")
        only, = cluster.members
        only.client_scheme = "https"
        cluster.start()
        flags = ["--cert", peer_cert, "--key", peer_key, "--cacert", peers.ca]
        for more in (("--client-cert", cert, "--client-key", key, "--client-cacert", clients.ca),
                     ("--health-urls", f"m0={http_url}")):
            self.assertIn("cannot ask m0 for its health", migrate(only.peer_url, *flags).stderr)
            flags += more
        self.assertIn("It is done", migrate(only.peer_url, *flags).stdout)
        self.assertIn("1 of 1 members run etcdd", migrate(only.peer_url, *flags, "--back").stdout)


if __name__ == "__main__":
    unittest.main()
