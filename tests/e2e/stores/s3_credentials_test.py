"""Where the store's credentials come from. Each service that gives them is the mock on loopback."""

import http.server
import threading
import unittest

import member
import s3_mock
import s3_servers
import store_case
from s3_mock import DROP, HANG, Answer, error
from store_case import NO_KEYS


class MockTest(store_case.StoreTest):
    def new_server(self):
        return s3_mock.S3Mock()


class KeysTest(MockTest):
    def test_the_shared_file_can_change_while_the_store_runs(self):
        file = self.scratch / "credentials"
        store = self.store(variables={**NO_KEYS, "AWS_SHARED_CREDENTIALS_FILE": str(file),
                                      "AWS_PROFILE": "backup"})
        self.assert_error(store.call("check", "read"), "PERMISSION_DENIED", "no credentials")
        self.assertEqual(self.server.counts, {})
        file.write_text(f"[backup]\r\naws_access_key_id = {s3_servers.ACCESS_KEY}\r\n"
                        f"aws_secret_access_key={s3_servers.SECRET_KEY}\r\n"
                        "[default]\naws_access_key_id = other\n")
        self.assert_ok(store.call("check", "write"))

    def test_a_session_token_is_sent_and_not_shown(self):
        store = self.store(variables={"AWS_SESSION_TOKEN": "hush+hush"})
        result = store.call("check", "read")
        self.assert_error(result, "PERMISSION_DENIED", "not valid: ***")
        self.server.keys[s3_servers.ACCESS_KEY] = (s3_servers.SECRET_KEY, "hush+hush")
        self.assert_ok(store.call("check", "write"))


class RolesTest(MockTest):
    def setUp(self):
        super().setUp()
        self.token = self.scratch / "token"
        self.token.write_text(self.server.web_token + "\n")

    def web_identity(self):
        return self.store(variables={**NO_KEYS, "AWS_WEB_IDENTITY_TOKEN_FILE": str(self.token),
                                     "AWS_ROLE_ARN": "arn:aws:iam::1:role/backup"})

    def pod(self, endpoint=None, **variables):
        url = (endpoint or self.server.endpoint) + s3_mock.AGENT_PATH
        return self.store(variables={**NO_KEYS, "AWS_CONTAINER_CREDENTIALS_FULL_URI": url,
                                     "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": str(self.token),
                                     **variables})

    def instance(self, endpoint=None, **variables):
        return self.store(variables={
            **NO_KEYS, "AWS_EC2_METADATA_DISABLED": "",
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": endpoint or self.server.endpoint, **variables})

    def token_in_use(self, store):
        self.assert_ok(store.call("check", "read"))
        return self.server.last.headers["x-amz-security-token"]

    def test_a_web_identity_is_kept_until_it_is_called_expired(self):
        store = self.web_identity()
        self.server.fail("sts", Answer(503))
        self.assert_ok(store.call("check", "write"))
        self.assertEqual(self.server.counts["sts"], 2)
        self.server.web_token = "the next token"
        self.server.fail("list", error(400, "ExpiredToken"))
        self.assert_error(store.call("check", "read"), "PERMISSION_DENIED", "IdentityToken: ***")
        self.token.write_text(f"\ufeff{self.server.web_token}\r\n\r\n", "utf-8")
        self.assert_ok(store.call("check", "read"))

    def test_a_role_is_asked_for_once_and_again_when_it_is_called_expired(self):
        for store, kind, requests in (self.pod(), "agent", 1), (self.instance(), "metadata", 3):
            self.server.fail(kind, Answer(503))
            self.assert_ok(store.call("check", "write"))
            first = self.token_in_use(store)
            self.assertEqual(self.server.counts[kind], 1 + requests)
            self.server.fail("list", error(400, "ExpiredToken"))
            self.server.fail(kind, DROP, times=2)  # libcurl repeats one by itself
            self.assertNotEqual(self.token_in_use(store), first)

    def test_a_role_is_renewed_before_its_end_and_serves_on_if_that_fails(self):
        self.server.role_seconds = 6
        stores = {"sts": self.web_identity(), "agent": self.pod(), "metadata": self.instance()}
        first = {kind: self.token_in_use(store) for kind, store in stores.items()}
        self.server.counts.clear()
        for kind in stores:
            self.server.fail(kind, Answer(403))

        def renewed():
            tokens = {kind: self.token_in_use(store) for kind, store in stores.items()}
            return all(tokens[kind] != first[kind] for kind in stores)

        # After the end, a refusal would fail the call.
        self.until("new credentials", renewed)
        self.assertTrue(all(self.server.counts[kind] >= 2 for kind in stores))

    def test_the_token_of_a_pod_is_read_anew_and_not_shown(self):
        store = self.pod(AWS_CONTAINER_AUTHORIZATION_TOKEN=self.server.web_token)
        for text, cause in ("hush", "HTTP 400; check the token"), ("hush\nx: y", "one line"):
            self.token.write_text(text)
            result = store.call("check", "read")
            self.assert_error(result, "PERMISSION_DENIED", "container credentials", cause)
            self.assertNotIn("hush", result[1])
        self.token.write_text(self.server.web_token)
        self.assert_ok(store.call("check", "read"))
        self.assert_ok(self.pod(AWS_CONTAINER_AUTHORIZATION_TOKEN=self.server.web_token,
                                AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE="").call("check", "read"))

    def test_without_a_role_or_a_metadata_service_there_are_no_credentials(self):
        self.server.instance_role = ""
        self.assert_error(self.instance().call("check", "read"), "PERMISSION_DENIED",
                          "no credentials", "attach an IAM role")
        self.server.counts.clear()
        self.server.fail("metadata", HANG)
        self.assert_error(self.instance().call("check", "read"), "PERMISSION_DENIED",
                          "no credentials", "no complete answer after 3 s")
        self.assertEqual(self.server.counts, {"metadata": 1})

    def test_the_role_of_the_machine_comes_last(self):
        file = self.scratch / "credentials"
        half = f"[default]\naws_access_key_id = {s3_servers.ACCESS_KEY}\n"
        for text, variables, code in (
                (f"{half}aws_secret_access_key = {s3_servers.SECRET_KEY}", {}, "OK"),
                (half, {}, "PERMISSION_DENIED"),
                ("", {"AWS_PROFILE": "mistyped"}, "PERMISSION_DENIED"),
                ("", {"AWS_EC2_METADATA_DISABLED": "True"}, "PERMISSION_DENIED")):
            file.write_text(text)
            store = self.instance(AWS_SHARED_CREDENTIALS_FILE=str(file), **variables)
            self.assertEqual(store.call("check", "read")[0], code)
        self.assertEqual(self.server.counts["metadata"], 0)

    def test_no_proxy_sees_the_credentials(self):
        # Only in small letters is this name exempt from proxies anyway.
        store = self.instance(f"http://LOCALHOST:{self.server.port}", no_proxy="", NO_PROXY="",
                              http_proxy=f"http://127.0.0.1:{member.free_port()}")
        self.assert_ok(store.call("check", "read"))


class ProxyTest(MockTest):
    def test_a_refusal_names_the_proxy(self):
        # It answers every request with 501.
        proxy = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0),
                                                         http.server.BaseHTTPRequestHandler))
        threading.Thread(target=proxy.serve_forever, args=[0.01]).start()
        self.addCleanup(proxy.shutdown)
        store = self.store(variables={
            "AWS_ENDPOINT_URL_S3": "https://s3.test",
            "no_proxy": "", "NO_PROXY": "",
            "https_proxy": f"http://127.0.0.1:{proxy.server_port}"})
        self.assert_error(store.call("check", "read"), "UNAVAILABLE", "proxy has refused")


if __name__ == "__main__":
    unittest.main()
