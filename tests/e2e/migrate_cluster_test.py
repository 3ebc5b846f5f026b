"""etcddutl migrate-cluster against pages that play members, in states that real ones rarely have.
mixed_cluster_test.py uses it on real members."""

import http.server
import json
import subprocess
import threading
import unittest

import backup_case


class Pages(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        me = self.server
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        me.hashes += self.path == "/members/hashkv"
        answer = json.dumps({
            "/members": me.listed,
            "/version": {"etcdserver": "3.6.17", "etcdcluster": "3.6.0"},
            "/health": {"health": "true"},
            "/downgrade/enabled": False,
            "/members/hashkv": {"header": {"revision": me.revision}, "hash": 7},
        }[self.path]).encode()
        self.send_response(400 if body and json.loads(body)["revision"] > me.revision else 200)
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
        urls = [f"http://127.0.0.1:{server.server_port}"]
        self.listed.append(dict(id=number, name=f"m{number}", peerURLs=urls, clientURLs=urls))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return server

    def refusal(self, *flags):
        ran = subprocess.run([backup_case.utl_binary(), "migrate-cluster", "--peer-urls",
                              self.listed[0]["peerURLs"][0], *flags],
                             capture_output=True, encoding="utf-8", check=False, timeout=60)
        self.assertNotEqual(ran.returncode, 0, ran.stdout)
        return ran.stderr

    def test_a_member_that_skipped_the_last_write(self):
        self.members[1].revision = 4
        self.assertIn("m2 has not come to revision 5", self.refusal())

    def test_waiting_costs_no_hashes(self):
        self.assertIn("m1 still runs etcd", self.refusal("--run", "true", "--step-timeout", "2"))
        self.assertEqual([m.hashes for m in self.members], [2, 2, 2])

    def test_a_name_stays_text(self):
        name = self.listed[0]["name"] = "a'; $(exit 9) \"b"
        said = self.refusal("--run", 'echo "<$MEMBER_NAME>" >&2; exit 3')
        self.assertIn(f"<{name}>", said)
        self.assertIn("exit code 3", said)

    def test_an_empty_command(self):
        self.assertIn("the command is empty", self.refusal("--run", ""))


if __name__ == "__main__":
    unittest.main()
