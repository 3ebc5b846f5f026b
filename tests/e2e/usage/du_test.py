"""`etcddutl du` and the service behind it (docs/operations.md)."""

import base64
import json
import random
import tarfile
import types
import unittest
import urllib.request

import grpc

import api
import logins
import released
from proxies import ProxyTest
from usage_case import UsageCase, call, counted


def fill(client):
    """Returns the compact revision."""
    rng = random.Random(1)
    lease = client.grant(600).ID
    compacted = 0
    for step in range(150):
        key = f"/{rng.choice('ab')}/{rng.choice('xyz')}/{rng.randrange(4)}".encode()
        if rng.randrange(6) == 0:
            client.delete(key)
        else:
            reply = client.put(key, b"v" * rng.randrange(300), lease if step % 7 == 0 else 0)
        if step == 70:
            compacted = reply.header.revision
            client.compact(compacted)
    client.LeaseRevoke(api.LeaseRevokeRequest(ID=lease), timeout=20)
    return compacted


def names(rows):
    return [row["prefix"] for row in rows]


class DuTest(UsageCase, ProxyTest):

    def test_a_member_its_backup_and_its_directory_agree_with_a_count(self):
        m = self.member().start()
        client = self.client(m)
        compacted = fill(client)
        rows = self.du(m, "/", "--depth", "2")
        self.assertEqual(len(rows), 9)
        self.assertEqual(rows[0]["prefix"], "/")
        for row in rows:
            self.assertEqual(row, counted(client, row["prefix"].encode(), compacted))
        sizes = [row["bytes"] + row["history_bytes"] for row in rows[2:5]]
        self.assertEqual(sizes, sorted(sizes, reverse=True))
        self.assertEqual(self.du(m, "/", "--limit", "1"), rows[:2])
        self.assertEqual(self.du(m, "/", "--depth", "0"), rows[:1])
        self.assertEqual(names(self.du(m))[:2], ["", "/"])
        self.assertEqual(self.du_offline("/", "--depth=2", "--backup", self.save(m, "b")), rows)
        self.assertRegex(self.utl("du", "--data-dir", m.data_dir, code=1),
                         "a member runs.*--endpoints")
        m.kill()
        self.assertEqual(self.du(m.start(), "/", "--depth", "2"), rows)
        self.assertEqual(m.terminate(), 0)
        self.assertEqual(self.du_offline("/", "--depth=2", "--data-dir", m.data_dir), rows)

    def test_of_etcd(self):
        etcd = self.stock().start()
        client = self.client(etcd)
        compacted = fill(client)
        expected = [counted(client, b"/a/", compacted)]
        self.assertIn("du --backup FILE", self.ask(etcd, "du", code=1))
        backup = self.save(etcd, "backup")
        self.assertEqual(self.du_offline("/a/", "--depth=0", "--backup", backup), expected)
        etcd.terminate()
        self.assertEqual(self.du_offline("/a/", "--depth=0", "--data-dir", etcd.data_dir), expected)

    def test_a_directory_of_a_release(self):
        with tarfile.open(released.sample("6f185a9")) as archive:
            archive.extractall(self.path("sample"))
        data_dir = self.path("sample/member-a")
        # It was killed, so its database lacks the newest entries.
        self.assertIn("snapshot export", self.utl("du", "--data-dir", data_dir, code=1))
        self.assertEqual(self.member(data_dir=data_dir).start().terminate(), 0)
        total = self.du_offline("--data-dir", data_dir)[0]
        self.assertGreater(min(total["keys"], total["bytes"], total["history_bytes"]), 0)

    def test_more_than_a_page(self):
        m = self.member().start()
        client = self.client(m)
        for first in range(0, 1100, 100):
            client.txn([{"request_put": {"key": b"%d/k" % i, "value": b"v" * (i % 50)}}
                        for i in range(first, first + 100)])
        rows = self.du(m, "", "--depth", "1")
        self.assertEqual(len(set(names(rows))), 1101)
        self.assertEqual(self.du(m, "", "--limit", "1050"), rows[:1051])

    def test_odd_keys_stay_text(self):
        m = self.member().start()
        client = self.client(m)
        client.put(b'/\x1b[2J\n"/k', b"1")
        client.put(b"/\xff\xff/k", b"1")
        client.put(b"/key", b"")
        text = self.ask(m, "du", "/", "--all")
        self.assertEqual([line.split()[-1] for line in text.splitlines()],
                         ["PREFIX", "/", '/\\x1b[2J\\x0a"/', "/\\xff\\xff/", "/key"])
        _, escape, invalid, key = self.du(m, "/", "--all")
        self.assertEqual(escape["prefix"], '/\x1b[2J\n"/')
        self.assertEqual(base64.b64decode(invalid["prefix_base64"]), b"/\xff\xff/")
        self.assertTrue(key["is_key"])

    def test_without_a_majority_the_survivor_is_heard(self):
        members = self.started(3).members
        at = ["--endpoints", ",".join(m.endpoint for m in members)]
        for m in members[1:]:
            m.kill()
        self.until("no leader", lambda: self.clients[members[0]].status().leader == 0)
        self.assertRegex(self.utl("du", *at, code=1), "no leader.*--consistency s")
        self.assertIn("no leader", self.utl("quota", "list", *at, code=1))
        self.utl("du", *at, "--consistency", "s")

    def test_mistakes(self):
        self.assertIn("--depth", self.utl("du", "--depth", "-1", code=1))
        self.assertIn("excludes", self.utl("du", "--backup", "a", "--data-dir", "b", code=1))
        self.assertIn("empty", self.utl("du", "--backup", "", code=128))
        self.assertIn("absent", self.utl("du", "--backup", self.path("absent"), code=1))
        self.assertIn("takes a file", self.utl("du", "--backup", "file:///absent", code=128))
        self.assertIn("format", self.utl("du", "-w", "fields", code=4))

    def test_a_user_sees_nothing_of_other_keys(self):
        m = self.member("--bcrypt-cost", "4").start()
        client = self.client(m)
        for key in b"alice/1", b"alice/2":
            client.put(key, b"123")
        logins.turn_on(client, "alice")
        root = self.client(m, metadata=logins.log_in(client, "root"))
        alice = self.client(m, metadata=logins.log_in(client, "alice"))

        def seen():
            replies = [call(alice, "Usage/List", limit=1, with_keys=True, largest_first=True),
                       call(alice, "Usage/List", limit=1, after={"name": b"a"}),
                       call(alice, "Usage/List", prefix=b"a", separator=b"l", limit=9),
                       call(alice, "Usage/Search", limit=1),
                       call(alice, "Usage/Search", limit=1, **{"from": b"alice/2"})]
            for reply in replies:
                reply.ClearField("header")
            return replies
        before = seen()
        self.assertEqual((before[0].total.keys, before[0].total.bytes), (2, 20))
        self.assertTrue(before[0].partial)
        self.assertEqual((before[3].next, before[4].next), (b"alice/2", b""))
        for key in b"a/secret", b"alibi/secret", b"alicf", b"bob/secret":
            root.put(key, b"secret")
        self.assertEqual(seen(), before)
        self.assertFalse(call(alice, "Usage/List", prefix=b"alice/").partial)
        self.assertEqual(call(root, "Usage/List").total.keys, 6)
        for prefix in b"bob/", b"nobody/":
            for method in "Usage/List", "Usage/Search":
                self.assert_code(grpc.StatusCode.PERMISSION_DENIED, "permission denied",
                                 call, alice, method, prefix=prefix)
        self.assertEqual(names(self.du(m, "", "--user", "alice:" + logins.PASSWORD)),
                         ["", "alice/"])
        self.assertIn("user name is empty", self.ask(m, "du", code=128))

    def test_through_the_gateway_and_a_proxy_with_a_namespace(self):
        m = self.member().start()
        client = self.client(m)
        for key in b"in/a/1", b"in/b/1", b"out/a/1":
            client.put(key, b"")
        request = urllib.request.Request(f"http://{m.endpoint}/etcdd/v1/usage/list",
                                         data=b'{"prefix":"aW4v","limit":1}')
        with urllib.request.urlopen(request, timeout=20) as reply:
            page = json.load(reply)
        self.assertEqual(page["entries"], [{"name": "aW4vYS8=", "keys": "1", "bytes": "6"}])
        self.assertTrue(page["more"])

        proxy = self.proxy(m.endpoint, "grpc-proxy", "--namespace=in/")
        self.through(proxy)
        front = types.SimpleNamespace(endpoint=proxy.address)
        self.assertEqual(names(self.du(front)), ["", "a/", "b/"])
        inside = self.client(front)
        page = call(inside, "Usage/List", limit=9, after={"name": b"a/"})
        self.assertEqual([entry.name for entry in page.entries], [b"b/"])
        step = call(inside, "Usage/Search", text=b"1", limit=1)
        self.assertEqual((step.keys[0].name, step.next), (b"a/1", b"b/1"))
        self.assertEqual(call(inside, "Usage/Search", **{"from": step.next}).keys[0].name, b"b/1")
        self.ask(front, "quota", "set", "--yes", "a/", "--keys", "5")
        self.ask(m, "quota", "set", "--yes", "out/", "--keys", "5")
        self.assertEqual(names(self.quotas(m)), ["in/a/", "out/"])
        self.assertEqual(names(self.quotas(front)), ["a/"])
        self.ask(front, "quota", "remove", "a/")
        self.assertEqual(names(self.quotas(m)), ["out/"])


if __name__ == "__main__":
    unittest.main()
