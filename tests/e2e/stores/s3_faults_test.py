"""The store against a server of S3 that fails or is locked."""

import os
import time
import unittest
from pathlib import Path

import certificates
import s3_mock
import store_case
from s3_mock import CUT, DROP, HALF, HANG, LOSE_ANSWER, Answer, error

LONG = os.urandom(store_case.PART_BYTES + 5)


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

        # Allocators must not keep freed buffers; glibc would, in an arena for each thread.
        store = self.store(variables={"ASAN_OPTIONS": "quarantine_size_mb=1",
                                      "MALLOC_MMAP_THRESHOLD_": "131072"})
        self.assert_ok(store.write("a", LONG))
        self.assert_reads(store, "a", LONG)
        before = peak_bytes()
        self.assert_ok(store.write("a", LONG * 10))
        self.assert_reads(store, "a", LONG * 10)
        self.assertLess(peak_bytes() - before, 5 * len(LONG))

    def test_thousands_of_parts_have_one_size(self):
        self.server.part_bytes_min = 16
        store, data = self.store(part_bytes=16), LONG[:16 * 2010 + 1]
        self.assert_ok(store.write("a", data))
        self.assertEqual(self.server.counts["part"], 2011)
        self.assert_reads(store, "a", data)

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
                               for key in ["etcd/a", "etcd/b", "etcd/c", "etcd2/a",
                                           "etcd/foreign/a"]}
        self.assert_ok(self.store().call("remove-abandoned", "60"))
        self.assertEqual(list(self.server.uploads), ["etcd2/a", "etcd/foreign/a"])

    def test_only_the_first_page_of_a_listing_says_where_it_begins(self):
        self.server.page_size = 2
        store = self.store()
        for name in "abcdef":
            self.assert_ok(store.write(name, b"1"))
        self.assertEqual(store.call("list", "", "a"), ["OK", *(f"{name} 1" for name in "bcdef")])

    def test_the_check_names_what_is_missing(self):
        store = self.store()
        for kind, action in (("list", "s3:ListBucket"), ("put", "s3:PutObject"),
                             ("get", "s3:GetObject")):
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


class LongOutageTest(MockTest):
    def test_a_download_outlasts_more_failures_than_attempts_and_keeps_its_pieces(self):
        self.server.objects["etcd/a"] = LONG
        for fault in None, error(503, "SlowDown"), Answer(500), CUT, DROP, CUT:
            self.server.fail("get", fault)
        self.assert_reads(self.store(retry_seconds=300), "a", LONG)
        self.assertEqual(self.server.counts["get"], 3 + 5)

    def test_the_wait_ends(self):
        self.server.choose = lambda _: error(503, "SlowDown")
        begun = time.monotonic()
        self.assert_error(self.store(retry_seconds=2).read("a"), "UNAVAILABLE", "SlowDown")
        self.assertGreaterEqual(time.monotonic() - begun, 2)

    def test_a_mistake_is_not_waited_for(self):
        store = self.store(retry_seconds=3600)
        for fault in DROP, Answer(200, b"<html>Welcome</html>"):  # the endpoint is no S3
            self.server.choose = lambda _, fault=fault: fault
            self.assert_error(store.call("check", "read"), "UNAVAILABLE")
        self.server.heal()
        self.assert_ok(store.call("check", "read"))
        for fault, attempts in ((error(403, "InvalidAccessKeyId"), 1),
                                (error(404, "NoSuchBucket"), 1), (HALF, 5)):
            self.server.counts.clear()
            self.server.choose = lambda _, fault=fault: fault
            self.assertNotEqual(store.call("check", "read"), ["OK"])
            self.assertEqual(self.server.counts["list"], attempts)


class LockedBucketTest(MockTest):
    def lock(self, refusal):
        self.server.choose = lambda request: (
            refusal if request.kind == "delete"
            or request.kind == "put" and request.key in self.server.objects else None)

    def test_every_check_passes_and_one_object_stays(self):
        for refusal in error(403, "AccessDenied"), error(409, "ObjectLockedByBucketPolicy"):
            self.server.objects.clear()
            self.lock(refusal)
            for _ in range(3):
                self.assert_ok(self.store().call("check", "write"))
            self.assertEqual(list(self.server.objects), ["etcd/.probe"])
            self.assert_error(self.store().call("delete", "a"), "PERMISSION_DENIED")
        self.server.heal()
        self.assert_ok(self.store().call("check", "write"))
        self.assertEqual(self.server.objects, {})

    def test_checks_leave_one_version_and_no_delete_marker(self):
        self.server.versioned = True
        requests = []
        self.server.choose = requests.append
        for _ in range(3):
            self.assert_ok(self.store().call("check", "write-now"))
        self.assertEqual(list(self.server.objects), ["etcd/.probe"])
        changes = [one.kind for one in requests if one.key == "etcd/.probe" and one.kind != "get"]
        self.assertEqual(changes, ["put"])

    def test_a_probe_that_stays_does_not_prove_the_right_to_write(self):
        self.server.versioned = True
        for _ in range(2):
            self.assert_ok(self.store().call("check", "write-now"))
        self.assertEqual(self.server.uploads, {})
        self.server.choose = lambda request: (
            error(403, "AccessDenied") if request.kind in ("put", "begin") else None)
        self.assert_error(self.store().call("check", "write-now"), "PERMISSION_DENIED")

    def test_the_check_needs_no_multipart_upload(self):
        self.server.versioned = True
        store = self.store()
        for denied in "abort", "begin":
            self.server.choose = lambda request, denied=denied: (
                error(403, "AccessDenied") if request.kind == denied else None)
            for _ in range(3):
                self.assert_ok(store.call("check", "write-now"))
        self.assertEqual((list(self.server.objects), self.server.uploads), (["etcd/.probe"], {}))
        self.server.choose = lambda request: (
            error(403, "AccessDenied") if request.kind in ("put", "begin") else None)
        self.assert_error(store.call("check", "write-now"), "PERMISSION_DENIED")

    def test_a_bucket_that_overwrites_nothing_passes(self):
        def write_once(request):
            if request.kind == "delete" or request.key in self.server.objects and (
                    request.kind == "put"):
                return error(403, "AccessDenied")
            return None
        self.server.choose = write_once
        self.server.checks_digests = False
        for access in "write", "write-now", "write-now", "write":
            self.assert_ok(self.store().call("check", access))

    def test_a_stored_test_upload_does_not_prove_the_right_to_write(self):
        self.server.checks_digests = False
        self.test_a_probe_that_stays_does_not_prove_the_right_to_write()

    def test_a_policy_on_names_does_not_stop_the_uploads(self):
        self.server.versioned = True
        self.assert_ok(self.store().call("check", "write"))
        self.server.choose = lambda request: (
            error(403, "AccessDenied") if request.kind == "put" and ".probe" in request.key
            else None)
        self.assert_ok(self.store().call("check", "write"))

    def test_the_check_passes_when_another_member_is_quicker(self):
        def other_member(request):
            if request.kind != "put":
                return None
            self.server.objects[request.key] = b"probe"
            return error(403, "AccessDenied")

        self.server.choose = other_member
        self.assert_ok(self.store().call("check", "write"))

    def test_a_write_whose_answer_is_lost_counts_and_an_overwrite_does_not(self):
        self.lock(error(403, "AccessDenied"))
        self.server.fail("put", LOSE_ANSWER)
        store = self.store()
        self.assert_ok(store.write("a", b"1"))
        self.assert_error(store.write("a", b"2"), "PERMISSION_DENIED")


if __name__ == "__main__":
    unittest.main()
