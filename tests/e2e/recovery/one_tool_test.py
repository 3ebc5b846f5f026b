#!/usr/bin/env python3
"""What etcddutl's commands share: help, --env-file and the question. Also `etcddutl restore`."""

import datetime
import os
import pathlib
import pty
import re
import select
import shlex
import shutil
import subprocess
import unittest

import backup_case
import member
import restore_case
from restore_case import pairs, revision_of

MANUAL = pathlib.Path(__file__).resolve().parents[3] / "packaging/manual"
QUESTION = "Type yes to go on: "


def files_in(folder):
    return {path: path.read_bytes() for path in pathlib.Path(folder).rglob("*") if path.is_file()}


class HelpTest(restore_case.RestoreTest):
    def offered(self, *words):
        return self.tool("__complete", " ".join(("etcddutl", *words))).split()

    def test_each_command_is_listed_and_has_an_example_and_a_manual(self):
        listed = re.findall(r"^  ([a-z-]+) .*\n +etcddutl \1\b", self.tool("--help"), re.MULTILINE)
        self.assertCountEqual(set(listed), self.offered(""))
        self.assertEqual(listed[0], "doctor")
        manual = subprocess.check_output(
            [MANUAL / "manual.sh", MANUAL / "etcddutl.1.in", "1", backup_case.utl_binary()],
            text=True).replace("\\-", "-")
        for name in set(listed) - {"completion"}:
            for words in [(name, inner) for inner in self.offered(name, "")] or [(name,)]:
                self.assertIn(f".SS etcddutl {' '.join(words)} ", manual)
                examples = re.findall(r"^  (etcddutl .*)", self.tool(*words, "-h"), re.MULTILINE)
                self.assertTrue(examples, words)
                flags = set(self.offered(*words, "--"))
                for example in examples:
                    self.assertIn(f"\n{example}\n", manual)
                    self.assertLessEqual(set(re.findall(r"--[a-z-]+", example)), flags)

    def test_abbreviations_and_arguments_keep_their_meaning(self):
        for short in "r", "re", "res":
            self.assertIn("etcddutl resize [", self.tool(short, "--help"))
            self.assertIn("etcddutl snapshot restore [", self.tool("snapshot", short, "--help"))
        self.client(m := self.member().start()).put(b"restore/key", b"v")
        self.assertIn("restore/", self.tool("du", "restore", "--endpoints", m.endpoint))


class SettingsCase(restore_case.RestoreTest):
    """A running member with /app/k=first at revision 2, and /app/k=second at revision 3."""

    def setUp(self):
        super().setUp()
        self.data = self.path("data")
        self.peer = f"http://127.0.0.1:{member.free_port()}"
        self.m = self.archiving("--audit-log-path", self.path("audit"), "--listen-peer-urls",
                                self.peer, "--initial-advertise-peer-urls", self.peer,
                                "--name", "one", data_dir=self.data)
        pathlib.Path(self.path("env")).write_text(
            f"ETCD_BACKUP_URL={self.url}\nETCD_DATA_DIR={self.data}\nETCD_NAME=one\n"
            f"ETCD_ADVERTISE_CLIENT_URLS=http://{self.m.endpoint}\n"
            f"ETCD_INITIAL_ADVERTISE_PEER_URLS={self.peer}\n"
            f"ETCD_AUDIT_LOG_PATH={self.path('audit')}\n", "utf-8")
        self.settings = ("--env-file", self.path("env"))
        self.client(self.m).put(b"/app/k", b"first")
        self.shipped(self.client(self.m))
        self.time = datetime.datetime.now(datetime.timezone.utc).isoformat()
        self.client(self.m).put(b"/app/k", b"second")
        self.shipped(self.client(self.m))

    def run_with_settings(self, *words, **options):
        return self.tool(*words, *self.settings, **options)

    def snapshot(self, revision):
        path = self.path(f"{revision}.db")
        self.run_with_settings("restore", "--revision", revision, "--keep-revision",
                               "--to-file", path)
        return path

    def served(self, data_dir):
        """The value, the revision and the cluster's ID."""
        m = self.member(data_dir=data_dir).start()
        reply = self.client(m).get(b"/app/k")
        m.terminate()
        return reply.kvs[0].value, reply.header.revision, reply.header.cluster_id


class RestoreTest(SettingsCase):
    def test_an_archive(self):
        restore = ("restore", "--time", self.time)
        self.assertIn("would restore revision 2 ", self.run_with_settings(*restore, "--dry-run"))
        self.assertIn("stop the member first", self.run_with_settings(*restore, "--yes", code=1))
        self.m.terminate()
        before = files_in(self.data)
        self.assertTrue(
            self.run_with_settings(*restore, self.archive, "--dry-run", "-w", "json")["dryRun"])
        self.assertIn("needs --yes", self.run_with_settings(*restore, code=1))
        self.assertIn("BACKUP is required", self.run_with_settings("restore", "", "--yes", code=1))
        self.assertEqual(files_in(self.data), before)
        self.assertIn("member.replaced.1", self.run_with_settings(*restore, "--yes"))
        self.assertEqual(self.served(self.data)[:2], (b"first", 2 * 10**9))

    def test_a_snapshot_twice_repeats_no_revision_and_no_cluster_id(self):
        file = self.snapshot(2)
        self.m.terminate()
        states = [self.served(self.data)]
        before = files_in(self.data)
        self.assertIn("would restore", self.run_with_settings("restore", file, "--dry-run"))
        self.assertIn("needs an archive",
                      self.run_with_settings("restore", file, "--time=-1m", "--yes", code=128))
        self.assertEqual(files_in(self.data), before)
        for _ in range(2):
            said = self.run_with_settings("restore", file, "--yes", "-w", "json")
            states.append(self.served(self.data))
            self.assertEqual(states[-1][:2], (b"first", said["raisedTo"]))
            self.assertGreater(states[-1][1], states[-2][1] + 10**9)
        pinned = shlex.split(said["flagsForOtherMembers"])
        for name, source in ("same", file), ("other", self.snapshot(3)):
            self.run_with_settings("restore", source, "--data-dir", self.path(name), *pinned)
        self.assertEqual(self.served(self.path("same")), states[-1])
        states.append(self.served(self.path("other")))
        self.assertEqual(len({state[2] for state in states}), 4)

    def test_an_archive_goes_above_the_old_data_even_if_that_is_set_aside(self):
        self.m.terminate()
        seen = 0
        for sets_aside in False, False, True:
            if sets_aside:
                self.run_with_settings("set-aside")
            said = self.run_with_settings("restore", "--yes", "-w", "json")
            again = self.run_with_settings("restore", "--yes", "-w", "json")
            self.assertEqual(again["raisedTo"], said["raisedTo"], "no client has seen the first")
            self.assertGreater(said["raisedTo"], seen + 10**9)
            seen = self.served(self.data)[1]  # it writes to no archive
        self.assertIn(f"restore each with --raise-to {seen + 2 * 10**9}",
                      self.run_with_settings("restore", "--raise-to", seen, "--yes", code=128))
        self.assertIn("restart all clients",
                      self.run_with_settings("restore", "--keep-revision", "--yes"))

    def test_a_restore_warns_if_the_last_data_is_lost_and_older_data_is_not(self):
        file = self.snapshot(2)
        self.m.terminate()
        bare = ("--data-dir", self.data, "--yes")
        self.assertNotIn("restart all clients", self.tool("restore", file, *bare))
        self.served(self.data)
        shutil.rmtree(f"{self.data}/member")
        for source in file, self.url:
            self.assertIn("restart all clients", self.tool("restore", source, *bare, "--dry-run"))

    def test_the_command_the_log_and_doctor_agree_whether_revisions_may_repeat(self):
        file = self.snapshot(2)
        self.m.terminate()
        in_place = ("--data-dir", self.data, "--set-aside-old-data")
        bump = ("snapshot", "restore", file, "--mark-compacted", "--bump-revision")
        for may_repeat, words in (
                (False, ("restore", self.url, *in_place, "--yes")),
                (True, (*bump, 2 * 10**9, *in_place)),  # the restore above has gone as far
                (False, (*bump, 3 * 10**9, *in_place)),
                (True, ("restore", self.url, *in_place, "--yes", "--keep-revision")),
                (True, (*bump, 10**9, "--data-dir", self.path("new")))):
            said = self.tool(*words)
            m = self.member(data_dir=words[words.index("--data-dir") + 1]).start()
            texts = said, m.log_text(), self.tool("doctor", "--endpoints", m.endpoint)
            self.assertEqual(["restart all clients" in text for text in texts], [may_repeat] * 3,
                             words)
            m.terminate()

    def test_a_snapshot_goes_above_restored_data_that_only_other_members_have_served(self):
        restore = ("restore", self.snapshot(2), "--data-dir", self.path("new"), "--yes")
        first, second = (self.tool(*restore, "-w", "json")["raisedTo"] for _ in range(2))
        self.assertGreater(second, first)

    def test_the_same_restore_on_each_machine_chooses_one_revision_or_warns(self):
        self.m.terminate()
        restore = ("backup", "restore", self.url, "--set-aside-old-data", "--data-dir", self.data)
        of_two = ("--name", "one", "--initial-advertise-peer-urls", self.peer, "-w", "json",
                  "--initial-cluster", f"one={self.peer},two=http://127.0.0.1:1")
        self.tool(*restore, "--raise-to", 10**9 + 3)  # as a rehearsed failover leaves it
        self.served(self.data)
        said = self.tool(*restore, *of_two)
        self.assertEqual((said["raisedTo"], said["warnings"]), (2 * 10**9, []))
        self.tool(*restore)
        self.served(self.data)
        self.assertIn(f"Restore every member with --raise-to {4 * 10**9}",
                      "".join(self.tool(*restore, *of_two)["warnings"]))

    def test_a_given_revision_that_the_archive_has_reached_gets_a_warning(self):
        self.assertIn("the archive has reached revision 3",
                      self.tool("restore", self.url, "--revision", 2, "--raise-to", 3,
                                "--data-dir", self.path("new")))

    def test_data_that_is_set_aside_can_be_checked_and_exported(self):
        self.m.kill()
        old = self.run_with_settings("set-aside").split()[-1]
        self.assertIn("whole", self.tool("check", old))
        os.mkdir(f"{old}/member")  # as a start with that path as --data-dir leaves it
        self.tool("snapshot", "export", old, self.path("old.db"))
        self.assertIn("whole: revision 3,", self.tool("check", self.path("old.db")))

    def test_a_snapshot_goes_above_the_archive(self):
        file = self.snapshot(2)
        self.m.terminate()
        first = self.run_with_settings("restore", "--yes", "-w", "json")
        self.archiving(data_dir=self.data).terminate()
        new = ("restore", file, "--data-dir", self.path("new"))
        self.assertIn("give a higher --raise-to", self.tool(*new, "--dry-run"))
        second = self.run_with_settings(*new, "-w", "json")
        self.assertGreater(second["raisedTo"], first["raisedTo"])

    def on_faulty_share(self, **control):
        return {**os.environ, "LD_PRELOAD": os.environ["FAULTY_DISK_LIBRARY"],
                "FAULTY_DISK_ROOT": os.path.realpath(self.archive),
                **{f"FAULTY_DISK_{name.upper()}": value for name, value in control.items()}}

    def test_a_snapshot_is_restored_although_the_server_of_the_archive_hangs(self):
        file = self.snapshot(2)
        self.m.terminate()
        os.symlink("*", self.archive + ".stall")
        done = subprocess.run([backup_case.utl_binary(), "restore", file, "--yes", *self.settings],
                              env=self.on_faulty_share(), capture_output=True, text=True,
                              timeout=30 + 2 * member.PATIENCE_SECONDS, check=True)
        self.assertIn("archive has not answered", done.stderr)

    def test_a_snapshot_restore_warns_of_an_archive_that_it_cannot_read(self):
        file = self.snapshot(2)
        self.m.terminate()
        shutil.rmtree(self.archive)
        os.symlink(self.archive, self.archive)
        done = subprocess.run([backup_case.utl_binary(), "restore", file, "--yes", *self.settings],
                              capture_output=True, text=True, check=True)
        self.assertIn("archive cannot be read", done.stderr)

    def test_a_timeout_of_the_share_costs_the_automatic_restore_no_upload(self):
        self.m.terminate()
        log = max(pathlib.Path(self.archive).glob("*/*/log/**/*.*")).relative_to(self.archive)
        site = "read ./" + re.sub("[0-9][0-9a-f]*", "N", str(log))
        restored = self.member("--backup-url", self.url, "--initial-cluster-state=auto",
                               "--backup-restore-if-empty")
        restored.start(env=self.on_faulty_share(fault="error", site=site, call="1"))
        self.assertIn(log.name, pathlib.Path(self.archive + ".trace").read_text("utf-8"))
        self.assertEqual(self.client(restored).value(b"/app/k"), b"second")
        self.assertNotIn("empty or cut", restored.log_text())

    def test_a_member_that_waits_beside_old_data_restores_on_request(self):
        self.m.terminate()
        self.run_with_settings("set-aside")
        shutil.rmtree(f"{self.data}/member")
        auto = "--initial-cluster-state=auto"
        waiting = self.member(auto, data_dir=self.data)
        waiting.launch()
        self.until("its reason", lambda: "replaced.1, which may be" in waiting.log_text())
        waiting.kill()
        restored = self.archiving(auto, "--backup-restore-if-empty", data_dir=self.data)
        self.assertEqual(self.client(restored).value(b"/app/k"), b"second")

    def test_an_empty_member_restores_a_time_once(self):
        self.m.terminate()
        [old] = self.timelines()
        flags = ("--initial-cluster-state=auto", "--backup-restore-if-empty",
                 "--backup-restore-timeline")
        restored = self.archiving(*flags, f"@{self.time}")
        self.assertEqual(self.client(restored).value(b"/app/k"), b"first")
        restored.terminate()
        for time, reason in (self.time, "a later one has replaced"), ("-10m", "is not a time"):
            refused = self.member("--backup-url", self.url, *flags, f"@{time}")
            refused.launch()
            self.until(reason, lambda m=refused, text=reason: text in m.log_text())
            refused.kill()
        named = self.archiving(*flags, f"{old['name']}@{self.time}")
        self.assertEqual(self.client(named).value(b"/app/k"), b"first")


class EnvFileTest(SettingsCase):
    def test_settings_stand_for_arguments(self):
        self.assertIn("/app/", self.run_with_settings("du"))
        self.run_with_settings("quota", "list")
        self.assertIn("etcdd", self.run_with_settings("migrate-cluster"))
        self.m.terminate()
        for words in ("hashkv",), ("snapshot", "status"), ("wal", "dump"):
            self.assertEqual(self.run_with_settings(*words), self.tool(*words, self.data))
        self.assertIn("whole", self.run_with_settings("audit", "verify"))
        self.assertIn("FILE is required", self.run_with_settings("snapshot", "export", code=1))
        self.run_with_settings("snapshot", "export", self.path("out.db"))
        self.assertEqual(self.tool("hashkv", self.path("out.db")), self.tool("hashkv", self.data))

    def test_no_target_is_guessed(self):
        file = pathlib.Path(self.path("client.env"))
        undo = ("undo", "--prefix", "/app/", "--revision", 2, "--yes", "--env-file", file)
        line = f"ETCDCTL_ENDPOINTS={self.m.endpoint}\n"
        for text, error in (("", "no variable"), ("ETCDCTL_API=3", "no endpoint"),
                            ("ETCD_ENDPOINTS=a:1", "no endpoint"), ("# \\\n" + line, "line 1"),
                            ("ETCD_NAME=a\nETCD_DATA_DIR=/a\nETCD_ENDPOINTS=a:1", "no endpoint"),
                            ("ETCD_DATA_DIR=/a\nETCD_SERVERS=http://a:1", "no endpoint"),
                            ("ETCD_NAME=a\nETCD_DATA_DIR=/a\nETCD_HOST=a", "no endpoint"),
                            ("\n" + line[:-1] + "$A", "line 2"), ("export ETCD_NAME=a", "export")):
            file.write_text(text, "utf-8")
            process = self.launch(*undo)
            self.assertIn(error, process.communicate()[1])
            self.assertNotEqual(process.returncode, 0)
        for text in ("", "kind: Pod", "name: a\nlisten-client-urls: http://127.0.0.1:1",
                     "scope: shop\nname: pg1\netcd3:\n  hosts: a:1"):
            file.write_text(text, "utf-8")
            process = self.launch(*undo[:-2], "--config-file", file)
            self.assertRegex(process.communicate()[1], "no endpoint|would not start")
        file.write_text(f"Advertise-Client-URLs: http://{self.m.endpoint}", "utf-8")
        self.assertIn("/app/", self.tool("du", "--config-file", file))
        of_member = pathlib.Path(self.path("env")).read_text("utf-8")
        file.write_text(of_member + "ETCDCTL_ENDPOINTS=127.0.0.1:1\n", "utf-8")
        self.tool("undo", "--prefix", "/app/", "--time", self.time, "--dry-run", *undo[-2:])
        file.write_text("ETCD_NAME=a\nexport " + line, "utf-8")
        self.assertIn("Cluster to change: " + self.m.endpoint, self.tool(*undo))
        self.assertEqual(self.client(self.m).value(b"/app/k"), b"first")

    def test_a_client_file_that_has_one_meaning_is_accepted(self):
        file = pathlib.Path(self.path("client.env"))
        line = f"ETCDCTL_ENDPOINTS={self.m.endpoint}\n"
        for text in f"# \\\n{line}export ETCDCTL_ENDPOINTS", line + "ETCDCTL_USER=root:$ecret":
            with self.subTest(text):
                file.write_text(text, "utf-8")
                self.assertIn("/app/", self.tool("du", "--env-file", file))

    def test_undo_names_the_revisions_and_finds_the_archive(self):
        client = self.client(self.m)
        for number in range(9):
            client.put(b"/app/%d" % number, b"v")
        then, revision = pairs(client), revision_of(client)
        for key in then:
            client.delete(key)
        for _ in range(6):
            client.put(b"/app/\x1b", b"v")
            client.delete(b"/app/\x1b")
        undo = ("undo", "--prefix", "/app/")
        said = self.run_with_settings(*undo, "--yes", code=128)
        self.assertIn(f"--revision {revision} is before the deletion of 10 keys", said)
        self.assertEqual(said.count(r"1 key, /app/\x1b"), 5)
        client.compact(self.shipped(client))
        self.run_with_settings(*undo, "--revision", revision, "--yes")
        self.assertEqual(pairs(client), then)


class QuestionTest(SettingsCase):
    def terminal(self):
        ends = pty.openpty()
        for end in ends:
            self.addCleanup(os.close, end)
        return ends

    def answer(self, words, text):
        """Returns the exit code, and whether the command has asked."""
        keyboard, terminal = self.terminal()
        process = subprocess.Popen(
            ["setsid", "--ctty", backup_case.utl_binary(), *words, *self.settings],
            stdin=terminal, stdout=terminal, stderr=terminal)
        self.addCleanup(process.kill)
        os.write(keyboard, text + b"\n")
        shown, over = b"", member.deadline()
        while process.poll() is None or select.select([keyboard], [], [], 0)[0]:
            self.assertFalse(over(), shown)
            if select.select([keyboard], [], [], 0.02)[0]:
                shown += os.read(keyboard, 1 << 16)
        return process.returncode, bool(re.search(f"(?s)Plan: .*{QUESTION}", shown.decode()))

    def assert_asks(self, state, *words):
        before = state()
        self.assertEqual((self.answer(words, b"no"), state()), ((1, True), before))
        self.assertEqual(self.answer(words, b"yes"), (0, True))
        self.assertNotEqual(state(), before)

    def assert_asks_nothing(self, state, *words):
        before = state()
        self.assertEqual(self.answer(words, b"no"), (0, False))
        self.assertNotEqual(state(), before)

    def test_a_stopped_member(self):
        file = self.snapshot(2)
        self.m.terminate()
        self.assert_asks_nothing(pathlib.Path(file).read_bytes, "snapshot", "export", file)
        self.assert_asks_nothing(lambda: files_in(self.data), "failover")
        for words in ("restore",), ("restore", file):
            self.assert_asks(lambda: files_in(self.data), *words)
        for words in (("backup", "restore", "--set-aside-old-data"), ("set-aside", "--yes"),
                      ("snapshot", "restore", file, "--set-aside-old-data"), ("set-aside",)):
            self.assert_asks_nothing(lambda: files_in(self.data), *words)

    def test_the_removal_of_a_member(self):
        own = f"one={self.peer}"
        self.run_with_settings("resize", "--members",
                               f"{own},new=http://127.0.0.1:{member.free_port()}")
        self.assert_asks_nothing(lambda: self.etcdctl("member", "list", endpoint=self.m.endpoint),
                                 "resize", "--members", own)

    def test_the_archive(self):
        self.m.terminate()
        [old] = self.timelines()
        self.run_with_settings("restore", "--revision", 2, "--yes")
        new = self.archiving(data_dir=self.data)
        self.assert_asks_nothing(lambda: pairs(self.client(new)),
                                 "backup", "lost-writes", "--put-back", "--endpoints", new.endpoint)
        new.terminate()
        self.assert_asks_nothing(lambda: files_in(self.archive), "backup", "accept-loss")
        self.assert_asks(lambda: files_in(self.archive),
                         "backup", "delete-timeline", "--timeline", old["name"], "--force")


if __name__ == "__main__":
    unittest.main()
