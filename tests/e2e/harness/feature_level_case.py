"""What the tests of the feature level share. They raise it as users do: with a quota."""

import http.server
import json
import subprocess
import threading
import urllib.request

import api
from backup_case import BackupTest, utl_binary
from member import PATIENCE_SECONDS
from mixed_case import MixedCase

LEVEL_3 = "1000.3.0+etcdd-feature-level"
SHORT_LOG = ("--snapshot-count", "20", "--snapshot-catchup-entries", "5")
ANY_CHANGE = "--strict-reconfig-check=false"


def peer_url(m):
    return f"http://{m.host}:{m.peer_port}"


class FeatureLevelCase(MixedCase, BackupTest):

    def require(self, through):
        """Sets a quota, which raises the level to 3. Returns the refusal, or the empty text."""
        ended = subprocess.run(
            [utl_binary(), "quota", "set", "--yes", "/limited/", "--keys", "1", "--endpoints",
             through.endpoint], capture_output=True, text=True, timeout=PATIENCE_SECONDS,
            stdin=subprocess.DEVNULL, check=False)
        return f"exit {ended.returncode}: {ended.stderr}" if ended.returncode else ""

    def rise(self, through):
        """A busy member may miss the time for its answer, so this asks again."""
        self.until("the rise", lambda: self.require(through) == "")

    def assert_hindered(self, through, sentence):
        self.until(sentence, lambda: sentence in self.require(through))
        self.assertFalse(self.has_risen(through))

    def has_risen(self, m):
        with urllib.request.urlopen(f"{peer_url(m)}/version", timeout=20) as reply:
            return json.load(reply)["etcdcluster"] == LEVEL_3

    def assert_refused(self, m, sentence):
        self.assertNotEqual(m.run_to_end(), 0)
        self.assertIn(sentence, m.log_text())

    def until_logged(self, m, sentence):
        self.until(sentence, lambda: sentence in m.log_text())

    def stopped_learner(self, cluster, kind):
        """A learner that has run, and whose next start is up to the test."""
        learner = self.announce(cluster, kind, ())
        learner.start()
        self.clients[learner] = self.client(learner)
        self.assertEqual(learner.terminate(), 0)
        return learner

    def rise_without(self, leader, stopped):
        """Answers for the stopped learner while the level rises, as if it had been given another
        program between the question and the entry."""
        with urllib.request.urlopen(f"{peer_url(leader)}/version", timeout=20) as reply:
            version = reply.read()
        listed = self.clients[leader].MemberList(api.message("MemberListRequest")(), timeout=20)
        [learner] = [one.ID for one in listed.members if one.isLearner]
        identity = f"member {learner:x} of cluster {listed.header.cluster_id:x}".encode()

        class StandIn(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                body = {"/version": version, "/etcdd/identity": identity}.get(self.path, b"")
                self.send_response(200 if body else 404)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        with http.server.ThreadingHTTPServer((stopped.host, stopped.peer_port), StandIn) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                self.rise(leader)
            finally:
                server.shutdown()

    def cluster_id(self, m):
        return self.client(m).Status(api.StatusRequest()).header.cluster_id
