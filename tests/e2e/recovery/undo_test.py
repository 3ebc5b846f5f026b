#!/usr/bin/env python3
"""`etcddutl undo` against etcdd and etcd, from the history and from the archive; and the
connection flags that it shares with other commands."""

import concurrent.futures
import datetime
import os
import pty
import types
import unittest

import grpc

import api
import certificates
import logins
import member
import proxies
import restore_case
from restore_case import pairs, revision_of


def fill(client, count, size=10):
    for first in range(0, count, 4):
        client.txn([api.RequestOp(request_put=api.PutRequest(key=b"/s/%05d" % number,
                                                             value=os.urandom(size)))
                    for number in range(first, min(first + 4, count))])
    return revision_of(client)


def wipe(client):
    client.delete(b"/s/", range_end=b"/s0")


class UndoCase(restore_case.RestoreTest):
    def undo(self, of, *flags, **options):
        return self.tool("undo", "--endpoints", of.endpoint, "--prefix", "/s/", *flags, **options)

    def asking(self, of, revision):
        """An undo that has shown its plan and waits; returns what answers it."""
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        process = self.launch("undo", "--endpoints", of.endpoint, "--prefix", "/s/", "--revision",
                              revision, stdin=terminal)
        os.close(terminal)
        self.assertIn("Cluster to change: " + of.endpoint, process.stderr.readline())
        self.assertIn("This changes", process.stderr.readline())

        def answer(text, code):
            os.write(keyboard, text + b"\n")
            said = "".join(process.communicate(timeout=member.PATIENCE_SECONDS))
            self.assertEqual(process.returncode, code, said)
            return said
        return answer


class HistoryTest(UndoCase):
    def server(self, *args):
        return self.member(*args).start()

    def test_every_kind_of_difference(self):
        client = self.client(server := self.server())
        living, ending = client.grant(900).ID, client.grant(900).ID
        for key in (b"same", b"deleted", b"changed", b"again", b"\x1b\xff"):
            client.put(b"/s/" + key, b"secret")
        client.put(b"/s/leased", b"secret", lease=living)
        revision = client.put(b"/s/ended", b"secret", lease=ending).header.revision
        then = pairs(client)
        for key in (b"deleted", b"again", b"leased", b"\x1b\xff"):
            client.delete(b"/s/" + key)
        for key in (b"/s/changed", b"/s/again", b"/s/new", b"/s0", b"/s"):
            client.put(key, b"now")
        client.LeaseRevoke(api.LeaseRevokeRequest(ID=ending))
        before = revision_of(client)

        shown = self.undo(server, "--revision", revision, "--dry-run")
        self.assertIn(r"restore  /s/\x1b\xff", shown)
        self.assertIn(f"/s/ended  (its lease {ending:016x} is gone)", shown)
        self.assertNotIn("secret", shown)
        plan = self.undo(server, "--revision", revision, "--dry-run", "-w", "json")
        self.assertEqual([(one["key"][3:], one["action"]) for one in plan["differences"]],
                         [("\x1b\ufffd", "restore"), ("again", "revert"), ("changed", "revert"),
                          ("deleted", "restore"), ("ended", "skip"), ("leased", "restore"),
                          ("new", "delete")])
        self.assertIn("needs --yes", self.undo(server, "--revision", revision, code=1))
        self.asking(server, revision)(b"no", code=1)
        self.assertEqual(revision_of(client), before)

        outside = {b"/s0": (b"now", 0), b"/s": (b"now", 0)}
        del then[b"/s/ended"]
        self.undo(server, "--revision", revision, "--yes", "--keep-new")
        self.assertEqual(pairs(client),
                         {**then, **outside, b"/s/new": (b"now", 0), b"/s/again": (b"now", 0)})
        self.undo(server, "--revision", revision, "--yes", "--without-lease")
        self.assertEqual(pairs(client), {**then, **outside, b"/s/ended": (b"secret", 0)})
        self.assertIn("nothing to put back",
                      self.undo(server, "--revision", revision, "--without-lease"))

    def test_it_overwrites_nothing_that_it_has_not_shown(self):
        client = self.client(server := self.server())
        lease = client.grant(900).ID
        client.put(b"/s/leased", b"v", lease=lease)
        revision = fill(client, 300)
        then = pairs(client)
        wipe(client)
        client.put(b"/s/new", b"shown")
        answer = self.asking(server, revision)
        racing = {b"/s/00007": (b"racing", 0), b"/s/new": (b"racing", 0)}
        for key in racing:
            client.put(key, b"racing")
        client.put(b"/s/00200", then[b"/s/00200"][0])  # as a Txn whose reply was lost
        client.LeaseRevoke(api.LeaseRevokeRequest(ID=lease))
        said = answer(b"yes", code=1)
        for line in ("not put back: /s/00007  (it was changed", "not put back: /s/new ",
                     "not put back: /s/leased  (its lease ended", "put back 299 keys"):
            self.assertIn(line, said)
        del then[b"/s/leased"]
        self.assertEqual(pairs(client), {**then, **racing})
        again = self.undo(server, "--revision", revision, "--yes", "-w", "json")
        self.assertEqual(again["written"], 2)
        self.assertEqual(pairs(client), then)

    def losing_a_reply(self, of, instead):
        """A proxy that fails the first Txn, after it has called `instead` with what sends it."""
        channel = self.enterContext(grpc.insecure_channel(f"127.0.0.1:{of.port}"))
        pending = [instead]

        def forward(method):
            def handle(request, context):
                send = channel.unary_unary(f"/etcdserverpb.KV/{method}")
                if method == "Txn" and pending:
                    pending.pop()(lambda: send(request))
                    context.abort(grpc.StatusCode.UNAVAILABLE, "the reply is lost")
                return send(request)
            return grpc.unary_unary_rpc_method_handler(handle)
        proxy = grpc.server(concurrent.futures.ThreadPoolExecutor(1), [
            grpc.method_handlers_generic_handler(
                "etcdserverpb.KV", {method: forward(method) for method in ("Range", "Txn")})])
        port = proxy.add_insecure_port("127.0.0.1:0")
        proxy.start()
        self.addCleanup(proxy.stop, None)
        return types.SimpleNamespace(endpoint=f"127.0.0.1:{port}")

    def test_a_lost_reply_brings_no_key_back_twice(self):
        client = self.client(server := self.server())
        flags = ["--revision", fill(client, 4), "--yes"]
        then = pairs(client)
        for instead in (lambda send: None, lambda send: send()):
            wipe(client)
            self.assertIn("put back 4 keys",
                          self.undo(self.losing_a_reply(server, instead), *flags))
            self.assertEqual(pairs(client), then)
        wipe(client)
        proxy = self.losing_a_reply(server, lambda send: (send(), wipe(client)))
        self.assertIn("Run undo again", self.undo(proxy, *flags, code=1))
        self.assertEqual(pairs(client), {})

    def test_it_keeps_to_the_limits_of_the_server(self):
        client = self.client(server := self.server("--max-txn-ops=5", "--max-request-bytes=20000"))
        fill(client, 40)
        for number in range(6):
            revision = client.put(b"/s/long%d" % number, os.urandom(15000)).header.revision
        then = pairs(client)
        wipe(client)
        self.undo(server, "--revision", revision, "--yes", "--max-recv-bytes", 40000)
        self.assertEqual(pairs(client), then)

    def test_a_prefix_without_keys(self):
        client = self.client(server := self.server())
        self.assertIn("had no keys then", self.undo(server, "--revision", 1))
        self.assertNotIn("had no keys", self.undo(server, "--revision", fill(client, 1)))

    def test_moments_that_the_history_lacks(self):
        client = self.client(server := self.server())
        client.compact(fill(client, 8))
        self.assertIn("--from", self.undo(server, "--revision", 2, "--yes", code=1))
        self.assertIn("future", self.undo(server, "--revision", 99, "--yes", code=1))
        self.assertIn("--from", self.undo(server, "--time", "-10m", "--yes", code=128))
        self.assertIn("--revision or --time", self.undo(server, "--yes", code=128))


class QuotaTest(UndoCase):
    def test_a_state_that_fits_the_quota_comes_back(self):
        client = self.client(server := self.member().start())
        for prefix in b"/s/", b"/registry/secrets/shop/":
            for name, size in (b"a-grows", 900), (b"b-deleted", 100), (b"y-shrinks", 100):
                revision = client.put(prefix + name, b"v" * size).header.revision
            then = pairs(client, prefix)
            client.delete(prefix + b"b-deleted")
            for name, size in (b"a-grows", 100), (b"y-shrinks", 900), (b"z-created", 100):
                client.put(prefix + name, b"w" * size)
            at = ["--endpoints", server.endpoint]
            self.tool("quota", "set", "--yes", prefix.decode(), "--keys", 3, "--bytes", 1300, *at)
            self.tool("undo", "--prefix", prefix.decode(), "--revision", revision, "--yes", *at)
            self.assertEqual(pairs(client, prefix), then)

    def test_renamed_keys_of_many_txns(self):
        client = self.client(server := self.member().start())
        revision = fill(client, 300)
        then = pairs(client)
        wipe(client)
        for number in range(300):
            client.put(b"/s/new%d" % number, b"v")
        quota = ["quota", "set", "--yes", "/s/", "--endpoints", server.endpoint, "--keys"]
        self.tool(*quota, 200)
        said = self.undo(server, "--revision", revision, "--yes", code=1)
        self.assertRegex(said, f"quota of prefix .* again with --revision {revision}")
        self.assertEqual(pairs(client, b"/s/new"), {})
        self.tool(*quota, 300)
        self.undo(server, "--revision", revision, "--yes")
        self.assertEqual(pairs(client), then)


class EtcdHistoryTest(HistoryTest):
    def server(self, *args):
        made = member.StockEtcd(*args)
        self.addCleanup(made.stop)
        return made.start()

    def test_etcds_proxy_hides_the_code_of_an_error(self) -> None:
        client = self.client(server := self.server())
        client.compact(fill(client, 8))
        proxy = proxies.Proxy(server.program, "grpc-proxy", server.endpoint)
        self.addCleanup(proxy.stop)
        self.until("the proxy is ready", lambda: "started gRPC proxy" in proxy.log_text())
        through = types.SimpleNamespace(endpoint=proxy.address)
        self.assertIn("--from", self.undo(through, "--revision", 2, "--yes", code=1))


class ArchiveTest(UndoCase):
    def test_compacted_keys_come_back(self):
        client = self.client(server := self.archiving())
        revision = fill(client, 200, size=12000)  # several pages and Txns
        then = pairs(client)
        self.shipped(client)
        time = datetime.datetime.now(datetime.timezone.utc).isoformat()
        for moment in (["--revision", revision], ["--time", time]):
            wipe(client)
            client.compact(revision_of(client))
            result = self.undo(server, *moment, "--from", self.url, "--yes", "-w", "json")
            self.assertEqual((result["source"], result["revision"], result["written"]),
                             ("archive", revision, 200))
            self.assertEqual(pairs(client), then)

    def test_temporary_files_go_to_the_scratch_dir(self):
        client = self.client(server := self.archiving())
        flags = "--revision", fill(client, 4), "--from", self.url, "--yes", "--scratch-dir"
        then = pairs(client)
        self.shipped(client)
        wipe(client)
        client.compact(revision_of(client))
        folder = self.path("spare")
        self.assertIn("Name another --scratch-dir", self.undo(server, *flags, folder, code=1))
        os.mkdir(folder)
        self.undo(server, *flags, folder, variables={"TMPDIR": self.path("absent")})
        self.assertEqual((pairs(client), os.listdir(folder)), (then, []))

    def test_a_time_behind_an_archive_that_lacks_writes_is_refused(self):
        client = self.client(server := self.archiving())
        fill(client, 4)
        self.shipped(client)
        os.rename(self.archive, moved := self.path("moved"))
        fill(client, 8)
        then = pairs(client)
        said = self.undo(server, "--time", "-1ms", "--from", f"file://{moved}", "--yes", code=1)
        self.assertIn("lacks the cluster's writes", said)
        said = self.undo(server, "--time", "-1ms", "--from", f"file://{moved}", "--dry-run",
                         "--timeline", next(name for name in os.listdir(moved) if name[0] != "."))
        self.assertIn("Warning: the timeline ends at", said)
        self.assertEqual(pairs(client), then)

    def test_the_archive_of_another_history_is_taken_only_by_name(self):
        client = self.client(source := self.archiving())
        revision = fill(client, 8)
        then = pairs(client)
        self.shipped(client)
        source.terminate()
        flags = ["--time", "-1ms", "--from", self.url, "--yes"]
        other = self.member("--initial-cluster-token", "other").start()
        self.assertIn("another cluster", self.undo(other, *flags, code=1))
        twin = self.member().start()  # the same flags give the same id
        self.assertIn("another history", self.undo(twin, *flags, code=1))
        self.client(twin).compact(fill(self.client(twin), 20))
        flags[:2] = "--revision", revision
        self.assertIn("another history", self.undo(twin, *flags, code=1))
        self.undo(twin, "--revision", revision, "--from", self.url, "--timeline",
                  self.timelines()[0]["name"], "--yes")
        self.assertEqual(pairs(self.client(twin)), then)


class ConnectionTest(UndoCase):
    LOOK = ["--prefix", "alice", "--revision", "1", "--dry-run"]

    def test_flags_and_variables(self):
        client = self.client(server := self.member().start())
        logins.turn_on(client, "alice")
        at = ["--endpoints", f"127.0.0.1:{member.free_port()},{server.endpoint}"]
        user = f"alice:{logins.PASSWORD}"
        self.tool(*at, f"--user={user}", "undo", *self.LOOK)
        self.tool("undo", *self.LOOK, *at, "--user", "alice", "--password", logins.PASSWORD)
        self.tool("undo", *self.LOOK, *at, "--auth-jwt-token", logins.log_in(client, "alice")[0][1])
        variables = {"ETCDCTL_ENDPOINTS": server.endpoint, "ETCDCTL_USER": user,
                     "ETCDCTL_WRITE_OUT": "json"}
        self.assertIn('"differences":[]', self.tool("undo", *self.LOOK, variables=variables))
        with open(self.path("typed"), "w+", encoding="ascii") as typed:
            print(logins.PASSWORD, file=typed, flush=True)
            typed.seek(0)
            self.tool("undo", *self.LOOK, *at, "--user", "alice", stdin=typed)
        self.assertIn("user name is empty", self.tool("undo", *self.LOOK, *at, code=128))
        self.assertIn("unset ETCDCTL_ENDPOINTS",
                      self.tool("undo", *self.LOOK, *at, variables=variables, code=128))
        for wrong in ("--dial-timeout=5", "--cacert=", "--insecure-transport=maybe"):
            self.assertIn(wrong.split("=")[0], self.tool("undo", *self.LOOK, *at, wrong, code=128))
        self.tool(*at, "version", code=1)

    def test_tls(self):
        authority = certificates.Authority(self.path(""))
        cert, key = authority.issue("both")
        server = self.member("--cert-file", cert, "--key-file", key, "--client-cert-auth",
                             "--trusted-ca-file", authority.ca)
        server.client_scheme = "https"
        server.start()
        look = ["undo", *self.LOOK, "--endpoints", server.endpoint, "--cert", cert, "--key", key]
        self.tool(*look, "--cacert", authority.ca)
        self.tool("--insecure-skip-tls-verify", *look)
        self.assertIn("certificate", self.tool(*look, code=1))


if __name__ == "__main__":
    unittest.main()
