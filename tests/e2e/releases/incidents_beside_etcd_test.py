"""The incidents of tests/sim/operator that need only etcd's flags, on etcd and on etcdd.

Three members stop, each disk meets a fate, and the machines boot in turn while clients write.
etcdd must end no worse than etcd, except that it may wait for an operator if `needs_empty_voter`.
`--only TEXT` runs the cases whose text contains TEXT. `--part 2/3` runs the second third.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import enum
import itertools
import json
import os
import queue
import shutil
import subprocess
import sys
import time
import unittest
import urllib.request

import grpc

import api
import backup_case
import member
import mixed_case
import polling

RELEASE = "3.7.4"
FATES = ("intact", "empty", "rolled-back", "restored", "forced")
# The snapshots have only the first key.
FIRST, LAST = b"first", b"last"
# How long a member gets to serve, or to notice its peers. A member that does neither gives no sign.
REACTION_SECONDS = 4
# The deadline of a call that must succeed. All lanes start at once, which can overload the machine.
PATIENT_SECONDS = 10

Case = collections.namedtuple("Case", "setup boots")  # boots: (machine, fate), in their order
options = argparse.Namespace(only="", part="1/1", lanes=24)


class Outcome(enum.IntEnum):
    SERVES = 0
    AWAITS_OPERATOR = 1  # only if `needs_empty_voter`
    NO_SERVICE = 2
    WRONG_DATA = 3


def is_worse(ours, theirs):
    return ours > theirs and ours != Outcome.AWAITS_OPERATOR


def text_of(case):
    return f"{case.setup}: " + ", ".join(f"m{machine} {fate}" for machine, fate in case.boots)


def all_cases():
    """With plain flags the machines are alike, and with kubeadm's the last two are. Where kubeadm's
    first member keeps its cluster, its flags do not count."""
    for fates in itertools.product(FATES, repeat=3):
        yield Case("plain", tuple(enumerate(fates)))
        for order in ((0, 1, 2), (1, 0, 2), (1, 2, 0)):
            if fates[order.index(0)] not in ("intact", "rolled-back"):
                yield Case("kubeadm", tuple(zip(order, fates)))


def needs_empty_voter(case):
    """Whether one member has data, and gets a quorum only if an emptied member votes.

    etcd can let such a member vote. If the member with data has lagged, etcd then serves without
    acknowledged writes, and says nothing. etcdd waits until an operator accepts that risk.
    """
    kept = [fate for _, fate in case.boots if fate != "empty"]
    return kept in (["intact"], ["rolled-back"])


def copy(source, target):
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


def call(of, request, seconds=PATIENT_SECONDS):
    """Returns the reply, or None. A new connection does not wait for a backoff."""
    with contextlib.suppress(grpc.RpcError), api.Client(of.endpoint, seconds) as client:
        return request(client)
    return None


def put(of, key, seconds=PATIENT_SECONDS):
    return of.alive() and call(of, lambda client: client.put(key, b""), seconds)


def has_cluster_version(of):
    with contextlib.suppress(OSError), urllib.request.urlopen(
            f"http://{of.endpoint}/version", timeout=5) as reply:
        return json.load(reply)["etcdcluster"] != "not_decided"
    return False


def wait_for(condition, seconds):
    return polling.result_or_none(condition, seconds, pause_seconds=0.25)


class Machines:
    """Three machines of one program and set-up, with copies of their past."""

    def __init__(self, setup, program, tool):
        self.setup = setup
        self.tool = tool
        self.cluster = member.Cluster(3, "--unsafe-no-fsync", "--strict-reconfig-check=false",
                                      "--log-level=warn", places=[{"program": program}] * 3)
        self.members = self.cluster.members
        self.snapshot_file = os.path.join(self.members[0].scratch, "snapshot.db")

    def must(self, what, condition):
        if not wait_for(condition, member.PATIENCE_SECONDS):
            raise AssertionError(f"no {what}:\n" + "".join(
                m.log_text()[-1500:] for m in self.members if m.process))

    def write_to_all(self, key):
        for m in self.members:
            self.must("write", lambda m=m: put(m, key))
        for m in self.members:
            self.must("read", lambda m=m: call(m, lambda client: client.get(key)))

    def kill_all(self):
        for m in self.members:
            if m.alive():
                m.kill()

    def grow(self):
        first = self.members[0]
        for count, m in enumerate(self.members, 1):
            m.args += ["--initial-cluster", self.cluster.initial_cluster(self.members[:count])]
            if m is not first:
                m.args += ["--initial-cluster-state", "existing"]
                # etcd cannot join before that, and the add takes the quorum that would decide it.
                self.must("cluster version", lambda: has_cluster_version(first))
                request = api.message("MemberAddRequest")(peerURLs=[m.peer_url])
                self.must("member add", lambda: call(
                    first, lambda client: client.MemberAdd(request, timeout=PATIENT_SECONDS)))
            self.must("write", lambda m=m: put(m if m.alive() else m.launch(), FIRST))

    def live_past(self):
        if self.setup == "kubeadm":
            self.grow()
        for m in self.members:
            if not m.alive():
                m.launch()
        self.write_to_all(FIRST)
        with api.Client(self.members[0].endpoint) as client, open(self.snapshot_file, "wb") as file:
            for piece in client.Snapshot(api.message("SnapshotRequest")()):
                file.write(piece.blob)
        self.save_disks(".rolled-back")
        for m in self.members:
            m.launch()
        self.write_to_all(LAST)
        self.save_disks(".intact")

    def save_disks(self, suffix):
        self.kill_all()
        for m in self.members:
            copy(m.data_dir, m.data_dir + suffix)

    def change_disk(self, m, fate):
        """Kubernetes' guide restores a cluster of one; etcd's restores with the whole list."""
        shutil.rmtree(m.data_dir, ignore_errors=True)
        if fate == "restored":
            listed = self.cluster.initial_cluster([m] if self.setup == "kubeadm" else None)
            subprocess.run([self.tool, "snapshot", "restore", self.snapshot_file, "--name", m.name,
                            "--data-dir", m.data_dir, "--initial-cluster", listed,
                            "--initial-advertise-peer-urls", m.peer_url, "--initial-cluster-token",
                            self.cluster.token], capture_output=True, check=True)
        elif fate != "empty":
            copy(m.data_dir + (".rolled-back" if fate == "rolled-back" else ".intact"), m.data_dir)

    def play(self, case, seconds):
        fates = {self.members[machine]: fate for machine, fate in case.boots}
        for m, fate in fates.items():
            self.change_disk(m, fate)
        booted = []
        acknowledged = {}
        try:
            for m, fate in fates.items():
                flags = m.args
                m.args = flags + ["--force-new-cluster"] * (fate == "forced")
                booted.append(m.launch())
                m.args = flags
                self.write_to_each(booted, acknowledged, seconds)
            # As a supervisor does.
            for m in booted:
                if not m.alive():
                    m.launch()
            time.sleep(seconds)
            self.write_to_each(booted, acknowledged, seconds / 2)
            outcome = self.judge(fates, acknowledged, seconds / 2)
            if outcome[0] == Outcome.NO_SERVICE and needs_empty_voter(case):
                return self.force_survivor(fates)
            return outcome
        finally:
            self.kill_all()

    def force_survivor(self, fates):
        self.kill_all()
        survivor = next(m for m, fate in fates.items() if fate != "empty")
        flags = survivor.args
        survivor.args = flags + ["--force-new-cluster"]
        survivor.launch()
        survivor.args = flags
        self.must("write after --force-new-cluster", lambda: put(survivor, b"forced"))
        outcome, reason = self.judge(fates, {}, PATIENT_SECONDS)
        if outcome != Outcome.SERVES:
            return outcome, "after --force-new-cluster, " + reason
        return Outcome.AWAITS_OPERATOR, f"{survivor.name} serves after --force-new-cluster"

    @staticmethod
    def write_to_each(booted, acknowledged, seconds):
        waiting = set(booted)

        def write():
            for m in [m for m in booted if m in waiting]:
                key = f"{m.name} at {time.monotonic()}".encode()
                if put(m, key, max(1, seconds / 4)):
                    acknowledged.setdefault(m, key)
                    waiting.remove(m)
            return not any(m.alive() for m in waiting)
        wait_for(write, seconds)

    def judge(self, fates, acknowledged, seconds):
        """Returns the outcome and its reason."""
        stores = {}
        for m in self.members:
            reply = m.alive() and call(m, lambda client: client.get(b"\0", range_end=b"\0"),
                                       seconds)
            if reply:
                stores[m] = {pair.key: pair.mod_revision for pair in reply.kvs}
        had = set(fates.values())
        for m, store in stores.items():
            if FIRST not in store and had != {"empty"}:
                return Outcome.WRONG_DATA, f"{m.name} serves an empty store"
            if LAST not in store and "intact" in had and "restored" not in had:
                return Outcome.WRONG_DATA, f"{m.name} serves an older store"
        for one, other in itertools.combinations(stores, 2):
            shared = (stores[one].keys() & stores[other].keys()) - {FIRST, LAST}
            if any(stores[one][key] != stores[other][key] for key in shared):
                return Outcome.WRONG_DATA, f"{one.name} and {other.name} differ in one cluster"
        persons = [key for m, key in acknowledged.items() if fates[m] in ("restored", "forced")]
        if stores and persons and not any(key in s for key in persons for s in stores.values()):
            return Outcome.WRONG_DATA, "a restore or a forced start is undone"
        if not stores:
            return Outcome.NO_SERVICE, "no member serves"
        return Outcome.SERVES, "serving: " + ", ".join(m.name for m in stores)


class IncidentsBesideEtcdTest(unittest.TestCase):
    def play_all(self, name, cases, seconds, of_etcd=None):
        """Returns the outcome and the reason of each case. Each lane has machines of its own.
        `of_etcd` has etcd's results of the same cases."""
        if name == "etcd":
            programs = mixed_case.program(RELEASE), mixed_case.program(RELEASE, "etcdutl")
        else:
            programs = member.etcdd_binary(), backup_case.utl_binary()
        waiting = queue.SimpleQueue()
        for case in sorted(cases):
            waiting.put(case)
        results = {}

        def lane():
            machines = None
            with contextlib.ExitStack() as stack, contextlib.suppress(queue.Empty):
                while True:
                    case = waiting.get_nowait()
                    if machines is None or machines.setup != case.setup:
                        machines = Machines(case.setup, *programs)
                        stack.enter_context(machines.cluster)
                        machines.live_past()
                    results[case] = outcome, reason = machines.play(case, seconds)
                    if outcome == Outcome.WRONG_DATA and of_etcd and of_etcd[case][0] != outcome:
                        print(f"\nDO NOT REPEAT: {text_of(case)} - {reason}", flush=True)
                        # etcd has served the right data, so no second round can excuse this.
                        if of_etcd[case][0] < Outcome.NO_SERVICE:
                            self.fail(f"{text_of(case)} - etcd: {of_etcd[case][1]}; "
                                      f"etcdd: {reason}")
        with concurrent.futures.ThreadPoolExecutor(options.lanes) as pool:
            for future in [pool.submit(lane) for _ in range(options.lanes)]:
                future.result()
        return results

    def test_etcdd_is_worse_in_none(self):
        cases = [case for case in all_cases() if options.only in text_of(case)]
        part, parts = map(int, options.part.split("/"))
        self.assertIn(part, range(1, parts + 1))
        cases = cases[part - 1::parts]
        self.assertTrue(cases)
        results = {"etcd": {}, "etcdd": {}}
        to_play = cases
        # A busy machine may have kept a member from reacting, so such cases are played again.
        for seconds in (REACTION_SECONDS, 4 * REACTION_SECONDS):
            results["etcd"].update(self.play_all("etcd", to_play, seconds))
            # No second result replaces wrong data of etcdd.
            to_play = set(to_play) - {case for case, (outcome, _) in results["etcdd"].items()
                                      if outcome == Outcome.WRONG_DATA}
            results["etcdd"].update(self.play_all("etcdd", to_play, seconds, results["etcd"]))
            worse = [case for case in cases
                     if is_worse(results["etcdd"][case][0], results["etcd"][case][0])]
            # On a machine that is too busy nothing serves, and the comparison would pass.
            starved = [case for case in cases if results["etcd"][case][0] == Outcome.NO_SERVICE
                       and {fate for _, fate in case.boots} in ({"intact"}, {"rolled-back"})]
            to_play = worse + starved
        print(f"\n{len(cases)} cases")
        counts = collections.Counter(
            (results["etcd"][case][0], results["etcdd"][case][0]) for case in cases)
        for (theirs, ours), count in sorted(counts.items()):
            print(f"{count:4} etcd: {theirs.name}, etcdd: {ours.name}")
        self.assertEqual([text_of(case) for case in starved], [], "etcd does not serve")
        if worse:
            self.fail("etcdd is worse:" + "".join(
                f"\n{text_of(case)} - etcd: {results['etcd'][case][1]}; "
                f"etcdd: {results['etcdd'][case][1]}" for case in worse))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--only")
    parser.add_argument("--part")
    parser.add_argument("--lanes", type=int, help="how many cases run side by side")
    unittest.main(argv=sys.argv[:1] + parser.parse_known_args(namespace=options)[1])
