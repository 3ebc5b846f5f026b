#!/usr/bin/env python3
"""The console grants nothing: what its routes answer to callers that are not its page."""

import base64
import http.client
import json
import unittest
import urllib.parse

import grpc

import api
import http_pages
import logins
import member
from console_case import ConsoleCase, console_url

PUT = {"success": [{"request_put": {"key": "aw==", "value": "dg=="}}]}


def request(url, method="GET", body=None, **headers):
    """(status, headers, body); the names of `headers` have _ for -."""
    parts = urllib.parse.urlsplit(url)
    connection = http.client.HTTPConnection(parts.netloc, timeout=member.PATIENCE_SECONDS)
    try:
        connection.request(method, parts.path, body,
                           {name.replace("_", "-"): value for name, value in headers.items()})
        response = connection.getresponse()
        return response.status, response.headers, response.read()
    finally:
        connection.close()


def post(url, path, message, **headers):
    return request(f"{url}api{path}", "POST", json.dumps(message),
                   **{"Content_Type": "application/json", **headers})


def call(url, path, message, **headers):
    return json.loads(post(url, path, message, **headers)[2])


def get(key):
    return {"key": base64.b64encode(key).decode()}


class GuardsTest(ConsoleCase):

    def assert_keeps_other_pages_out(self, url, **headers):
        own = urllib.parse.urlsplit(url).netloc
        self.assertEqual(post(url, "/v3/kv/range", get(b"k"), Origin=f"http://{own}",
                              **headers)[0], 200)
        for origin in ("http://other.test", "null", "http://127.0.0.1:1", f"http://{own}.test"):
            self.assertEqual(post(url, "/v3/kv/txn", PUT, Origin=origin, **headers)[0], 403)
        self.assertEqual(post(url, "/v3/kv/txn", PUT, Host="rebound.test",
                              Origin="http://rebound.test", **headers)[0], 421)
        self.assertEqual(request(url, Host="127.0.0.1.rebound.test")[0], 421)
        self.assertEqual(post(url, "/v3/kv/txn", PUT, Content_Type="text/plain", **headers)[0], 415)
        status, fields, _ = request(url + "api/v3/kv/txn", "OPTIONS", Origin="http://other.test")
        self.assertEqual((status, fields["Access-Control-Allow-Origin"]), (403, None))
        for path in ("", "main.js", "views/keys.js", "chart.js", "settings.json", "missing"):
            status, fields, _ = request(url + path)
            self.assertEqual(status, 404 if path == "missing" else 200)
            self.assertIn("default-src 'none'", fields["Content-Security-Policy"])
            self.assertIn("frame-ancestors 'none'", fields["Content-Security-Policy"])
            self.assertNotIn("unsafe", fields["Content-Security-Policy"])
            self.assertEqual(fields["X-Content-Type-Options"], "nosniff")
            self.assertIsNone(fields["Access-Control-Allow-Origin"])

    def test_it_is_off_without_its_flag(self):
        self.assertEqual(request(console_url(self.member().start()))[0], 404)

    def test_changes_without_a_console_stop_the_start(self):
        m = self.member("--console-allow-changes")
        self.assertNotEqual(m.run_to_end(), 0)
        self.assertIn("--enable-console", m.log_text())

    def test_a_member_keeps_other_pages_out_whatever_cors_says(self):
        port = member.free_port()
        m = self.member("--enable-console", "--console-allow-changes", "--cors", "*",
                        "--host-whitelist", "*,known.test",
                        "--listen-metrics-urls", f"http://127.0.0.1:{port}").start()
        self.assert_keeps_other_pages_out(console_url(m))
        self.assertIsNone(self.client(m).value(b"k"))
        self.assertEqual(request(console_url(m), Host="Known.test:2379")[0], 200)
        self.assertEqual(request(console_url(m)[:-1])[1]["Location"], "/console/")
        self.assertEqual(http_pages.fetch(port, "/console/")[0], 404)
        self.assertEqual(post(console_url(m), "/v3/kv/deleterange", get(b"k"))[0], 404)
        self.assertTrue(call(console_url(m), "/v3/kv/txn", PUT)["succeeded"])

    def test_it_reads_with_the_callers_permissions_and_changes_nothing(self):
        m = self.member("--enable-console", "--bcrypt-cost", "4").start()
        url, client = console_url(m), self.client(m)
        self.assertIn("--console-allow-changes", call(url, "/v3/kv/txn", PUT)["error"]["message"])
        self.assertIsNone(client.value(b"k"))
        logins.turn_on(client, "tenant")
        for path in ("/v3/kv/range", "/etcdd/v1/overview"):
            self.assertEqual(call(url, path, get(b"tenant"))["error"]["message"],
                             "etcdserver: user name is empty")
        token = call(url, "/v3/auth/authenticate",
                     {"name": "tenant", "password": logins.PASSWORD})["token"]
        self.assertNotIn("error", call(url, "/v3/kv/range", get(b"tenant"), Authorization=token))
        self.assertEqual(call(url, "/v3/kv/range", get(b"k"),
                              Authorization=token)["error"]["code"], 7)

    def test_the_tool_lends_its_login_only_for_its_code(self):
        m = self.member("--bcrypt-cost", "4").start()
        client = self.client(m)
        client.put(b"secret", b"value")
        logins.turn_on(client)
        url, code = self.start_tool("--endpoints", m.endpoint, "--user", f"root:{logins.PASSWORD}")
        self.assert_keeps_other_pages_out(url, Authorization=code)
        for wrong in ({}, {"Authorization": code[:-1]}, {"Authorization": "x" * len(code)}):
            for path in ("/v3/kv/range", "/v3/watch"):
                self.assertEqual(call(url, path, get(b"secret"), **wrong)["error"]["code"], 16)
        self.assertEqual(call(url, "/v3/kv/range", get(b"secret"),
                              Authorization=code)["count"], "1")
        self.assertEqual(call(url, "/v3/kv/txn", PUT, Authorization=code)["error"]["code"], 7)
        origin = url.removesuffix("/console/")
        self.assertEqual(request(origin + "/v3/kv/range", "POST", "{}")[0], 404)
        with api.Client(origin.removeprefix("http://"), timeout_seconds=5) as direct:
            self.assertRaises(grpc.RpcError, direct.get, b"secret")

    def test_the_tool_passes_on_long_values_and_events(self):
        m = self.member().start()
        value = b"v" * (1 << 20)
        revision = self.client(m).put(b"long", value).header.revision
        url, code = self.start_tool("--endpoints", m.endpoint)
        pair = call(url, "/v3/kv/range", get(b"long"), Authorization=code)["kvs"][0]
        self.assertEqual(base64.b64decode(pair["value"]), value)
        # The tool ends a watch that is ahead of its page, which then begins the next one.
        watch = {"create_request": {**get(b"long"), "start_revision": revision}}
        last = post(url, "/v3/watch", watch, Authorization=code)[2].splitlines()[-1]
        self.assertEqual(json.loads(last)["result"]["events"], [{"kv": pair}])

    def test_one_member_tells_of_all(self):
        cluster = self.started(3, "--enable-console")
        asked = self.leader_of(cluster)
        away = next(m for m in cluster.members if m is not asked)

        def reached():
            members = call(console_url(asked), "/etcdd/v1/overview", {})["members"]
            return {base64.b64decode(m["name"]).decode() for m in members if "vitals" in m}
        self.until("all members", lambda: reached() == {m.name for m in cluster.members})
        away.kill()
        self.assertEqual(reached(), {m.name for m in cluster.members if m is not away})


if __name__ == "__main__":
    unittest.main()
