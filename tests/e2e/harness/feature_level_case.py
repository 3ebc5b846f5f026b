"""What the tests of the feature level share. Only builds with ETCDD_FAILPOINTS can raise it on
request."""

import json
import urllib.error
import urllib.request

import api
from backup_case import BackupTest
from mixed_case import MixedCase

LEVEL_1 = "1000.1.0+etcdd-feature-level"
SHORT_LOG = ("--snapshot-count", "20", "--snapshot-catchup-entries", "5")
ANY_CHANGE = "--strict-reconfig-check=false"


def peer_url(m):
    return f"http://{m.host}:{m.peer_port}"


class FeatureLevelCase(MixedCase, BackupTest):

    def require(self, through):
        """Asks for level 1. Returns the refusal, or the empty text."""
        request = urllib.request.Request(f"{peer_url(through)}/etcdd/feature-level", data=b"1")
        try:
            with urllib.request.urlopen(request, timeout=30):
                return ""
        except urllib.error.HTTPError as refusal:
            return refusal.read().decode()

    def rise(self, through):
        """A busy member may miss the time for its answer, so this asks again."""
        self.until("the rise", lambda: self.require(through) == "")

    def assert_hindered(self, through, sentence):
        self.until(sentence, lambda: sentence in self.require(through))
        self.assertFalse(self.has_risen(through))

    def has_risen(self, m):
        with urllib.request.urlopen(f"{peer_url(m)}/version", timeout=20) as reply:
            return json.load(reply)["etcdcluster"] == LEVEL_1

    def assert_refused(self, m, sentence):
        self.assertNotEqual(m.run_to_end(), 0)
        self.assertIn(sentence, m.log_text())

    def until_logged(self, m, sentence):
        self.until(sentence, lambda: sentence in m.log_text())

    def cut_log(self, m):
        """Whoever lags needs an image after this."""
        def cut():
            self.put_somewhere([m], b"filler", b"")
            return m.messages().count("saved snapshot") >= 3
        self.until("snapshots", cut)

    def stopped_learner(self, cluster, kind):
        """A learner that has run, and whose next start is up to the test."""
        learner = self.announce(cluster, kind, ())
        learner.start()
        self.clients[learner] = self.client(learner)
        self.assertEqual(learner.terminate(), 0)
        return learner

    def stand_in(self, for_member, kind):
        """Answers for a stopped member while the level rises, as if that member had been given
        another program between the question and the entry."""
        url = peer_url(for_member)
        other = kind("--initial-advertise-peer-urls", url, "--initial-cluster", f"default={url}")
        self.addCleanup(other.stop)
        other.peer_port = for_member.peer_port
        return other.start()

    def cluster_id(self, m):
        return self.client(m).Status(api.StatusRequest()).header.cluster_id
