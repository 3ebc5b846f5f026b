"""Files of a stopped or killed member are damaged at random places: the next start refuses and
names the file, or the member serves exactly what was stored. `etcddutl check` finds what makes it
refuse, and `etcddutl salvage` makes a directory that a member starts on, and says what is lost.

  damage_matrix_test.py --places N [--seed S] [--at-once N] [--minutes M]

damages as many places, or as many as the time allows; problems are printed at once, figures at the
end.
"""

import argparse
import collections
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import grpc

import api
import damaged_files
import logins
import member
import seeds
from backup_case import utl_json
from case import MemberTest

PLACES = 40
AT_ONCE = 4
ALL = {"key": b"\0", "range_end": b"\0"}


def copy(source, target):
    """Most of a log is zeros that were written ahead."""
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


def fill(client, rng, count):
    """Changes of all kinds; values of 4 KiB and more have files of their own."""
    lease = client.grant(100_000).ID
    for i in range(count):
        key = b"key%03d" % rng.randrange(count // 2)
        size = rng.choice((0, 10, 100, 100, 1000, 1000, 6000))
        what = rng.random()
        if what < 0.8:
            client.put(key, rng.randbytes(size), lease=lease if what < 0.1 else 0)
        elif what < 0.9:
            client.delete(key)
        else:
            put = api.RequestOp(request_put=api.PutRequest(key=key, value=b"%d" % i))
            other = api.RequestOp(request_put=api.PutRequest(key=b"x" + key, value=b"%d" % i))
            client.txn([put, other])
    revision = client.get(b"key").header.revision
    client.compact(revision - count // 3)


def facts(client):
    """What clients can see of the data."""
    reply = client.get(**ALL)
    return {"revision": reply.header.revision,
            "pairs": [kv.SerializeToString() for kv in reply.kvs],
            "hash": client.hash_kv().hash,
            "leases": sorted(lease.ID for lease in client.LeaseLeases(
                api.LeaseLeasesRequest(), timeout=20).leases)}


class Sample:
    """A stopped member's directory, one of the same member from before, and what it holds. If the
    member is `killed`, its last writes are in the log alone."""

    def __init__(self, scratch, seed, killed):
        rng = random.Random(seed)
        self.now = os.path.join(scratch, f"now-{killed}")
        self.before = os.path.join(scratch, f"before-{killed}")
        with member.Member("--snapshot-count", "150", data_dir=self.now) as m:
            for path in (self.before, None):
                m.start()
                with api.Client(m.endpoint) as client:
                    fill(client, rng, 400)
                    self.facts = facts(client)
                    self.history = {kv for kv in self.facts["pairs"]}
                if killed and not path:
                    m.kill()
                else:
                    assert m.terminate() == 0, m.log_text()
                if path:
                    copy(self.now, path)
        self.files = collections.defaultdict(list)  # by kind
        for folder, _, names in os.walk(self.now):
            for name in names:
                path = os.path.relpath(os.path.join(folder, name), self.now)
                # Files whose content does not matter are one kind.
                kind = damaged_files.part_of(os.path.relpath(path, "member")) or "other"
                self.files[kind].append(path)


def damage(rng, sample, root):
    """Damages one file below root; returns its path and what was done."""
    path = rng.choice(sample.files[rng.choice(sorted(sample.files))])
    there = os.path.join(root, path)
    size = os.path.getsize(there)
    # Behind the data there are zeros, where nothing can be damaged.
    data = max(1, damaged_files.data_end(there))
    kind = rng.choice(("flip", "zero", "cut", "remove", "older") if size else ("remove", "older"))
    if kind == "older":
        older = os.path.join(sample.before, path)
        if os.path.exists(older):
            os.remove(there)
            copy(older, there)
            return path, "an older copy"
        kind = "remove"
    if kind == "remove":
        os.remove(there)
        return path, "removed"
    at = rng.randrange(data)
    if kind == "cut":
        os.truncate(there, at)
        return path, f"cut at {at}"
    with open(there, "r+b") as file:
        file.seek(at)
        if kind == "flip":
            old = file.read(1)[0]
            file.seek(at)
            file.write(bytes([old ^ (1 << rng.randrange(8))]))
            return path, f"a bit at {at}"
        block = rng.choice((512, 4096))
        at -= at % block
        file.seek(at)
        file.write(bytes(min(block, size - at)))
        return path, f"{block} zeros at {at}"


class Outcome:
    """Of one damaged place: `word` says in short what became of it."""

    def __init__(self, sample, seed):
        self.rng = random.Random(seed)
        self.sample = sample
        self.seed = seed
        self.problems = []
        with member.Member("--snapshot-count", "150") as m:
            copy(sample.now, m.data_dir)
            self.path, self.what = damage(self.rng, sample, m.data_dir)
            checked = utl_json("check", m.data_dir)
            self.word = self.start(m)
            if self.word != "served" and checked.returncode == 0:
                self.problems.append("`check` says that all is whole")
            if self.word == "refused" and self.rng.random() < 0.3:
                # The start may have removed what is of no use to it.
                shutil.rmtree(m.data_dir)
                copy(sample.now, m.data_dir)
                damage(random.Random(seed), sample, m.data_dir)
                self.salvage(m)

    def __str__(self):
        return f"seed {self.seed}: {self.path}, {self.what}: {self.word}; " + "; ".join(
            self.problems)

    def start(self, m):
        m.launch()
        over = member.deadline()
        while m.ready not in m.messages():
            if m.process.poll() is not None:
                self.check_error(m)
                return "refused"
            if over():
                self.problems.append("neither ready nor refused")
                return "hangs"
            time.sleep(0.02)
        try:
            with api.Client(m.endpoint) as client:
                found = facts(client)
        except grpc.RpcError as error:
            self.problems.append(f"an error while it serves: {error.details()}")
            return "broke"
        for name, value in self.sample.facts.items():
            if found[name] != value:
                self.problems.append(f"SILENT DIFFERENCE in {name}")
        return "served"

    def check_error(self, m):
        fatal = [line for line in m.log() if line["level"] == "fatal"]
        text = fatal[-1].get("error", "") if fatal else m.log_text()[-1000:]
        if m.process.returncode != 1 or not fatal:
            self.problems.append(f"exit {m.process.returncode}: {text}")
        elif not any(name in text for name in self.names()):
            self.problems.append(f"the error does not name the file: {text}")

    def names(self):
        """What an error may say. A manifest that was cut can be an older one, which is whole."""
        name = os.path.basename(self.path)
        return [name, " WAL in", *(["etcdd.db index"] if name.startswith("MANIFEST") else [])]

    def salvage(self, m):
        saved = os.path.join(m.scratch, "saved")
        run = utl_json("salvage", m.data_dir, "--to", saved)
        if run.returncode != 0:
            self.problems.append(f"salvage: {run.stderr[-500:]}")
            return
        report = json.loads(run.stdout)
        # Who the members were may be lost, too.
        advised = ["--force-new-cluster"] if report["forceNewCluster"] else []
        with member.Member("--snapshot-count", "150", *advised, data_dir=saved) as new:
            try:
                new.start()
                login = None
                if report["rootPasswordFile"]:
                    password = pathlib.Path(report["rootPasswordFile"]).read_text("ascii").strip()
                    with api.Client(new.endpoint) as client:
                        login = logins.log_in(client, "root", password)
                with api.Client(new.endpoint, metadata=login) as client:
                    pairs = client.get(**ALL).kvs
            except (AssertionError, grpc.RpcError) as error:
                self.problems.append(f"no member starts on what was saved: {str(error)[-500:]}")
                return
        lost = len(self.sample.history - {kv.SerializeToString() for kv in pairs})
        if lost and not report["lost"]:
            self.problems.append(f"salvage lost {lost} pairs and does not say so")


def run(scratch, places, seed, at_once):
    """Yields the outcomes as they come."""
    samples = [Sample(scratch, seed, killed) for killed in (False, True)]
    pool = ThreadPoolExecutor(at_once)
    try:
        yield from pool.map(lambda i: Outcome(samples[i % 2], seed * 1_000_000 + i),
                            range(places))
    finally:
        pool.shutdown(cancel_futures=True)


class DamageMatrixTest(MemberTest):

    def test_damage_is_told_or_does_no_harm(self):
        outcomes = list(run(self.member().scratch, PLACES, seeds.choose(), AT_ONCE))
        self.assertEqual([str(each) for each in outcomes if each.problems], [])
        self.assertTrue({"served", "refused"} <= {each.word for each in outcomes})


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("--places", type=int)
    parser.add_argument("--seed", type=int, default=seeds.choose())
    parser.add_argument("--at-once", type=int, default=AT_ONCE)
    parser.add_argument("--minutes", type=float, default=10_000)
    args, _ = parser.parse_known_args()
    if args.places is None:
        unittest.main()
    over = member.deadline(60 * args.minutes)
    outcomes = []
    with member.Member() as owner:
        for each in run(owner.scratch, args.places, args.seed, args.at_once):
            outcomes.append(each)
            if each.problems:
                print(each, flush=True)
            if over():
                break
    print(collections.Counter((os.path.splitext(each.path)[1] or os.path.basename(each.path),
                               each.word) for each in outcomes))
    bad = sum(1 for each in outcomes if each.problems)
    print(f"{len(outcomes)} places, {bad} with problems")
    sys.exit(bad > 0)


if __name__ == "__main__":
    main()
