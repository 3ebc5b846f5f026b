"""What tests of clusters with members of etcd and of etcdd share: the releases of etcd, members
that come and go, and the comparison of what all of them hold."""

import itertools
import json
import os
import subprocess
import sys
import unittest
import urllib.error
import urllib.request

import grpc

import api
import member
from chaos_case import TICKS, ChaosCase

# What is tested when a test is told the minor version alone.
_NEWEST = {"3.5": "3.5.36", "3.6": "3.6.17", "3.7": "3.7.4"}
ETCD_FLAGS = ("--strict-reconfig-check=false", "--snapshot-count", "300")
# Who joins gets a snapshot, not the whole log; etcd 3.5 keeps 5000 entries behind its last one.
_SHORT_LOG = ("--snapshot-catchup-entries", "50")
LONG_LOG_ENTRIES = 5000
OURS = (*ETCD_FLAGS, *_SHORT_LOG)
# The last flag takes the time between two comparisons of the members' data.
_ETCD_ONLY = {"3.5": ("--experimental-corrupt-check-time",),
              "3.6": (*_SHORT_LOG, "--corrupt-check-time"),
              "3.7": (*_SHORT_LOG, "--corrupt-check-time")}


def program(release, name="etcd"):
    """The program of that release, built if need be."""
    script = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "build_etcd.sh")
    return subprocess.run([script, release, name], stdout=subprocess.PIPE, encoding="utf-8",
                          check=True).stdout.strip()


def kind_of(release, verifies=True, compares=True):
    """The class of members of that etcd. `verifies`: inconsistencies end it, and it is slow.
    `compares`: as leader, it compares the members' data each second, and a difference stops all
    writes."""
    path = program(release)
    flags = (*_ETCD_ONLY[minor_of(release)], "1s" if compares else "0s")

    class Etcd(member.Member):
        ready = member.StockEtcd.ready

        def __init__(self, *args, **options):
            super().__init__("--logger", "zap", *flags, *args, program=path, **options)
            if verifies:
                self.environment["ETCD_VERIFY"] = "all"
    return Etcd


def kind_under_load(release):
    """Makes members that verify or compare, by turns. One that does both reads its whole history
    each second, and blocks its apply meanwhile. After some thousand revisions on a busy machine,
    that takes the whole second, and the member falls behind for good."""
    kinds = itertools.cycle((kind_of(release, compares=False), kind_of(release, verifies=False)))
    return lambda *args, **options: next(kinds)(*args, **options)


def minor_of(release):
    return release.rsplit(".", 1)[0]


class MixedCase(ChaosCase):
    release = _NEWEST["3.7"]
    ticks = TICKS  # of members that join or take over

    def setUp(self):
        self.minor = minor_of(self.release)

    def hash_at(self, of, revision):
        """What members compare, also of a learner: asked as they ask each other."""
        request = urllib.request.Request(f"{of.peer_url}/members/hashkv", method="GET",
                                         data=json.dumps({"revision": revision}).encode())
        try:
            with urllib.request.urlopen(request, timeout=20) as reply:
                answer = json.load(reply)
                return answer["hash"], answer.get("compact_revision")
        except urllib.error.HTTPError:  # it has not got there yet
            return None

    def compare(self, members):
        last = max(self.clients[m].get(b"k", serializable=True).header.revision for m in members
                   if not self.clients[m].status().isLearner)

        def hashes():
            found = [self.hash_at(m, last) for m in members]
            # A compaction reaches the members one after the other.
            return None not in found and len({compacted for _, compacted in found}) == 1 and found
        found = self.until(f"revision {last} everywhere", hashes)
        self.assertEqual(len(set(found)), 1, f"{found} at {last}")

    def same_hashes(self, members):
        """Members of etcd 3.5 do not say of which revision their hash is."""
        self.compare(members)

    def through_any(self, members, what, request, login=None):
        """The answer of whichever member grants the request."""
        def ask():
            for m in members:
                try:
                    return request(self.clients[m])
                except grpc.RpcError as error:
                    last.append(error.details())
            return None
        last = []
        try:
            return self.until(what, ask)
        except AssertionError:
            self.fail(f"{what}: {last[-1]}")

    def change_members(self, members, what, login, is_done, change):
        """Repeats `change` until it succeeds, or until `is_done` finds it in the member list: a
        change can take effect although its answer is an error."""
        linearizable = api.message("MemberListRequest")(linearizable=True)
        return self.through_any(members, what, lambda client: is_done(
            client.MemberList(linearizable, timeout=10, metadata=login).members) or change(client))

    def add(self, cluster, kind, args, login=None):
        """A new member as a learner, then with a vote."""
        there = list(cluster.members)
        new = self.announce(cluster, kind, args, login)
        new.start()
        self.renew(new)
        self.promote(there, new, login)
        return new

    def announce(self, cluster, kind, args, login=None, votes=False, **options):
        """The new member is known to the others, and not started. A learner, unless it `votes`."""
        there = list(cluster.members)
        cluster.kind, cluster.args = kind, (*self.ticks, *args)
        new = cluster.joiner(**options)
        add = api.message("MemberAddRequest")(peerURLs=[new.peer_url], isLearner=not votes)

        def listed(members):
            return next((one.ID for one in members if new.peer_url in one.peerURLs), None)
        new.id = self.change_members(there, "member add", login, listed, lambda client: listed(
            client.MemberAdd(add, timeout=10, metadata=login).members))

        # A member of etcd ends at its start if the member that it asks does not list it yet.
        def lists_it(m):
            with urllib.request.urlopen(f"{m.peer_url}/members", timeout=20) as reply:
                return any(one["id"] == new.id for one in json.load(reply))
        self.until("all know the new member", lambda: all(lists_it(m) for m in there if m.alive()))
        return new

    def promote(self, there, new, login=None):
        promote = api.message("MemberPromoteRequest")(ID=new.id)
        self.change_members(
            there, "member promote", login,
            lambda members: any(one.ID == new.id and not one.isLearner for one in members),
            lambda client: client.MemberPromote(promote, timeout=10, metadata=login))
        # It refuses clients until it has applied its own promotion.
        self.until(f"{new.name} votes", lambda: not self.clients[new].status().isLearner)

    def unlist(self, others, member_id, login=None):
        remove = api.message("MemberRemoveRequest")(ID=member_id)
        self.change_members(others, "member remove", login,
                            lambda members: all(one.ID != member_id for one in members),
                            lambda client: client.MemberRemove(remove, timeout=10, metadata=login))

    def remove(self, cluster, old, login=None):
        self.unlist([m for m in cluster.members if m is not old],
                    self.clients[old].status().header.member_id, login)
        self.assertEqual(old.wait(), 0)
        self.no_panic(old)
        cluster.forget(old)

    def heir(self, old):
        """A member of etcdd in the place of a stopped one of etcd."""
        heir = self.member(*OURS, *self.ticks, "--take-over-etcd-data", "--name", old.name,
                           "--initial-advertise-peer-urls", old.peer_url, data_dir=old.data_dir,
                           port=old.port, host=old.host, prefix=old.prefix)
        heir.name, heir.peer_url, heir.peer_port = old.name, old.peer_url, old.peer_port
        return heir

    def no_panic(self, m):
        self.assertEqual([line for line in m.log() if line["level"] in ("panic", "fatal")], [])

    def no_error(self, m):
        """Members of etcd log errors of many kinds while others come and go."""
        if isinstance(m, member.StockEtcd) or m.program != member.etcdd_binary():
            self.no_panic(m)
        else:
            super().no_error(m)

    def version_of(self, m):
        with urllib.request.urlopen(f"http://{m.endpoint}/version", timeout=20) as reply:
            return json.load(reply)["etcdcluster"]


def option(name, default):
    """A number of the command line."""
    return int(sys.argv[sys.argv.index(name) + 1]) if name in sys.argv else default


def main(*cases, once=()):
    """Runs the cases, or the tests that the command line names, with the releases that it names
    ("3.5", "3.5.16"), or with etcd 3.7. `once`: tests that need no such release."""
    wanted = [argument for argument in sys.argv[1:] if argument.startswith("3.")] or ["3.7"]
    only = [argument for argument in sys.argv[1:] if argument.startswith("test_")]
    suite = unittest.TestSuite(once)
    for named in wanted:
        release = _NEWEST.get(named, named)
        program(release)
        for case in cases:
            named = type(f"Etcd{release.replace('.', '')}{case.__name__}", (case,),
                         {"release": release})
            names = only or unittest.defaultTestLoader.getTestCaseNames(named)
            suite.addTests(map(named, names))
    result = unittest.TextTestRunner(verbosity=2).run(suite)
    sys.exit(0 if result.wasSuccessful() else 1)
