#!/usr/bin/env python3
"""`etcddutl backup lost-writes`, and the commands that give writes up or delete them."""

import os
import pathlib
import shutil
import unittest

import api
import member
import restore_case
from case import ProcessesTest
from restore_case import pairs, revision_of

BUMP = ["--force-new-cluster", "--force-new-cluster-bump-amount=1000000000"]
OFTEN = "--backup-upload-interval=100ms"
LEASE = 7
EXPECTED = {
    "created": "create", "created, leased": "create", "updated": "update", "recreated": "update",
    "deleted": "delete", "both updated": "conflict", "both created": "conflict",
    "updated, deleted": "conflict", "deleted, updated": "conflict", "repeated, deleted": "conflict",
    "recreated, deleted": "conflict", "lost lease": "skip", "lock": "skip"}


def put(client, value, *keys):
    for key in keys:
        client.put(key.encode(), value)


def delete(client, *keys):
    for key in keys:
        client.delete(key.encode())


def write_shared(client):
    client.LeaseGrant(api.LeaseGrantRequest(ID=LEASE, TTL=900))
    client.put(b"lock", b"shared", lease=LEASE)
    put(client, b"shared", "both updated", "updated, deleted", "deleted, updated", "new update",
        "new deletion", "recreated, deleted", "recreated", "deleted", "same", "updated")
    return revision_of(client)


def write_lost(client):
    delete(client, "deleted", "recreated", "deleted, updated", "recreated, deleted", "lock")
    put(client, b"lost", "created", "updated", "recreated", "both updated", "both created",
        "updated, deleted", "repeated, deleted", "recreated, deleted", "repeated")
    client.put(b"created, leased", b"lost", lease=LEASE)
    client.put(b"lost lease", b"lost", lease=client.grant(900).ID)


def write_new(client):
    put(client, b"new", "both updated", "both created", "deleted, updated", "new update", "new key")
    put(client, b"lost", "repeated", "repeated, deleted")
    delete(client, "updated, deleted", "repeated, deleted", "recreated, deleted", "new deletion")


def files_in(directory):
    return {path: hash(path.read_bytes())
            for path in pathlib.Path(directory).rglob("*") if path.is_file()}


class LostCase(restore_case.RestoreTest):
    def lost(self, *flags, **options):
        return self.tool("backup", "lost-writes", *flags, "--endpoints", self.new.endpoint,
                         **options)

    def actions(self, *flags):
        return {one["key"]: one["action"] for one in self.lost(*flags, "-w", "json")["differences"]}

    def check_put_back(self, *source):
        client = self.client(self.new)
        wanted = pairs(client)
        self.assertEqual(self.actions(*source), EXPECTED)
        self.assertEqual(pairs(client), wanted)
        self.assertIn("put back 5 keys", self.lost(*source, "--put-back"))
        del wanted[b"deleted"]
        wanted |= dict.fromkeys([b"created", b"updated", b"recreated"], (b"lost", 0))
        self.assertEqual(pairs(client), wanted | {b"created, leased": (b"lost", LEASE)})
        delete(client, "created")
        revision = revision_of(client)
        self.assertIn("nothing to put back", self.lost(*source, "--put-back"))
        self.assertEqual(revision_of(client), revision)


class ArchiveTest(LostCase):
    def branch(self, *restore_flags):
        """Returns a client of the new cluster."""
        client = self.client(old := self.archiving(OFTEN))
        self.branch_revision = write_shared(client)
        write_lost(client)
        client.compact(revision_of(client))
        self.old_revision = self.shipped(client)
        old.terminate()
        self.tool("backup", "restore", self.url, "--revision", self.branch_revision,
                  "--data-dir", old.data_dir, "--set-aside-old-data", *restore_flags)
        self.new = self.archiving(OFTEN, data_dir=old.data_dir)
        self.old_name, self.new_name = (one["name"] for one in self.timelines())
        write_new(client := self.client(self.new))
        return client

    def test_after_a_bump(self):
        client = self.branch()
        aside = os.path.join(self.new.data_dir, "member.replaced.1")
        self.assertEqual(self.actions(self.url, "--old-data-dir", aside), EXPECTED)
        self.assertIn("may be too low", self.lost("--old-data-dir", aside))
        self.assertEqual(self.actions(self.url, "--prefix", "lock"), {"lock": "skip"})
        self.check_put_back(self.url)
        self.lost(self.url, "--put-back", "--without-lease")
        self.assertEqual(pairs(client)[b"lost lease"], (b"lost", 0))
        self.assertIn("itself writes", self.lost(self.url, "--timeline", self.new_name, code=1))
        self.new = self.member("--initial-cluster-token", "stranger").start()
        self.assertIn("Choose the old one", self.lost(self.url, code=1))
        self.assertIn("shares no write",
                      self.lost(self.url, "--timeline", self.old_name, "--put-back", code=1))

    def test_after_a_restore_and_a_failover_only_a_flag_chooses_what_the_restore_has_left(self):
        client = self.branch()
        wanted = pairs(client)
        self.shipped(client)
        self.new.terminate()
        self.new = self.archiving(OFTEN, *BUMP, data_dir=self.new.data_dir)
        said = self.lost(self.url, "--put-back")
        self.assertIn(f"timeline {self.new_name} ends", said)
        self.assertIn(f"timeline {self.old_name} was not read", said)
        self.assertEqual(self.actions(self.url, "--timeline", self.old_name)["deleted"], "delete")
        self.tool("backup", "accept-loss", self.url)
        self.assertRegex(self.lost(self.url), f"^timeline {self.new_name} ends(?!(.|\n)*Warning)")
        self.tool("backup", "delete-timeline", self.url, "--timeline", self.new_name, "--force",
                  "--yes")
        self.assertIn("Choose the old one", self.lost(self.url, "--put-back", code=1))
        self.assertEqual(pairs(self.client(self.new)), wanted)

    def test_so_it_is_if_the_restored_cluster_has_uploaded_nothing(self):
        client = self.client(old := self.archiving(OFTEN))
        revision = write_shared(client)
        delete(client, "deleted")
        self.shipped(client)
        old.terminate()
        self.tool("backup", "restore", self.url, "--revision", revision,
                  "--data-dir", old.data_dir, "--set-aside-old-data")
        restored = self.member(data_dir=old.data_dir).start()
        self.client(restored).MemberAdd(api.message("MemberAddRequest")(  # for the failover to lose
            peerURLs=[f"http://{restored.host}:{member.free_port()}"], isLearner=True), timeout=20)
        restored.terminate()
        self.new = self.member(*BUMP, data_dir=old.data_dir).start()
        self.assertIn("Choose the old one", self.lost(self.url, "--put-back", code=1))
        self.new.terminate()
        self.new = self.archiving(OFTEN, data_dir=old.data_dir)
        self.assertIn("Choose the old one", self.lost(self.url, "--put-back", code=1))
        self.assertEqual(self.actions(self.url, "--timeline", self.timelines()[0]["name"]),
                         {"deleted": "delete"})

    def test_without_a_bump_the_archive_has_the_compacted_deletions(self):
        client = self.branch("--keep-revision")
        client.compact(revision_of(client))
        self.shipped(client)
        self.check_put_back(self.url)

    def test_undo_names_the_newer_writes_or_keeps_them(self):
        client = self.branch()
        undo = ["undo", "--endpoints", self.new.endpoint, "--prefix", "", "--from", self.url,
                "--timeline", self.old_name, "--revision"]
        self.assertNotIn("Warning", self.tool(*undo, self.branch_revision, "--dry-run"))
        self.assertIn("reverts this cluster's newer writes to 5 keys",
                      self.tool(*undo, self.old_revision, "--dry-run"))
        self.tool(*undo, self.old_revision, "--keep-new", "--yes")
        for key in b"new update", b"both updated", b"both created", b"new key":
            self.assertEqual(client.value(key), b"new")
        self.assertIsNone(pairs(client).get(b"new deletion"))
        self.assertEqual(client.value(b"updated"), b"lost")

    def test_giving_up_and_deleting_are_separate_commands(self):
        self.branch()
        erase = "backup", "delete-timeline", self.url
        accept = "backup", "accept-loss", self.url
        self.assertIn("--timeline is required", self.tool(*erase, "--yes", code=1))
        self.tool(*erase, "--timeline", "", "--yes", "--force", code=1)
        self.assertRegex(self.tool(*erase, "--timeline", self.new_name, "--yes", code=1),
                         "may be in use.*\n.*newest backup of its cluster")
        erase += "--timeline", self.old_name
        self.assertIn("its successor lacks", self.tool(*erase, "--yes", code=1))
        self.assertIn("add --yes", self.tool(*erase, "--force", code=1))
        self.tool(*accept, "--timeline", self.old_name, code=1)
        self.assertIn("--keep-timeline", self.tool(*accept, "--keep-timeline", "none", code=1))
        self.assertIn("has replaced", self.tool(*accept, "--keep-timeline", self.old_name, code=1))
        self.assertIn(f"accepted: the writes of timeline {self.old_name}",
                      self.tool(*accept, "--keep-timeline", self.new_name))
        self.assertNotIn("its successor lacks", self.tool(*erase, "--dry-run"))
        self.assertEqual(len(self.timelines()), 2)
        self.tool(*erase, "--force", "--yes")
        self.assertEqual([one["name"] for one in self.timelines()], [self.new_name])

    def test_completion_offers_the_commands(self):
        self.assertLess({"lost-writes", "accept-loss", "delete-timeline"},
                        set(self.tool("__complete", "etcddutl backup ").split()))


class FailoverTest(LostCase, ProcessesTest):
    def test_a_forced_survivor_that_has_compacted(self):
        cluster = self.cluster(3, "--backup-url", self.url, OFTEN).start()
        self.new, *others = cluster.members
        self.until("a base", lambda: any(one["bases"] for one in self.timelines()))
        write_shared(self.client(self.new))
        self.new.terminate()
        write_lost(client := self.client(others[0]))
        self.shipped(client)
        for one in others:
            one.kill()
        self.new.args += BUMP
        client = self.client(self.new.start())
        self.until("a second base", lambda: sum(bool(one["bases"]) for one in self.timelines()) > 1)
        write_new(client)
        client.compact(revision_of(client))
        self.shipped(client)
        self.assertEqual(self.actions(self.url, "--old-data-dir", others[0].data_dir), EXPECTED)
        self.check_put_back(self.url)


class DirectoryTest(LostCase):
    def branch(self, *flags, write=write_lost):
        """Kills a member that has no archive. Returns a client of an earlier copy of it."""
        self.old = self.member().start()
        self.branch_revision = write_shared(self.client(self.old))
        self.old.terminate()
        shutil.copytree(self.old.data_dir, self.path("new"))
        write(self.client(self.old.start()))
        self.old.kill()
        self.source = "--old-data-dir", self.old.data_dir
        self.new = self.member(*flags, data_dir=self.path("new")).start()
        return self.client(self.new)

    def test_after_a_bump(self):
        client = self.branch(*BUMP)
        before = files_in(self.old.data_dir)
        self.assertEqual(self.actions(*self.source)["repeated, deleted"], "create")
        write_new(client)
        self.check_put_back(*self.source)
        self.assertEqual(files_in(self.old.data_dir), before)

    def test_data_that_is_set_aside_is_named(self):
        self.branch(*BUMP)
        self.new.terminate()
        aside = os.path.join(self.old.data_dir, "member.replaced.2")
        os.rename(os.path.join(self.old.data_dir, "member"), aside)
        shutil.copytree(self.new.data_dir, self.old.data_dir, dirs_exist_ok=True)
        self.new.start()
        self.assertIn(f"{aside} was not read", self.lost(*self.source))
        self.assertEqual(self.actions("--old-data-dir", aside)["created"], "create")

    def test_without_a_bump_and_with_wrong_flags(self):
        write_new(self.branch())
        self.assertIn("they differ at", self.lost(*self.source, "--put-back", "--branch-revision",
                                                  self.branch_revision + 1, code=1))
        self.assertIn("URL is required", self.lost(code=1))
        self.assertIn("a member runs", self.lost("--old-data-dir", self.new.data_dir, code=1))
        self.assertIn("cannot read", self.lost("--old-data-dir", self.path("none"), code=1))
        os.rename(self.old.wal_dir(), self.path("wal"))
        self.assertIn("give --old-wal-dir", self.lost(*self.source, code=1))
        self.check_put_back(*self.source, "--old-wal-dir", self.path("wal"))

    def test_a_compacted_deletion_is_not_guessed(self):
        client = self.branch(*BUMP)
        put(client, b"new", "created")
        delete(client, "created", "new deletion")
        client.compact(revision_of(client))
        self.assertIn("could not be checked", self.lost(*self.source, "--put-back", code=1))
        self.assertNotIn(b"created", pairs(client))
        self.assertEqual(client.value(b"updated"), b"lost")
        self.lost(*self.source, "--put-back", "--include-unchecked")
        self.assertEqual(client.value(b"created"), b"lost")

    def test_clients_write_while_it_runs(self):
        def write(client):
            write_lost(client)
            put(client, b"lost", "z" * 200_000)  # its line fills the pipe, so the command waits
        client = self.branch(*BUMP, write=write)
        process = self.launch("backup", "lost-writes", *self.source, "--put-back",
                              "--endpoints", self.new.endpoint)
        process.stdout.readline()
        put(client, b"new", "created", "updated", "deleted", "repeated")
        delete(client, "repeated")
        out, error = process.communicate(timeout=member.PATIENCE_SECONDS)
        self.assertEqual(process.returncode, 1)
        for key in "created", "updated", "deleted":
            self.assertEqual(client.value(key.encode()), b"new")
            self.assertIn(f"not put back: {key} ", out[-1000:])
        self.assertRegex(error, "exist again.*\n  repeated\n")
        self.assertEqual(client.value(b"recreated"), b"lost")


if __name__ == "__main__":
    unittest.main()
