"""The ways back after a loss: --force-new-cluster, a restore, a member that replaces another."""

import contextlib
import http.server
import os
import re
import shutil
import subprocess
import threading
import unittest
import urllib.request

import api
import backup_case
import member
from case import ProcessesTest
from directories import IS_ROOT, NOBODY, digest
from failpoints import Failpoints

_TICKS = ("--heartbeat-interval", "50", "--election-timeout", "500")
_ENABLE = 1


class RecoveryTest(backup_case.BackupTest, ProcessesTest):

    def forced(self, m):
        m.args.append("--force-new-cluster")
        return self.client(m.start())

    def listed(self, client):
        return client.MemberList(api.message("MemberListRequest")(), timeout=20).members


class DowngradeTest(RecoveryTest):

    def enable(self, client):
        self.until("a downgrade", lambda: client.Downgrade(
            api.message("DowngradeRequest")(action=_ENABLE, version="3.6"), timeout=20))

    def test_a_salvaged_follower_misses_nothing_and_a_forced_start_cancels(self):
        cluster = self.started(3)
        leader = self.leader_of(cluster)
        m = next(m for m in cluster.members if m is not leader)
        self.enable(self.clients[leader])
        self.until("version 3.6", lambda: self.clients[m].status().storageVersion == "3.6.0")
        m.terminate()
        self.clients[leader].put(b"k", b"missed")
        self.utl("salvage", m.data_dir, "--to", self.path("salvaged"))
        m.data_dir = self.path("salvaged")
        client = self.client(m.start())
        self.assertEqual(client.value(b"k"), b"missed")
        self.assertTrue(client.status().downgradeInfo.enabled)
        for one in cluster.members:
            one.kill()
        self.assertFalse(self.forced(m).status().downgradeInfo.enabled)

    def test_a_downgrade_that_only_the_log_has(self):
        for alone in (True, False):
            with self.subTest(alone=alone):
                m = self.member().start()
                client = self.client(m)
                # What a killed etcd leaves: a database that is behind the log.
                of_etcd, imported = self.path(f"etcd-{alone}"), self.path(f"imported-{alone}")
                os.makedirs(of_etcd + "/member/snap")
                os.rename(self.save(m, "backup"), of_etcd + "/member/snap/db")
                self.enable(client)
                if not alone:
                    client.MemberAdd(api.message("MemberAddRequest")(
                        peerURLs=[f"http://{m.host}:{member.free_port()}"], isLearner=True),
                        timeout=20)
                m.kill()
                shutil.copytree(m.data_dir + "/member/wal", of_etcd + "/member/wal")
                said = subprocess.run(
                    [backup_case.utl_binary(), "import", "--data-dir", of_etcd, "--to", imported],
                    stderr=subprocess.PIPE, encoding="utf-8", check=True).stderr
                self.assertEqual("`etcdctl downgrade cancel`" in said, not alone, said)
                salvaged = self.path(f"salvaged-{alone}")
                self.utl("salvage", m.data_dir, "--to", salvaged)
                for data_dir in (imported, salvaged):
                    new = self.client(self.member(data_dir=data_dir).start())
                    self.assertEqual(new.status().downgradeInfo.enabled, not alone, data_dir)
                self.assertFalse(self.forced(m).status().downgradeInfo.enabled)


class ForceTest(RecoveryTest):

    def test_the_last_answered_write_stays(self):
        for leads in (True, False):
            with self.subTest(leads=leads):
                cluster = self.cluster(3, "--heartbeat-interval", "20", "--election-timeout",
                                       "3000")
                points = {m: Failpoints(m) for m in cluster.members}
                self.clients = {m: self.client(m) for m in cluster.start().members}
                leader = self.leader_of(cluster)
                m = leader if leads else next(m for m in cluster.members if m is not leader)
                self.clients[m].put(b"k", b"earlier")
                # From here on the others commit each entry long before this WAL has it.
                points[m].arm("raftBeforeSave", "sleep(100)")
                for value in b"first", b"second", b"answered":
                    self.clients[m].put(b"k", value)
                for one in (m, *cluster.members):
                    one.kill()
                self.assertEqual(self.forced(m).value(b"k"), b"answered")

    def test_on_a_new_machine(self):
        cluster = self.started(3, *_TICKS)
        m = cluster.members[0]
        for other in cluster.members[1:]:
            cluster.forget(other)
        m.kill()
        old_url, m.peer_port = m.peer_url, member.free_port()
        m.peer_url = f"http://{m.host}:{m.peer_port}"
        m.args += ["--initial-advertise-peer-urls", m.peer_url]
        client = self.forced(m)
        self.assertEqual([list(one.peerURLs) for one in self.listed(client)], [[m.peer_url]])
        line = m.wait_for_log("the member list gets the peer URLs of --initial-advertise-peer-urls")
        self.assertEqual(line["listed-peer-urls"], [old_url])
        self.assertEqual(m.log_text().count("--force-new-cluster removes another member"), 2)
        joiner = cluster.joiner()
        client.MemberAdd(api.message("MemberAddRequest")(peerURLs=[joiner.peer_url],
                                                         isLearner=True), timeout=20)
        joiner.start()


class RestoreTest(RecoveryTest):

    def test_a_downgrade_ends(self):
        m = self.member().start()
        client = self.client(m)
        self.until("a downgrade", lambda: client.Downgrade(
            api.message("DowngradeRequest")(action=_ENABLE, version="3.6"), timeout=20))
        self.until("version 3.6", lambda: client.status().storageVersion == "3.6.0")
        backup = self.save(m, "backup")
        m.kill()
        self.utl("snapshot", "restore", backup, "--data-dir", self.path("restored"))
        self.utl("salvage", m.data_dir, "--to", self.path("from-log"))
        m.start().terminate()
        self.utl("salvage", m.data_dir, "--to", self.path("from-storage"))
        names = ("restored", "from-log", "from-storage")
        clients = [self.client(self.member(data_dir=self.path(name)).start()) for name in names]
        for name, new in zip(names, clients):
            with self.subTest(name):
                self.assertFalse(new.status().downgradeInfo.enabled)
                self.until("version 3.7", lambda new=new: new.status().storageVersion == "3.7.0")

    def test_a_directory_that_is_not_empty(self):
        m = self.member().start()
        said = self.utl("snapshot", "restore", self.save(m, "backup"), "--data-dir", m.data_dir,
                        code=1)
        self.assertIn("not empty or could not be read: it holds member. Stop the member", said)


@unittest.skipUnless(IS_ROOT and member.installed("setpriv"), "needs root and setpriv")
class OwnerTest(RecoveryTest):

    def setUp(self):
        self.origin = self.member().start()
        self.client(self.origin).put(b"k", b"v")
        self.backup = self.save(self.origin, "backup")
        self.origin.terminate()
        os.chmod(self.path(""), 0o755)

    def of_nobody(self, name):
        os.mkdir(self.path(name), 0o700)
        os.chown(self.path(name), 65534, 65534)
        return self.path(name)

    def assert_serves(self, m):
        self.assertEqual(self.client(m.start()).value(b"k"), b"v")
        self.assertEqual(m.terminate(), 0)

    def follow_advice(self, m):
        before = digest(m.data_dir)
        self.assertEqual(m.run_to_end(), 1)
        self.assertEqual(digest(m.data_dir), before)
        advice = m.log()[-1]["error"]
        for command in re.findall("`(ch[^`]*)`", advice):
            subprocess.run(command.split(), check=True)
        self.assert_serves(m)
        return advice

    def test_what_root_writes_into_the_directory_of_a_service_is_the_services(self):
        self.utl("snapshot", "restore", self.backup, "--data-dir", self.of_nobody("restored"))
        self.utl("salvage", self.origin.data_dir, "--to", self.of_nobody("salvaged"))
        for data_dir in (self.path("restored"), self.path("salvaged")):
            self.utl("check", data_dir)
            self.utl("snapshot", "export", data_dir, data_dir + ".db")
            self.assert_serves(self.member("--force-new-cluster", data_dir=data_dir))
            paths = [os.path.join(folder, name) for folder, folders, names in os.walk(data_dir)
                     for name in folders + names]
            self.assertEqual([path for path in paths if os.stat(path).st_uid != 65534], [])
            self.assert_serves(self.member(data_dir=data_dir, prefix=NOBODY))

    def test_restore_and_member_say_what_to_run(self):
        data_dir, wal_dir = self.path("above/data"), self.path("wal")
        said = subprocess.run([backup_case.utl_binary(), "snapshot", "restore", self.backup,
                               "--data-dir", data_dir, "--wal-dir", wal_dir],
                              stderr=subprocess.PIPE, encoding="utf-8", check=True).stderr
        self.assertIn(f"chown -R USER: {data_dir} {wal_dir}", said)
        m = self.member("--wal-dir", wal_dir, data_dir=data_dir, prefix=NOBODY)
        self.assertRegex(self.follow_advice(m), f"Move {data_dir} to a place .* `chmod a\\+x ")

    def test_root_keeps_what_it_could_not_use_as_anothers(self):
        for number, rights in enumerate(("+chown", "+chown,+dac_override", "+chown,+fowner")):
            with self.subTest(rights):
                data_dir = self.of_nobody(f"data-{number}")
                os.chmod(data_dir, 0o777)
                m = self.member(data_dir=data_dir,
                                prefix=["setpriv", "--bounding-set=-all," + rights])
                self.client(m.start()).put(b"k", b"v")
                self.assertEqual(os.stat(data_dir + "/member").st_uid, 0)

    def test_root_changes_nothing_through_a_link_of_the_service(self):
        m, target = self.origin, self.path("of-root")
        with open(target, "wb") as file:
            file.write(b"kept")
        os.chmod(target, 0o644)
        subprocess.run(["chown", "-R", "65534:65534", m.data_dir], check=True)
        os.symlink(target, os.path.join(m.backend_dir(), "link"))
        self.assert_serves(m)
        self.assertEqual(os.stat(target).st_mode & 0o777, 0o644)
        note = m.data_dir + "/member/etcdd.lock"
        os.remove(note)
        os.symlink(target + "-new", note)
        self.assertEqual(m.run_to_end(), 1)
        self.assertIn(note, m.log()[-1]["error"])
        self.assertFalse(os.path.exists(target + "-new"))

    def test_a_storage_file_of_root_is_not_taken_for_damage(self):
        m = self.member(data_dir=self.origin.data_dir, prefix=NOBODY)
        subprocess.run(["chown", "-R", "65534:65534", self.origin.scratch], check=True)
        current = os.path.join(m.backend_dir(), "CURRENT")
        os.chown(current, 0, 0)
        self.follow_advice(m)


class ReplaceTest(RecoveryTest):

    @contextlib.contextmanager
    def cut_off(self, m):
        """In this member's place answers one that hears nothing of its cluster any more."""
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(m.peer_url + "/members") as reply:
            body, cluster_id = reply.read(), reply.headers["X-Etcd-Cluster-ID"]
        m.terminate()

        class Stale(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200 if self.path == "/members" else 500)
                self.send_header("X-Etcd-Cluster-ID", cluster_id)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        with http.server.ThreadingHTTPServer((m.host, m.peer_port), Stale) as server:
            server.handle_error = lambda *_: None  # members hang up on it
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                yield
            finally:
                server.shutdown()

    def test_at_the_same_url_while_the_first_peer_lags(self):
        cluster = self.started(5, *_TICKS, "--strict-reconfig-check=false")
        first, old, *rest = sorted(cluster.members, key=lambda m: m.peer_url)
        client, old_id = self.clients[rest[0]], self.clients[old].status().header.member_id
        self.clients[first].get(b"k")  # it knows that all have started
        with self.cut_off(first):
            old.terminate()
            shutil.rmtree(old.data_dir)
            self.put_somewhere(rest, b"k", b"v")
            client.MemberRemove(api.message("MemberRemoveRequest")(ID=old_id), timeout=20)
            added = client.MemberAdd(api.message("MemberAddRequest")(peerURLs=[old.peer_url]),
                                     timeout=20)
            old.args += ["--initial-cluster-state", "existing"]
            self.assertEqual(self.client(old.start()).status().header.member_id, added.member.ID)


if __name__ == "__main__":
    unittest.main()
