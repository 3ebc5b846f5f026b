"""The audit log of real members, and etcddutl audit verify."""

import collections
import datetime
import hashlib
import json
import os
import pathlib
import random
import shutil
import signal
import subprocess
import tempfile
import unittest
import urllib.request

import grpc

import api
import backup_case
import certificates
import faulty_disk
import logins
import member
import released
from audit_files import changes_of, entries_of, lines_of, rotated_files, text_of, verify, with_log
from case import ProcessesTest
from checked_writer import CheckedWriter
from etcdctl import Etcdctl
from http_pages import fetch, metric
from usage_case import call as usage_call


def history_of(client):
    last = client.get(b"k").header.revision
    return [(revision, sorted(event.kv.key.decode() for event in events))
            for revision, events in client.history(2, last)]


def time_of(line):
    return datetime.datetime.fromisoformat(line["time"].replace("Z", "+00:00"))


def dropped(m):
    return metric(fetch(m.port, "/metrics")[2], "etcdd_audit_log_dropped_lines_total")


def put_op(key):
    return api.RequestOp(request_put={"key": key, "value": b"VALUE"})


def begin_write(client, rng, key, earlier):
    kind = rng.randrange(4)
    if kind == 0:
        return client.Put.future(api.PutRequest(key=key, value=b"VALUE"))
    if kind == 1:
        return client.DeleteRange.future(api.DeleteRangeRequest(key=earlier))
    if kind == 2:
        return client.Lock.future(api.LockRequest(name=key, lease=1))
    inner = {"compare": [api.Compare(key=earlier, target=3, value=b"VALUE")],
             "success": [put_op(key + b"/yes")], "failure": [put_op(key + b"/no")]}
    return client.Txn.future(api.TxnRequest(
        success=[put_op(key), api.RequestOp(request_txn=inner)], failure=[put_op(b"never")]))


class AuditLogTest(ProcessesTest):

    def verdict(self, m):
        said = verify(m, "-w", "json")
        self.assertEqual(said.returncode, 0, said.stderr)
        return json.loads(said.stdout)

    def test_a_random_run_has_each_write_once(self):
        cluster = self.cluster(3, "--election-timeout=3000")
        for m in cluster.members:
            with_log(m, "--audit-log-max-bytes=8192", "--audit-log-max-files=99")
        clients = [self.client(m) for m in cluster.start().members]
        rng = random.Random(1)
        clients[0].grant(600, 1)
        for first in range(0, 300, 30):
            calls = [begin_write(rng.choice(clients), rng, b"k%d" % n, b"k%d" % rng.randint(0, n))
                     for n in range(first, first + 30)]
            rng.shuffle(calls)
            for call in calls[:10]:
                call.cancel()
            for call in calls[10:]:
                call.result(60)
        clients[1].LeaseRevoke(api.LeaseRevokeRequest(ID=1))
        self.until("the logs have the history",
                   lambda: changes_of(*cluster.members) == history_of(clients[0]))
        history = history_of(clients[0])
        for m in cluster.members:
            self.until("each log has all of it", lambda m=m: "evoke" in text_of(m))
        for m in cluster.members:
            m.terminate()
            self.assertLessEqual({revision for revision, _ in history},
                                 {line["revision"] for line in entries_of(m).values()})
            self.assertGreater(self.verdict(m)["files"], 1)
            self.assertNotIn("VALUE", text_of(m))
            self.assertEqual(os.stat(m.audit).st_mode & 0o777, 0o600)

    def test_rotations_during_a_check_break_no_chain(self):
        for files in 1, 200:
            with self.subTest(files=files):
                m = with_log(self.member(), "--audit-log-max-bytes=4096",
                             f"--audit-log-max-files={files}").start()
                with CheckedWriter([[m]], 2000, prefix=b"k" * 200):
                    self.until("a rotation", lambda m=m: rotated_files(m))
                    ends = {self.verdict(m)["last_seq"] for _ in range(50)}
                self.assertGreater(len(ends), 1)

    def test_each_member_records_every_kind_of_change(self):
        cluster = self.cluster(2, "--bcrypt-cost=4", "--strict-reconfig-check=false")
        asked, other = (with_log(m) for m in cluster.members)
        client = self.client(cluster.start().members[0])
        logins.turn_on(client, "alice")
        login = logins.log_in(client, "alice")
        alice = self.client(asked, metadata=login)
        root = self.client(asked, metadata=logins.log_in(client, "root"))
        lease = alice.grant(600).ID
        alice.Lock(api.LockRequest(name=b"alice", lease=lease))
        rival = client.Lock.future(api.LockRequest(name=b"alice"), metadata=login)
        self.until("it waits", lambda: alice.get(b"alice", range_end=b"alicf").count == 2)
        rival.cancel()
        self.until("it has left", lambda: alice.get(b"alice", range_end=b"alicf").count == 1)
        alice.LeaseRevoke(api.LeaseRevokeRequest(ID=lease))
        root.compact(2)
        root.alarm()
        for action in 1, 2:
            root.alarm(action, member=7, alarm=1)
        self.until("a quota", lambda: usage_call(root, "Quota/Set", prefix=b"q",
                                                 limits={"keys": 1}))
        url = f"http://127.0.0.1:{member.free_port()}"
        added = root.MemberAdd(api.message("MemberAddRequest")(peerURLs=[url], isLearner=True))
        root.MemberRemove(api.message("MemberRemoveRequest")(ID=added.member.ID))
        for m in cluster.members:
            self.until("the last line", lambda m=m: "member_remove" in text_of(m))

        copies = entries_of(other)
        self.assertEqual(
            [(line["method"].removeprefix("entry/"), line["user"]) for line in copies.values()],
            [("auth_user_add", ""), ("auth_user_grant_role", ""), ("auth_user_add", ""),
             ("auth_role_add", ""), ("auth_role_grant_permission", ""),
             ("auth_user_grant_role", ""), ("auth_enable", ""), ("lease_grant", "alice"),
             ("txn", "alice"), ("lease_grant", "alice"), ("txn", "alice"), ("txn", ""),
             ("lease_revoke", "alice"), ("compaction", "root"), ("alarm", "root"),
             ("alarm", "root"), ("quota_change", "root"), ("member_add", ""),
             ("member_remove", "")])
        self.assertIn({"ID": f"{added.member.ID:x}", "isLearner": "true", "peerURLs": url},
                      [line.get("details") for line in copies.values()])
        originals = entries_of(asked)
        self.assertEqual(list(originals), list(copies))
        for index, line in list(originals.items())[:-2]:
            self.assertTrue(line["address"], line)
            self.assertEqual(line["keys"], copies[index]["keys"])
        self.assertEqual(changes_of(other), [])
        for secret in logins.PASSWORD, "$2", "JDJ":
            self.assertNotIn(secret, text_of(other))

    def test_beside_the_previous_release_and_after_its_crash(self):
        cluster = self.cluster(2, "--bcrypt-cost=4")
        old, new = (with_log(m) for m in cluster.members)
        old.program = released.program()
        self.clients = {m: self.client(m) for m in cluster.start().members}
        client = self.clients[old]
        if self.leader_of(cluster) is new:
            self.clients[new].MoveLeader(api.message("MoveLeaderRequest")(
                targetID=client.status().header.member_id))
        self.clients[new].put(b"new", b"")
        self.until("a put", lambda: client.put(b"old", b"", client.grant(1).ID))
        self.until("it expires", lambda: all(text_of(m).count('["old"]') == 2 for m in (old, new)))
        self.assertEqual([(line["method"], line["user"]) for line in lines_of(new)
                          if line["keys"] == ["old"]],
                         [("entry/put", ""), ("entry/lease_expiry", "")])
        for _ in range(2):
            old.kill()
            old.program = member.etcdd_binary()
            old.start()
        history = history_of(client)
        old.terminate()
        self.assertEqual(changes_of(old, new), history)
        self.assertEqual(self.verdict(old)["first_seq"], 1)

    def test_after_a_crash_of_0_3(self):
        """That member has logged puts and the expiry of a lease."""
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="etcdd-e2e-"))
        facts = released.unpack("d82ae20-audit-crash", folder)
        m = with_log(self.member(data_dir=os.path.join(folder, "a")), folder=folder)
        m.start().kill()
        history = history_of(self.client(m.start()))
        self.assertEqual(history[-1][0], facts["revision"])
        m.terminate()
        self.assertEqual(changes_of(m), history)
        self.assertEqual(self.verdict(m)["first_seq"], 1)

    def test_callers_without_a_login_displace_nothing(self):
        m = with_log(self.member("--bcrypt-cost=4"), "--audit-log-max-bytes=65536",
                     "--audit-log-max-files=1").start()
        client = self.client(m)
        logins.turn_on(client, "alice")
        forged = self.client(m, metadata=[("token", "forged.1")])
        long = "\x01" * 1000
        for _ in range(100):
            self.assertRaises(grpc.RpcError, client.txn,
                              [put_op(b"%d" % n + long.encode()) for n in range(20)])
            self.assertRaises(grpc.RpcError, forged.get, long.encode())
            self.assertRaises(grpc.RpcError, logins.log_in, client, long)
            self.assertRaises(grpc.RpcError, client.Put, b"\xff")
        alice = self.client(m, metadata=logins.log_in(client, "alice"))
        self.assertRaises(grpc.RpcError, alice.get, b"foreign")
        omitted = metric(fetch(m.port, "/metrics")[2], "etcdd_audit_log_omitted_lines_total")
        m.terminate()
        verdict = self.verdict(m)
        self.assertEqual((verdict["first_seq"], verdict["files"]), (1, 1))
        self.assertEqual(verdict["omitted_lines"], omitted)
        failed = [line for line in lines_of(m) if line["outcome"] != "ok"]
        self.assertEqual(failed[-1]["keys"], ["foreign"])
        self.assertEqual(len(failed) + omitted, 401)

    def test_a_request_that_changes_nothing_displaces_nothing_and_has_no_index(self):
        m = with_log(self.member("--bcrypt-cost=4"), "--audit-log-max-bytes=65536",
                     "--audit-log-max-files=1").start()
        client = self.client(m)
        client.delete(b"missing")
        logins.turn_on(client, "alice")
        for _ in range(1000):
            client.txn([{"request_txn": {}}])
        m.terminate()
        verdict = self.verdict(m)
        self.assertEqual((verdict["first_seq"], verdict["files"]), (1, 1))
        self.assertGreater(verdict["omitted_lines"], 900)
        self.assertEqual([line.get("index") for line in lines_of(m)
                          if line.get("keys") == ["missing"]], [None])

    def test_logrotate(self):
        m, disk, client = self.on_faulty_disk()
        old_files = []

        def put(key):
            client.put(key.encode(), b"")
            self.until("its line", lambda: os.path.exists(m.audit) and key in text_of(m))

        def put_aside(how):
            old_files.append(f"{m.audit}.old{len(old_files)}")
            how(m.audit, old_files[-1])

        for number, (how, then) in enumerate((
                (os.rename, lambda path: None), (os.rename, lambda path: os.mknod(path, 0o600)),
                (shutil.copy, os.remove), (shutil.copy, lambda path: os.truncate(path, 0)))):
            put(f"key{number}")
            put_aside(how)
            try:
                then(m.audit)
            except FileExistsError:
                pass  # the member was faster
        put("key4")
        with disk.stall("write *audit.log") as hung:
            client.put(b"during the truncation", b"")
            self.until("the write hangs", hung)
            put_aside(shutil.copy)
            os.truncate(m.audit, 0)
        put("key5")
        m.terminate()
        self.assertIn("Earlier lines are not in these files", verify(m).stdout)
        said = subprocess.run([backup_case.utl_binary(), "audit", "verify", *old_files, m.audit],
                              capture_output=True, text=True, check=False)
        self.assertIn("whole: seq 1 to 14 in 6 files", said.stdout, said.stderr)

    def test_elections_expiry_and_the_gateway(self):
        m = with_log(self.member()).start()
        client = self.client(m)
        lease = client.grant(600).ID
        leader = client.Campaign(api.CampaignRequest(name=b"e", lease=lease, value=b"VALUE")).leader
        rival = client.Campaign.future(api.CampaignRequest(name=b"e"))
        self.until("it waits", lambda: client.get(b"e", range_end=b"f").count == 2)
        rival.cancel()
        self.until("it has left", lambda: client.get(b"e", range_end=b"f").count == 1)
        client.Proclaim(api.ProclaimRequest(leader=leader, value=b"VALUE2"))
        client.Resign(api.ResignRequest(leader=leader))
        lock = client.Lock(api.LockRequest(name=b"l", lease=lease))
        client.Unlock(api.UnlockRequest(key=lock.key))
        urllib.request.urlopen(f"http://{m.endpoint}/v3/kv/put", b'{"key": "Zw=="}').close()
        self.until("a put", lambda: client.put(b"short", b"VALUE", client.grant(1).ID))
        self.until("it expires", lambda: client.value(b"short") is None)
        history = history_of(client)
        m.terminate()
        self.assertEqual(changes_of(m), history)
        self.assertEqual([line["method"].split("/")[-1] for line in lines_of(m) if line["keys"]],
                         ["Campaign"] * 3 + ["Proclaim", "Resign", "Lock", "Unlock", "Put", "Put",
                                             "lease_expiry"])
        self.assertNotIn("VALUE", text_of(m))

    def test_logins_refusals_administration_and_reads(self):
        m = with_log(self.member("--bcrypt-cost=4"), "--audit-log-read-prefixes=alice/s/").start()
        client = self.client(m)
        logins.turn_on(client, "alice")
        login = logins.log_in(client, "alice")
        alice = self.client(m, metadata=login)
        alice.get(b"alice/open")
        alice.get(b"alice/", range_end=b"alice0")
        alice.put(b"alice/\n\xff", b"VALUE")
        # An unknown group stands before the key.
        alice.Put(b"\x7b\x08\x01\x7c\x0a\x07alice/g")
        for refused in (lambda: logins.log_in(client, "alice", "WRONG"), lambda: alice.get(b"b"),
                        lambda: alice.put(b"c", b"VALUE"), lambda: alice.compact(1),
                        lambda: list(alice.Snapshot(b""))):
            self.assertRaises(grpc.RpcError, refused)
        watch = api.Stream(alice.Watch)
        for key in b"alice/s/1", b"d":
            watch.send(api.WatchRequest(create_request={"key": key}))
            next(watch)
        watch.cancel()
        m.terminate()
        lines = lines_of(m)
        self.assertEqual(
            [(line["method"].split("/")[-1], line["keys"], line["outcome"])
             for line in lines if line["user"] == "alice"],
            [("Authenticate", [], "ok"), ("Range", ["alice/"], "ok"),
             ("Put", ["alice/\n\\xff"], "ok"), ("Put", ["alice/g"], "ok"),
             ("Authenticate", [], "refused"), ("Range", ["b"], "refused"),
             ("Put", ["c"], "refused"), ("Compact", [], "refused"), ("Snapshot", [], "refused"),
             ("Watch", ["alice/s/1"], "ok"), ("Watch", ["d"], "refused")])
        self.assertIn({"name": "alice", "permType": "READWRITE", "key": "alice",
                       "range_end": "alicf"}, [line.get("details") for line in lines])
        for secret in "VALUE", "WRONG", logins.PASSWORD, login[0][1], "$2":
            self.assertNotIn(secret, text_of(m))

    def test_a_write_that_times_out_and_happens_later(self):
        cluster = self.cluster(2, "--election-timeout=3000")
        for m in cluster.members:
            with_log(m)
        self.clients = {m: self.client(m) for m in cluster.start().members}
        leader = self.leader_of(cluster)
        follower, = [m for m in cluster.members if m is not leader]
        follower.kill()
        self.assertRaises(grpc.RpcError, self.clients[leader].Txn,
                          api.TxnRequest(success=[put_op(b"late")]), timeout=0.5)
        self.until("a line", lambda: "late" in text_of(leader))
        follower.start()
        self.until("the logs have the history",
                   lambda: changes_of(leader) == history_of(self.clients[leader]))
        first = next(line for line in lines_of(leader) if line["keys"] == ["late"])
        self.assertTrue(first["client_gone"])
        self.assertIn(first["outcome"], ("unknown", "failed"))

    def test_writes_that_a_lagging_member_finds_over_their_quota(self):
        cluster = self.cluster(3, "--election-timeout=5000")
        for m in cluster.members:
            with_log(m)
        self.clients = {m: self.client(m) for m in cluster.start().members}
        leader = self.leader_of(cluster)
        follower = next(m for m in cluster.members if m is not leader)
        client, lagging = self.clients[leader], self.clients[follower]
        for prefix in b"l/", b"p/":
            self.until("a quota", lambda: usage_call(client, "Quota/Set", prefix=prefix,
                                                     limits={"keys": 1}))
        client.put(b"p/1", b"")
        client.grant(600, 1)
        held = client.Lock(api.LockRequest(name=b"l", lease=1))
        for lease in range(2, 5):
            client.grant(600, lease)
            lagging.get(b"l")
            follower.signal(signal.SIGSTOP)
            for _ in range(4):
                client.put(b"to catch up with", bytes(1 << 20))
            client.Unlock(api.UnlockRequest(key=held.key), timeout=20)
            client.DeleteRange(api.DeleteRangeRequest(key=b"p/%d" % (lease - 1)), timeout=20)
            waiting = lagging.Lock.future(api.LockRequest(name=b"l", lease=lease))
            # The entry has other bytes: it lacks the unknown group.
            put = lagging.Put.future(b"\x7b\x08\x01\x7c\x0a\x03p/%d" % lease)
            client.put(b"meanwhile", b"")
            follower.signal(signal.SIGCONT)
            held = waiting.result(60)
            put.result(60)
        history = history_of(client)
        for m in cluster.members:
            m.terminate()
        self.assertEqual(changes_of(*cluster.members), history)
        self.assertCountEqual(
            [(line["method"].split("/")[-1], *line["keys"])
             for line in lines_of(follower) if line.get("changed")],
            [write for n in range(2, 5) for write in (("Lock", f"l/{n}"), ("Put", f"p/{n}"))])

    def test_a_measured_write_that_happens_just_after_its_timeout(self):
        disks, leader, follower = self.start_on_faulty_disks(self.cluster(2))
        client = self.clients[leader]
        for first in range(0, 5100, 100):
            client.txn([put_op(b"d/%d" % n) for n in range(first, first + 100)])
        # The size of a long range of the past is not known, so another thread reads it on trial.
        past = api.RequestOp(request_range={"key": b"d/", "range_end": b"d0", "revision": 2})
        with disks[follower].stall("sync *.wal"):
            began = datetime.datetime.now(datetime.timezone.utc)
            self.assertRaises(grpc.RpcError, client.Txn,
                              api.TxnRequest(success=[past, put_op(b"late")]))
        self.put_somewhere([leader], b"behind it", b"")
        leader.terminate()
        first, *further = [line for line in lines_of(leader) if "late" in line["keys"]]
        self.assertEqual(first["method"], "/etcdserverpb.KV/Txn")
        # On a slow machine the log gives up first: after the timeout of 7 s, and 3 s more.
        if further:
            self.assertGreater((time_of(first) - began).total_seconds(), 9, further)

    def test_unusual_ways_to_read_a_chosen_prefix(self):
        m = with_log(self.member(), "--audit-log-read-prefixes=/s/").start()
        client = self.client(m)
        client.put(b"/s/k", b"VALUE")
        self.assertEqual(client.Leader(api.LeaderRequest()).kv.value, b"VALUE")
        # The tag of `success` has a 33rd bit.
        plain = api.TxnRequest(success=[{"request_range": {"key": b"/s/k"}}]).SerializeToString()
        self.assertIn(b"VALUE", client.Txn(b"\x92\x80\x80\x80\x10" + plain[1:]).SerializeToString())
        watch = api.Stream(client.Watch)
        watch.send(b"".join(api.WatchRequest(**choice).SerializeToString() for choice in (
            {"create_request": {"key": b"z"}}, {"cancel_request": {}},
            {"create_request": {"range_end": b"\0", "start_revision": 1}})))
        next(watch)
        self.assertEqual(next(watch).events[0].kv.value, b"VALUE")
        watch.cancel()
        m.terminate()
        self.assertEqual([(line["method"].split("/")[-1], line["keys"])
                          for line in lines_of(m)[2:-1]],
                         [("Leader", [""]), ("Txn", ["/s/k"]), ("Watch", [""])])

    def test_names_from_the_usage_service(self):
        m = with_log(self.member(), "--audit-log-read-prefixes=/s/").start()
        for method, prefix in ("List", b"/open/"), ("List", b"/s/a/"), ("Search", b"/"):
            usage_call(self.client(m), "Usage/" + method, prefix=prefix)
        m.terminate()
        self.assertEqual([(line["method"], line["details"]) for line in lines_of(m)[1:-1]],
                         [("/etcdd.v1.Usage/List", {"prefix": "/s/a/"}),
                          ("/etcdd.v1.Usage/Search", {"prefix": "/"})])

    def start_on_faulty_disks(self, cluster):
        disks = {m: faulty_disk.FaultyDisk(with_log(m)) for m in cluster.members}
        for disk in disks.values():
            disk.launch(None)
        for m in cluster.members:
            m.wait_for_log(m.ready)
        self.clients = {m: self.client(m) for m in cluster.members}
        leader = self.leader_of(cluster)
        follower, = [m for m in cluster.members if m is not leader]
        return disks, leader, follower

    def test_quotas_and_one_that_is_set_after_its_timeout(self):
        disks, leader, follower = self.start_on_faulty_disks(self.cluster(2))
        client = self.clients[leader]
        self.until("a quota", lambda: usage_call(client, "Quota/Set", prefix=b"a",
                                                 limits={"bytes": 1}))
        self.assertRaises(grpc.RpcError, client.put, b"a", b"VALUE")
        with disks[follower].stall("sync *.wal"):
            self.assertRaises(grpc.RpcError, usage_call, client, "Quota/Set", prefix=b"late",
                              limits={"keys": 7})
        self.put_somewhere([leader], b"behind it", b"")
        quotas = usage_call(client, "Quota/List").quotas
        leader.terminate()
        lines = [(line["method"], line["outcome"], line.get("details"))
                 for line in lines_of(leader)]
        self.assertIn(("/etcdd.v1.Quota/Set", "ok", {"prefix": "a", "bytes": "1"}), lines)
        self.assertIn(("/etcdserverpb.KV/Put", "failed", None), lines)
        late = "ok", {"prefix": "late", "keys": "7"}
        self.assertEqual([line[1:] for line in lines].count(late), len(quotas) - 1, lines)

    def test_a_certificate_that_names_no_user(self):
        m = with_log(self.member())
        authority = certificates.Authority(m.scratch)
        url, own = f"https://{m.endpoint}", authority.issue("server")
        m.args += ["--listen-client-urls", url, "--advertise-client-urls", url, "--cert-file",
                   own[0], "--key-file", own[1], "--trusted-ca-file", authority.ca,
                   "--client-cert-auth"]
        m.start()
        for name, command in (("root", "user add root --no-password"), ("root", "auth enable"),
                              ("root", "user get nobody"), ("stranger", "user list"),
                              ("stranger", "role add r")):
            certificate, key = authority.issue(name)
            Etcdctl(url).run("--cacert", authority.ca, "--cert", certificate, "--key", key,
                             *command.split())
        m.terminate()
        self.assertEqual([(line["user"], line["method"].split("/")[-1])
                          for line in lines_of(m) if line["outcome"] == "refused"],
                         [("stranger", "UserList"), ("stranger", "RoleAdd")])

    def test_a_pipe_is_refused(self):
        m = with_log(self.member())
        os.mkfifo(m.audit)
        self.assertNotEqual(m.run_to_end(), 0)
        self.assertIn("name an ordinary file", m.log_text())

    def test_the_logs_of_two_members_are_not_one_chain(self):
        one, other = (with_log(self.member()).start() for _ in range(2))
        for m in one, other:
            m.terminate()
        said = verify(one, other.audit)
        self.assertEqual(said.returncode, 1)
        self.assertIn("check each member's log alone", said.stderr)
        pathlib.Path(one.audit).write_text(text_of(one).replace("stop", "stoq"), "utf-8")
        self.assertNotIn("alone", verify(one, other.audit).stderr)

    def test_a_crash_and_tampering(self):
        m = with_log(self.member()).start()
        client = self.client(m)
        for n in range(4):
            client.put(b"k%d" % n, b"VALUE")
        self.until("the lines", lambda: "k3" in text_of(m))
        m.kill()
        path = pathlib.Path(m.audit)
        path.write_text(text_of(m)[:text_of(m).index("k2")], "utf-8")
        m.start()
        history = history_of(client)
        m.terminate()
        self.assertEqual(changes_of(m), history)
        verdict = self.verdict(m)
        self.assertEqual(verdict["crashes"], 1)

        text = text_of(m)
        previous = "0" * 64
        for line in text.splitlines():
            hashed = previous + line[:line.rindex(',"hash"')]
            previous = hashlib.sha256(hashed.encode()).hexdigest()
        self.assertEqual(previous, verdict["last_hash"])
        self.assertEqual(verify(m, "--hash", previous).returncode, 0)
        path.write_text(text.replace("k1", "kx"), "utf-8")
        self.assertIn("line 3: its hash is wrong", verify(m).stderr)
        path.write_text("".join(text.splitlines(keepends=True)[:-1]), "utf-8")
        self.assertEqual(verify(m, "--hash", previous).returncode, 1)

    def on_faulty_disk(self, *flags):
        m = self.member("--memory-limit-bytes=268435456")
        disk = faulty_disk.FaultyDisk(m)
        with_log(m, *flags, folder=disk.root)
        disk.launch(None)
        m.wait_for_log(m.ready)
        return m, disk, self.client(m)

    def test_a_stalled_disk_drops_lines(self):
        m, disk, client = self.on_faulty_disk()
        with disk.stall("write *audit.log"):
            self.until("drops", lambda: client.txn(
                [put_op(b"%d" % n + b"k" * 1000) for n in range(100)]) and dropped(m) > 0)
            count = dropped(m)
        writes = client.get(b"k").header.revision - 1
        m.terminate()
        self.assertEqual(self.verdict(m)["dropped_lines"], count)
        self.assertEqual(len(changes_of(m)) + count, writes)

    def test_a_stalled_disk_delays_requests(self):
        m, disk, client = self.on_faulty_disk("--audit-log-when-slow=delay")
        with disk.stall("write *audit.log"):
            client.put(b"first", b"VALUE")
            m.wait_for_log("the disk of the audit log is slow")
            self.assert_code(grpc.StatusCode.UNAVAILABLE, "audit log", client.put, b"never", b"")
            waiting = client.Put.future(api.PutRequest(key=b"second"))
            self.assertEqual(client.get(b"a", range_end=b"z").count, 1)
        waiting.result(60)
        m.terminate()
        outcomes = collections.Counter((*line["keys"], line["outcome"])
                                       for line in lines_of(m) if line["keys"])
        self.assertEqual(outcomes,
                         {("first", "ok"): 1, ("never", "failed"): 1, ("second", "ok"): 1})

    def test_a_stalled_disk_delays_messages_of_streams(self):
        m, disk, client = self.on_faulty_disk("--audit-log-when-slow=delay",
                                              "--audit-log-read-prefixes=s/")

        def watch(*keys):
            stream = api.Stream(client.Watch)
            self.addCleanup(stream.cancel)
            for number, key in enumerate(keys, 1):
                stream.send(api.WatchRequest(create_request={"key": key, "watch_id": number}))
            return stream

        with disk.stall("write *audit.log"):
            client.put(b"first", b"VALUE")
            m.wait_for_log("the disk of the audit log is slow")
            self.assert_code(grpc.StatusCode.UNAVAILABLE, "audit log", next, watch(b"s/never"))
            waiting = watch(b"open", b"s/second", b"behind it")
            self.assertEqual(next(waiting).watch_id, 1)
            self.assertTrue(next(watch(b"open")).created)
        self.assertEqual([next(waiting).watch_id for _ in range(2)], [2, 3])
        client.put(b"s/second", b"VALUE")
        self.assertEqual(next(waiting).events[0].kv.key, b"s/second")
        m.terminate()
        self.assertEqual([(*line["keys"], line["outcome"])
                          for line in lines_of(m) if line["method"].endswith("/Watch")],
                         [("s/never", "failed"), ("s/second", "ok")])


if __name__ == "__main__":
    unittest.main()
