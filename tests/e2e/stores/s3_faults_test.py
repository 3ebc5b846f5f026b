"""The store against a server of S3 that fails, and its credentials."""

import os
import unittest
from pathlib import Path

import certificates
import s3_mock
import s3_servers
import store_case
from s3_mock import CUT, DROP, HALF, HANG, LOSE_ANSWER, Answer, error

LONG = os.urandom(store_case.PART_BYTES + 5)
NO_KEYS = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}


class MockTest(store_case.StoreTest):
    def new_server(self):
        return s3_mock.S3Mock()


class SoundServerTest(store_case.OnEveryServer, MockTest):
    def test_libcurl_is_loaded_by_the_first_request(self):
        store = self.store()
        maps = Path(f"/proc/{store.process.pid}/maps")
        self.assert_error(store.call("delete", "/"), "INVALID_ARGUMENT")
        self.assertNotIn("libcurl", maps.read_text())
        self.assert_ok(store.call("check", "read"))
        self.assertIn("libcurl", maps.read_text())

    def test_a_long_object_takes_little_memory(self):
        def peak_bytes():
            status = Path(f"/proc/{store.process.pid}/status").read_text()
            return int(status.split("VmHWM:")[1].split()[0]) << 10

        store = self.store(variables={"ASAN_OPTIONS": "quarantine_size_mb=1"})
        self.assert_ok(store.write("a", LONG))
        self.assert_reads(store, "a", LONG)
        before = peak_bytes()
        self.assert_ok(store.write("a", LONG * 10))
        self.assert_reads(store, "a", LONG * 10)
        self.assertLess(peak_bytes() - before, 5 * len(LONG))

    def test_tls_needs_a_trusted_certificate_with_the_right_name(self):
        authority = certificates.Authority(self.scratch)
        for names, ca, code in (("IP:127.0.0.1", authority.ca, "OK"),
                                ("IP:127.0.0.1", "", "FAILED_PRECONDITION"),
                                ("DNS:other.test", authority.ca, "FAILED_PRECONDITION")):
            self.server = s3_mock.S3Mock(tls=authority.issue("s3", names))
            self.addCleanup(self.server.stop)
            result = self.store(variables={"AWS_CA_BUNDLE": ca}).call("check", "write")
            self.assertEqual(result[0], code, result)


class FaultsTest(MockTest):
    def test_faults_that_pass_are_repeated(self):
        store = self.store()
        for fault in (error(500, "InternalError"), error(503, "SlowDown"), Answer(429), Answer(502),
                      error(400, "RequestTimeout"), error(200, "InternalError"), DROP, LOSE_ANSWER,
                      Answer(200, b"<html>Welcome</html>")):
            with self.subTest(fault):
                self.server.objects.clear()
                self.server.fail("put", fault)
                self.server.fail("list", fault)
                self.assert_ok(store.write("a", b"1"))
                self.assertEqual(store.call("list", "", ""), ["OK", "a 1"])

    def test_attempts_end_and_a_refusal_is_not_repeated(self):
        store = self.store()
        for fault, code, attempts in ((error(503, "SlowDown"), "UNAVAILABLE", 5),
                                      (error(403, "AccessDenied"), "PERMISSION_DENIED", 1),
                                      (Answer(404), "FAILED_PRECONDITION", 1)):
            self.server.counts.clear()
            self.server.choose = lambda _, fault=fault: fault
            self.assert_error(store.read("a"), code, "s3:GetObject")
            self.assertEqual(self.server.counts["get"], attempts)

    def test_a_listing_is_whole_or_an_error(self):
        self.server.page_size = 2
        self.server.objects = {f"etcd/{name}": b"" for name in [*"abcde", "folder/", ".probe"]}
        store = self.store()
        for fault in None, HALF, None, CUT:
            self.server.fail("list", fault)
        self.assertEqual(store.call("list", "", "")[1:], [f"{name} 0" for name in "abcde"])
        self.server.choose = lambda request: HALF if "continuation-token" in request.query else None
        self.assert_error(store.call("list", "", ""), "UNAVAILABLE", "no complete ListBucketResult")

    def test_each_step_of_a_long_transfer_is_repeated_alone(self):
        self.server.fail("begin", error(200, "InternalError"))
        for fault in None, LOSE_ANSWER, error(500, "InternalError"):
            self.server.fail("part", fault)
        self.server.fail("complete", error(200, "InternalError"))
        self.server.fail("complete", Answer(200, b"    "))
        for fault in None, CUT, HALF, Answer(200, b"not the range"):
            self.server.fail("get", fault)
        store = self.store()
        self.assert_ok(store.write("a", LONG))
        self.assertEqual((self.server.counts["part"], self.server.counts["complete"]), (4, 3))
        self.assert_reads(store, "a", LONG)

    def test_a_completion_whose_answer_is_lost_counts(self):
        self.server.fail("complete", LOSE_ANSWER)
        self.assert_ok(self.store().write("a", LONG))

    def test_an_earlier_object_is_not_taken_for_a_completion(self):
        store = self.store()
        self.assert_ok(store.write("a", LONG))
        self.server.fail("complete", error(200, "AccessDenied"))
        self.assert_error(store.write("a", LONG[::-1]), "PERMISSION_DENIED")
        self.assert_reads(store, "a", LONG)
        self.assertEqual(self.server.uploads, {})

    def test_two_versions_of_an_object_are_not_mixed(self):
        def replace(request):
            first = request.headers["range"].startswith("bytes=0-")
            self.server.objects["etcd/a"] = LONG if first else other

        other = LONG[::-1]
        self.server.choose = replace
        self.assert_error(self.store().read("a"), "UNAVAILABLE", "replaced")

    def test_abandoned_uploads_of_others_stay(self):
        self.server.page_size = 2
        self.server.uploads = {key: s3_mock.Upload(key, {}, 0, {})
                               for key in ["etcd/a", "etcd/b", "etcd/c", "etcd2/a"]}
        self.assert_ok(self.store().call("remove-abandoned", "60"))
        self.assertEqual(list(self.server.uploads), ["etcd2/a"])

    def test_the_check_names_what_is_missing(self):
        store = self.store()
        for kind, action in (("list", "s3:ListBucket"), ("put", "s3:PutObject"),
                             ("get", "s3:GetObject"), ("delete", "s3:DeleteObject")):
            self.server.fail(kind, error(403, "AccessDenied"))
            self.assert_error(store.call("check", "write"), "PERMISSION_DENIED", action)
        moved = error(301, "PermanentRedirect")
        moved.headers = {"x-amz-bucket-region": "eu-west-1", "Location": self.server.endpoint}
        self.server.fail("list", moved)
        self.assert_error(store.call("check", "read"), "FAILED_PRECONDITION", "region eu-west-1")

    def test_a_silent_server_is_given_up_and_asked_again(self):
        self.server.fail("put", HANG)
        self.assert_ok(self.store(stall_seconds=1).write("a", b"1"))

    def test_cancelling_ends_a_call_that_hangs(self):
        self.server.fail("list", HANG)
        store = self.store(stall_seconds=3600)
        store.send("list", "", "")
        self.until("the request", lambda: self.server.counts["list"])
        self.assert_error(store.call("cancel"), "CANCELLED")
        self.assert_error(store.write("a", b"1"), "CANCELLED")
        store.process.communicate(timeout=60)
        self.assertEqual(store.process.returncode, 0)


class CredentialsTest(MockTest):
    def web_identity(self):
        self.token = self.scratch / "token"
        self.token.write_text(self.server.web_token + "\n")
        return self.store(variables={**NO_KEYS, "AWS_WEB_IDENTITY_TOKEN_FILE": str(self.token),
                                     "AWS_ROLE_ARN": "arn:aws:iam::1:role/backup"})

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

    def test_a_web_identity_is_kept_until_it_is_called_expired(self):
        store = self.web_identity()
        self.server.fail("sts", Answer(503))
        self.assert_ok(store.call("check", "write"))
        self.assertEqual(self.server.counts["sts"], 2)
        self.server.web_token = "the next token"
        self.server.fail("list", error(400, "ExpiredToken"))
        self.assert_error(store.call("check", "read"), "PERMISSION_DENIED", "IdentityToken: ***")
        self.token.write_text(self.server.web_token)
        self.assert_ok(store.call("check", "read"))

    def test_a_web_identity_is_renewed_by_its_time(self):
        self.server.role_seconds = 2
        store = self.web_identity()

        def key_in_use():
            self.assert_ok(store.call("check", "read"))
            return self.server.last.headers["x-amz-security-token"]

        first = key_in_use()
        self.until("new credentials", lambda: key_in_use() != first)


if __name__ == "__main__":
    unittest.main()
