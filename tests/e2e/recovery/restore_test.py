#!/usr/bin/env python3
"""`etcddutl backup list`, `verify` and `restore` on the archives of real members."""

import datetime
import glob
import os
import pathlib
import re
import shutil
import unittest

import backup_case
import logins
import member
import restore_case
from archived import await_archived, listed_by
from restore_case import pairs, revision_of


def now():
    return datetime.datetime.now(datetime.timezone.utc).isoformat()


class RestoreCase(restore_case.RestoreTest):
    def restore(self, name, *flags, **options):
        return self.tool("backup", "restore", self.url, "--data-dir", self.path(name), *flags,
                         **options)

    def restored(self, name, *flags):
        self.restore(name, *flags)
        return self.member(data_dir=self.path(name)).start()

    def refused(self, *flags, code=1):
        said = self.restore("refused", *flags, code=code)
        self.assertFalse(os.path.exists(self.path("refused")))
        return said


class MomentsTest(RestoreCase):
    def test_a_revision_a_time_and_the_newest_state(self):
        source = self.archiving()
        client = self.client(source)
        backup_case.live_through(client, seed=3, steps=120)
        revision = client.put(b"mark", b"1").header.revision
        first = self.facts(source)
        backup_case.live_through(client, seed=4, steps=60)
        self.shipped(client)
        time, second = now(), self.facts(source)
        client.delete(b"k", range_end=b"l")
        logins.turn_on(client, "alice")
        last = pairs(self.client(source, metadata=logins.log_in(client, "root")))
        self.shipped(self.client(source, metadata=logins.log_in(client, "root")))
        source.kill()

        self.assertEqual(self.facts(self.restored("a", "--revision", revision, "--keep-revision")),
                         first)
        self.assertEqual(self.facts(self.restored("b", "--time", time, "--keep-revision")), second)
        newest = self.restored("c", "--time", "-1ms")
        logins.log_in(self.client(newest), "alice")
        root = self.client(newest, metadata=logins.log_in(self.client(newest), "root"))
        self.assertEqual(pairs(root), last)
        self.assertEqual(revision_of(root), 2_000_000_000)
        self.assertEqual(root.hash_kv().compact_revision, 2_000_000_000)

        self.assertIn("the archive is whole", self.tool("backup", "verify", self.url))
        self.assertIn("not empty", self.restore("a", code=1))
        nearest = f"nearest moment that can be restored is revision {second['revision'] + 1} "
        self.assertIn(nearest, self.refused("--revision", 10**6))
        self.assertIn(nearest, self.refused("--time", "2999-01-01T00:00:00Z"))
        self.assertIn("restored is revision 1 ", self.refused("--time", "-24h"))
        self.assertIn("such as", self.refused("--time", "10:15", code=128))

    def test_a_file_is_not_overwritten(self):
        self.archiving()
        (notes := pathlib.Path(self.path("notes.txt"))).write_bytes(b"mine")
        said = self.tool("backup", "restore", self.url, "--to-file", notes, code=1)
        self.assertIn("notes.txt exists", said)
        self.assertEqual(notes.read_bytes(), b"mine")

    def test_flags_as_people_type_them(self):
        client = self.client(self.archiving())
        for _ in range(10):
            client.put(b"k", b"v")
        self.shipped(client)
        result = self.restore("a", "--revision", "010", "--raise-to", "0100", "-w", "json")
        self.assertEqual((result["revision"], result["raisedTo"]), (10, 100))
        self.assertEqual(self.restore("b", "--log-index", "010", "-w", "json")["logIndex"], 10)
        for ago, hours in ("-1d", 24), ("-1d12h", 36):
            earliest = datetime.datetime.fromisoformat(now())
            named = re.search(r"the state at (\S+)", self.refused("--time", ago))[1]
            asked = datetime.datetime.fromisoformat(named) + datetime.timedelta(hours=hours)
            self.assertTrue(earliest <= asked <= datetime.datetime.fromisoformat(now()), named)
        self.assertIn("such as", self.refused("--time", "-1d-1h", code=128))
        self.assertIn("--initial-cluster m1=http://", self.refused("--name", "m1", code=128))

    def test_etcd_serves_a_restored_file(self):
        client = self.client(source := self.archiving())
        backup_case.live_through(client, seed=5, steps=80)
        self.shipped(client)
        for name, flags in (("kept", ["--keep-revision"]), ("raised", [])):
            file = self.path(name + ".db")
            self.tool("backup", "restore", self.url, "--to-file", file, "--target-version", "3.4",
                      *flags)
            etcd = self.from_backup(file, name, stock=True)
            self.assertEqual(pairs(self.client(etcd)), pairs(client))
            if flags:
                self.assertEqual(self.facts(etcd), self.facts(source))
            else:
                self.assertEqual(revision_of(self.client(etcd)), 2_000_000_000)

    def test_three_members_get_the_same_state_while_the_archive_grows(self):
        client = self.client(self.archiving())
        client.put(b"k", b"wanted")
        self.shipped(client)
        cluster = member.Cluster(3)
        self.addCleanup(cluster.stop)

        def restore(one, data_dir, *flags):
            return self.tool("backup", "restore", self.url, "--data-dir", data_dir, "--name",
                             one.name, "--initial-cluster", cluster.initial_cluster(),
                             "--initial-advertise-peer-urls", one.peer_url, "-w", "json", *flags)
        first, *others = cluster.members
        flags = restore(first, first.data_dir)["flagsForOtherMembers"].split()
        client.put(b"k", b"later")
        self.shipped(client)
        for one in others:
            restore(one, one.data_dir, *flags)
        cluster.start()
        self.clients = {one: self.client(one) for one in cluster.members}
        self.same_hashes(cluster.members)
        self.assertEqual([each.value(b"k") for each in self.clients.values()], [b"wanted"] * 3)

        # Without these flags it has another state, and the others do not take it for theirs.
        cluster_id = self.client(first).status().header.cluster_id
        first.terminate()
        first.data_dir = self.path("late")
        restore(first, first.data_dir)
        first.launch()
        self.until("the refusal", lambda: any(
            "cluster ID mismatch" in one.log_text() for one in cluster.members))
        self.assertEqual(self.client(others[0]).status().header.cluster_id, cluster_id)

    def test_timelines_and_a_key(self):
        with open(key := self.path("key"), "wb") as file:
            file.write(os.urandom(40).hex().encode())
        self.reading = ["--key-file", key]
        for token in ("old", "new"):
            source = self.archiving("--backup-key-file", key, "--initial-cluster-token", token)
            self.client(source).put(b"k", token.encode())
            self.shipped(self.client(source))
            source.terminate()
        old, new = (one["name"] for one in self.timelines())
        self.assertIn("missing key", self.refused("--timeline", new))
        self.assertIn(f"Choose with --timeline among {old}, {new}", self.refused(*self.reading))
        restored = self.restored("old", "--timeline", old, *self.reading)
        self.assertEqual(self.client(restored).value(b"k"), b"old")
        self.assertIn(new, self.refused("--timeline", "none", *self.reading))


class TimelinesTest(RestoreCase):
    def test_a_revision_that_a_newer_history_may_have_had_must_be_chosen(self):
        client = self.client(source := self.archiving())
        revision = client.put(b"k", b"abandoned").header.revision
        source.terminate()
        old = self.timelines()[0]["name"]
        self.restore("kept", "--revision", 1, "--keep-revision")
        self.restore("raised")
        self.archiving(data_dir=self.path("raised")).terminate()
        self.assertIn(old, self.restore("skipped", "--revision", revision))
        self.tool("backup", "prune", self.url, "--timeline", self.timelines()[-1]["name"], "--yes")
        client = self.client(kept := self.member(data_dir=self.path("kept")).start())
        for _ in range(2):
            client.put(b"k", b"kept")
        kept.terminate()
        self.archiving(data_dir=self.path("kept")).terminate()
        self.assertIn(f"give --timeline {old}", self.refused("--revision", revision))
        self.restore("chosen", "--revision", revision, "--timeline", old)

    def test_a_copy_that_writes_beside_its_original_must_be_chosen(self):
        (original := self.archiving()).terminate()
        shutil.copytree(original.data_dir, self.path("copy"))
        client = self.client(original.start())
        copy = self.archiving("--force-new-cluster", data_dir=self.path("copy"))
        client.put(b"k", b"original")
        await_archived(listed_by(self.tool, "backup", "list", self.url), 2, exactly=True)
        self.client(copy).put(b"k", b"copy")
        copy.terminate()
        self.assertIn("several clusters", self.refused())
        self.assertIn("several clusters", self.tool(
            "undo", "--endpoints", original.endpoint, "--prefix", "k", "--time", "-1ms", "--from",
            self.url, "--yes", code=1))
        self.assertEqual(client.value(b"k"), b"original")


def flip(path):
    with open(path, "r+b") as file:
        file.seek(-6, os.SEEK_END)
        byte = file.read(1)[0]
        file.seek(-1, os.SEEK_CUR)
        file.write(bytes([byte ^ 1]))


def cut(path):
    os.truncate(path, os.path.getsize(path) - 3)


class TestSystemTest(RestoreCase):
    @staticmethod
    def flags_of(m):
        url = f"http://{m.host}:{m.peer_port}"
        return ["--name", "m", "--initial-advertise-peer-urls", url, f"--initial-cluster=m={url}"]

    def restored_as(self, m):
        self.tool("backup", "restore", self.url, "--data-dir", m.data_dir, *self.flags_of(m))
        self.run_and_stop(m)

    def run_and_stop(self, m):
        before = len(self.timelines())
        m.start()
        self.until("a base", lambda: sum(bool(one["bases"]) for one in self.timelines()) > before)
        self.client(m).put(b"k", m.data_dir.encode())
        self.shipped(self.client(m))
        m.terminate()

    def alone(self, name):
        made = self.member("--backup-url", self.url, data_dir=self.path(name))
        made.args += self.flags_of(made)
        return made

    def test_it_is_never_the_latest_state_of_the_live_members(self):
        live, other = self.alone("live"), self.alone("other")
        self.run_and_stop(live)
        self.restored_as(other)
        first, second = (one["name"] for one in self.timelines())

        self.assertRegex(self.refused(*self.flags_of(live)), f"test system.*{first}, {second}")
        self.restore("chosen", "--timeline", first, *self.flags_of(live))
        # The same steps make a cluster on new machines, whose next restore needs no flag.
        result = self.restore("moved", *self.flags_of(other), "-w", "json")
        self.assertEqual(result["timeline"], second)
        self.assertNotIn("test system", str(result["warnings"]))
        result = self.restore("again", *self.flags_of(self.alone("third")), "-w", "json")
        self.assertEqual(result["timeline"], second)
        self.assertIn(f"a test system, give --timeline {first}", str(result["warnings"]))


class PlanTest(RestoreCase):
    def test_it_counts_the_writes_that_a_stopped_backup_lacks(self):
        m = self.archiving()
        self.client(m).put(b"k", b"archived")
        self.shipped(self.client(m))
        m.terminate()
        without = self.member(data_dir=m.data_dir).start()
        for _ in range(7):
            self.client(without).put(b"k", b"later")
        without.terminate()
        for flag in "--dry-run", "--yes":
            self.assertRegex(self.tool("restore", self.url, "--data-dir", m.data_dir, flag),
                             r"Discard about 7 revisions and \d+ minutes?, up to revision 9")


class DamageTest(RestoreCase):
    def files(self, kind):
        return sorted(glob.glob(f"{self.archive}/*/*/{kind}/*"))

    def fresh_copy(self):
        shutil.rmtree(self.archive)
        shutil.copytree(self.path("whole"), self.archive)

    def write_files(self, source, count):
        client = self.client(source)
        for _ in range(count):
            client.put(b"k", os.urandom(100))
            revision = self.shipped(client)
        return revision

    def test_a_bad_log_file_is_named_and_what_is_before_it_restores(self):
        source = self.archiving()
        last = self.write_files(source, 3)
        source.kill()
        shutil.copytree(self.archive, self.path("whole"))
        *_, before, victim, after = self.files("log")
        harms = {"flipped": flip, "cut": cut, "emptied": lambda path: os.truncate(path, 0),
                 "swapped": lambda path: shutil.copy(before, path), "missing": os.remove}
        for name, harm in harms.items():
            with self.subTest(name):
                self.fresh_copy()
                harm(victim)
                named = os.path.basename(after if name == "missing" else victim)
                self.assertIn(named, self.tool("backup", "verify", self.url, code=1))
                said = self.refused()
                self.assertIn(named, said)
                self.assertIn(f"can be restored is revision {last - 2} ", said)
        self.assertEqual(self.restore("good", "--revision", last - 2, "-w", "json")["revision"],
                         last - 2)

    def test_an_older_chain_stands_in_and_a_foreign_file_is_named(self):
        source = self.archiving("--backup-base-interval", "1s")
        self.until("two bases", lambda: self.write_files(source, 1) and len(self.files("base")) > 1)
        last = self.write_files(source, 1)
        source.kill()
        with open(f"{self.archive}/notes\x1b", "w", encoding="ascii"):
            pass
        self.assertIn(r"notes\x1b", self.tool("backup", "verify", self.url, "--all-chains"))
        oldest, *newer = self.files("base")
        for base in newer:
            flip(base)
        found = self.tool("backup", "verify", self.url, "-w", "json", code=1)["timelines"][0]
        self.assertEqual(len(found["problems"]), len(newer))
        self.assertIn(os.path.basename(oldest), found["restored"][0]["base"])
        result = self.restore("good", "-w", "json")
        self.assertEqual(result["revision"], last)
        self.assertIn(os.path.basename(newer[-1]), result["warnings"][0])
        cut(oldest)
        self.assertIn(os.path.basename(oldest), self.refused())

    def test_an_abandoned_history_does_not_stand_in_for_a_missing_file(self):
        self.write_files(source := self.archiving(), 3)
        source.kill()
        self.restore("second", "--revision", 2, "--keep-revision")
        last = self.write_files(source := self.archiving(data_dir=self.path("second")), 3)
        source.kill()
        os.remove(self.files("log")[-2])
        self.assertIn("a log file is missing", self.refused("--revision", last - 1))

    def test_an_older_chain_stands_in_for_an_encrypted_base_with_a_bad_block(self):
        with open(key := self.path("key"), "wb") as file:
            file.write(os.urandom(40).hex().encode())
        self.reading = ["--key-file", key]
        source = self.archiving("--backup-key-file", key, "--backup-base-interval", "1s")
        self.until("two bases", lambda: self.write_files(source, 1) and len(self.files("base")) > 1)
        source.kill()
        for name, block in (("zeros", bytes(512)), ("junk", b"junk" * 128)):
            with open(self.files("base")[-1], "r+b") as file:
                file.write(block)
            self.assertIn("is damaged", self.restore(name, *self.reading))

    def test_no_archive(self):
        self.assertIn(self.archive, self.refused())
        os.makedirs(self.archive)
        for number in range(20):
            shutil.copy(__file__, f"{self.archive}/{number}")
        self.assertIn("holds no archive", self.refused())
        for command in "verify", "list":
            said = self.tool("backup", command, self.url, code=1)
            self.assertRegex(said, r"^(foreign file.*\n){5}and 15 more.*\n.*holds no archive")
        listed = self.tool("backup", "list", self.url, "-w", "json", code=1)
        self.assertEqual(len(listed["foreignFiles"]), 20)
        self.tool("backup", "list", self.url, "-w", "fields", code=4)
        self.tool("backup", "list", self.archive, code=128)


if __name__ == "__main__":
    unittest.main()
