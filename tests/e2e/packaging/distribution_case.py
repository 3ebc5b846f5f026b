"""What the replays of distributions share: certificates, etcdctl, the page's settings."""

import json
import pathlib
import subprocess
import tempfile
import unittest

import yaml

import certificates
import image
import member
import polling
from manual import page


class DistributionTest(unittest.TestCase):
    page = None
    etcdctl = None  # its path

    def setUp(self):
        self.scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.authority = certificates.Authority(self.scratch)
        self.cert, self.key = self.authority.issue("member")
        files = {"cert-file": self.cert, "key-file": self.key, "trusted-ca-file": self.authority.ca,
                 "client-cert-auth": "true"}
        self.tls = {side + flag: value for side in ("", "peer-") for flag, value in files.items()}
        self.written = set()

    def below(self, heading):
        return [each.text for each in page.parse(page.read(self.page)) if each.heading == heading]

    def settings_below(self, heading):
        return yaml.safe_load(*self.below(heading))

    def insist(self, action):
        return polling.insist(action, 2 * member.PATIENCE_SECONDS)

    def try_ctl(self, node, *words):
        return image.run(self.etcdctl, f"--endpoints=https://{node.endpoint}", "--cacert",
                         self.authority.ca, "--cert", self.cert, "--key", self.key, *words,
                         stdin=subprocess.DEVNULL, timeout=member.PATIENCE_SECONDS)

    def ctl(self, node, *words):
        return self.insist(lambda: self.try_ctl(node, *words))

    def members(self, node):
        """By peer URL."""
        listed = json.loads(self.ctl(node, "member", "list", "-w", "json"))["members"]
        return {each["peerURLs"][0]: each for each in listed}

    def add(self, new, through, *flags):
        """A change may take effect although its answer is an error, so each try looks first."""
        self.insist(lambda: new.peer_url in self.members(through) or self.try_ctl(
            through, "member", "add", new.name, "--peer-urls", new.peer_url, *flags))

    def write(self, node):
        key = f"/registry/{len(self.written)}"
        self.ctl(node, "put", key, "value")
        self.written.add(key)

    def assert_serve(self, *nodes):
        """These are all members, they vote, and each has every key."""
        self.write(nodes[-1])
        for node in nodes:
            keys = self.ctl(node, "get", "--prefix", "--keys-only", "/registry/")
            self.assertEqual(set(keys.split()), self.written, node.name)
        listed = self.members(nodes[0]).values()
        self.assertCountEqual([(each.get("name"), each.get("isLearner")) for each in listed],
                              [(node.name, None) for node in nodes])
