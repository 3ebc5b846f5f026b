"""`etcddutl quota`, and what clients notice of it (docs/operations.md)."""

import contextlib
import unittest

import grpc

import api
import logins
import member
import polling
from doctor_case import utl
from http_pages import fetch
from usage_case import UsageCase, call

EXHAUSTED = grpc.StatusCode.RESOURCE_EXHAUSTED


class QuotaTest(UsageCase):

    def test_the_culprit_is_stopped_alone(self):
        m = self.member().start()
        client = self.client(m)
        self.assertEqual(self.quotas(m), [])
        self.ask(m, "quota", "set", "--yes", "/a/", "--bytes", "1KiB", "--keys", "2")
        self.ask(m, "quota", "set", "--yes", "/w\n\"", "--keys", "1", "--warn-only")
        client.put(b"/a/1", b"v" * 1020)
        self.assert_code(EXHAUSTED, 'quota of prefix "/a/" exceeded: it holds 1024 bytes, the '
                         "request adds 4, and the limit is 1024", client.put, b"/a/2", b"")
        self.assert_code(EXHAUSTED, "quota", client.Lock, api.LockRequest(name=b"/a/l"), timeout=20)
        self.assert_code(EXHAUSTED, "quota", client.Campaign, api.CampaignRequest(name=b"/a/e"),
                         timeout=20)
        for key in b"/a/1", b"/secret", b'/w\n"1', b'/w\n"2':
            client.put(key, b"w" * 1020)
        self.assertEqual(list(client.alarm().alarms), [])
        self.assertEqual(self.quotas(m)[0], {
            "prefix": "/a/", "keys": 1, "bytes": 1024, "history_bytes": 0, "keys_limit": 2,
            "bytes_limit": 1024, "history_bytes_limit": 0, "warn_only": False})
        page = fetch(m.port, "/metrics")[2]
        self.assertIn('etcdd_quota_used{mode="refuse",prefix="/a/",resource="bytes"} 1024\n', page)
        self.assertIn(r'etcdd_quota_used{mode="warn",prefix="/w\\n\\\"",resource="keys"} 2', page)
        self.assertIn('etcdd_quota_refusals_total{prefix="/a/"} 3\n', page)
        self.assertNotIn("secret", page)
        self.until("a warning", lambda: any(
            line["msg"] == "a prefix has reached its quota" and line["warn-only"]
            for line in m.log()))
        self.ask(m, "quota", "remove", "/a/")
        client.put(b"/a/2", b"")
        self.assertNotIn('"/a/"', fetch(m.port, "/metrics")[2])
        self.assertIn("has no quota", self.ask(m, "quota", "remove", "/a/", code=1))

    def test_numbers_are_decimal_and_sizes_may_have_fractions(self):
        m = self.member().start()
        for typed, size in (("010", 10), ("1.5GiB", 3 << 29), ("0.1 kb", 100), ("02Mi", 2 << 20)):
            self.ask(m, "quota", "set", "--yes", "/a/", "--bytes", typed, "--keys", "010")
            [quota] = self.quotas(m)
            self.assertEqual((quota["bytes_limit"], quota["keys_limit"]), (size, 10))
        for typed in "0x10", "1.2.3", "GiB", "8EiB":
            self.assertIn("such as", self.ask(m, "quota", "set", "--yes", "/a/", "--bytes", typed,
                                              code=1))
        for command in ("du --depth", "du --limit", "top --limit", "console --port",
                        "undo --prefix a --revision"):
            self.assertIn("decimal", self.ask(m, *command.split(), "0x10", code=1))

    def test_limits_are_listed_as_typed_and_one_below_the_use_gets_a_warning(self):
        m = self.member().start()
        for size in "2 GiB", "1.5 GiB", "500 MiB", "2 GB", "12.5 MB", "10 B":
            self.ask(m, "quota", "set", "--yes", "/a/", "--bytes", size)
            self.assertIn(f"0 B of {size} ", self.ask(m, "quota", "list"))
        self.client(m).put(b"/a/1", b"123456")
        limited = "/a/", "--history-bytes", "1MB", "--bytes"
        self.assertEqual(self.set_quota(m, *limited, "10"), "")
        self.assertIn("/a/ is above --bytes already: 10 B of 9 B", self.set_quota(m, *limited, "9"))
        for flag in "--bytes", "--keys":
            self.assertIn("history has no limit", self.set_quota(m, "/a/", flag, "10"))

    def test_a_rise_of_the_feature_level_is_announced_and_asked_for_on_a_terminal(self):
        trial = "/a/", "--keys", "1", "--warn-only"
        for flags, answer in ((), None), ((), "yes"), (("--yes",), "no"):
            m = self.member().start()
            self.assertIn("nothing was changed", self.set_quota(m, *trial, answer="no", code=1))
            self.assertIn("add --yes", self.set_quota(m, *trial, agrees=False, code=1))
            self.assertEqual((self.level(m), self.quotas(m)), (0, []))
            self.assertIn("raises the cluster's feature level",
                          self.set_quota(m, *trial, *flags, answer=answer))
            self.assertEqual(self.level(m), 3)
        self.ask(m, "quota", "remove", "/a/")
        self.assertEqual(self.set_quota(m, *trial, answer="no"), "")
        self.assertEqual(self.set_quota(m, *trial, agrees=False), "")

    def test_a_refusal_below_the_limit_is_logged(self):
        m = self.member().start()
        self.set_quota(m, "/a/", "--bytes", "100")
        self.assert_code(EXHAUSTED, "quota", self.client(m).put, b"/a/1", b"v" * 100)
        m.wait_for_log("a prefix has reached its quota")

    def test_a_repeated_lock_outlasts_the_limit(self):
        m = self.enterContext(member.Cluster(2)).start().members[0]
        client = self.client(m)
        polling.until("a quota", lambda: utl("quota", "set", "--yes", "/a/", "--history-bytes",
                                             "100",
                                             "--endpoints", m.endpoint).returncode == 0)
        client.grant(1000, 2)
        client.put(b"/a/l/2", b"", lease=2)  # as its first request has, at a member that is gone
        for _ in range(100):
            with contextlib.suppress(grpc.RpcError):
                client.put(b"/a/k", b"")
        again = client.Lock.future(api.LockRequest(name=b"/a/l", lease=2),
                                   timeout=member.PATIENCE_SECONDS)
        self.assertRaises(grpc.FutureTimeoutError, again.result, timeout=0.5)
        self.ask(m, "quota", "remove", "/a/")
        self.assertEqual(again.result().key, b"/a/l/2")

    def test_an_error_shows_sizes_only_to_who_may_read_the_whole_prefix(self):
        m = self.member("--bcrypt-cost", "4").start()
        client = self.client(m)
        self.set_quota(m, "al", "--history-bytes", "99999")
        for _ in range(2):
            client.put(b"alfred", b"v" * 777)
        logins.turn_on(client, "alice")
        alice = self.client(m, metadata=logins.log_in(client, "alice"))
        root = "--user", "root:" + logins.PASSWORD
        writes = (lambda: alice.put(b"alice", b""),
                  lambda: alice.txn([{"request_put": {"key": b"alice"}}]),
                  lambda: alice.Lock(api.LockRequest(name=b"alice"), timeout=20))
        for flag in "--history-bytes", "--keys", "--bytes":
            self.set_quota(m, "al", flag, "1", *root)
            for write in writes:
                with self.assertRaises(grpc.RpcError) as refused:
                    write()
                self.assertRegex(refused.exception.details(), r'^\D*"al" exceeded\D*$')
        self.set_quota(m, "alice", "--bytes", "1", *root)
        self.assert_code(EXHAUSTED, "holds 0 bytes, the request adds 5", writes[0])

    def test_mistakes(self):
        self.assertIn("needs --bytes", self.utl("quota", "set", "--yes", "/a/", code=128))
        for flag in "--bytes=0", "--bytes=-1", "--bytes=2XB", "--bytes=99EiB", "--keys=-1":
            self.assertIn(flag.split("=")[0], self.utl("quota", "set", "--yes", "/a/", flag,
                                                       code=1))

    def test_only_root_and_no_use_for_a_stranger(self):
        m = self.member("--bcrypt-cost", "4").start()
        client = self.client(m)
        logins.turn_on(client, "alice")
        alice = self.client(m, metadata=logins.log_in(client, "alice"))
        for method, fields in (("Set", {"limits": {"keys": 1}}), ("Remove", {}), ("List", {})):
            self.assert_code(grpc.StatusCode.PERMISSION_DENIED, "permission denied",
                             call, alice, "Quota/" + method, **fields)
        self.assertNotIn("raised the feature level", m.messages())
        self.ask(m, "quota", "set", "--yes", "", "--bytes", "1", "--user",
                 "root:" + logins.PASSWORD)
        self.assert_code(EXHAUSTED, "quota", alice.put, b"alice", b"")
        self.assert_code(grpc.StatusCode.PERMISSION_DENIED, "denied", alice.put, b"bob", b"")
        self.assert_code(grpc.StatusCode.PERMISSION_DENIED, "denied", alice.txn,
                         [{"request_put": {"key": b"bob"}}])

    def test_restarts_and_images(self):
        cluster = self.started(3, "--snapshot-count", "20", "--snapshot-catchup-entries", "5")
        leader = self.leader_of(cluster)
        away = next(m for m in cluster.members if m is not leader)
        self.until("a first quota", lambda: call(
            self.clients[away], "Quota/Set", prefix=b"/old/", limits={"keys": 1}))
        self.assertEqual(away.terminate(), 0)
        self.ask(leader, "quota", "remove", "/old/")
        self.ask(leader, "quota", "set", "--yes", "/a/", "--history-bytes", "10kB")
        for _ in range(101):
            self.clients[leader].put(b"/a/k", b"v" * 96)
        self.truncate_log(leader)
        away.start().wait_for_log("applied snapshot")
        leader.kill()
        leader.start()
        for m in cluster.members:
            self.until("the quota", lambda m=m: [
                (quota.prefix, quota.history_bytes)
                for quota in call(self.clients[m], "Quota/List").quotas] == [(b"/a/", 10000)])
            self.assert_code(EXHAUSTED, "history holds 10000", self.clients[m].put, b"/a/k", b"")
            self.assertEqual(self.du(m, "/a/")[0]["history_bytes"], 10000)
        self.clients[away].compact(self.clients[away].get(b"any").header.revision, physical=False)
        for m in cluster.members:
            self.clients[m].put(b"/a/k", b"")
        self.same_hashes(cluster.members)

    def test_a_backup_keeps_quotas_in_etcdd_and_restores_in_etcd(self):
        m = self.member().start()
        self.ask(m, "quota", "set", "--yes", "/a/", "--keys", "1")
        self.client(m).put(b"/a/1", b"v")
        backup = self.save(m, "backup")
        ours = self.from_backup(backup, "ours", stock=False)
        self.assertEqual(self.quotas(ours), self.quotas(m))
        self.assert_code(EXHAUSTED, "quota", self.client(ours).put, b"/a/2", b"")
        theirs = self.client(self.from_backup(backup, "theirs", stock=True))
        self.assertEqual(theirs.value(b"/a/1"), b"v")
        theirs.put(b"/a/2", b"")


if __name__ == "__main__":
    unittest.main()
