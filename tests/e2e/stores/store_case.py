"""A store as a process, and the tests that every server of S3 must pass."""

import os
import subprocess
import tempfile
from pathlib import Path

import case

PART_BYTES = 8 << 20
NO_KEYS = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}


class Store:
    """store_tool.cc has the commands."""

    def __init__(self, url, environment, scratch, key_file="", stall_seconds=60, retry_seconds=0,
                 part_bytes=PART_BYTES):
        self.file = Path(scratch, "object")
        options = key_file, stall_seconds, retry_seconds, part_bytes
        self.process = subprocess.Popen(
            [os.environ["STORE_TOOL_BINARY"], url, *map(str, options)],
            env={**os.environ, **environment}, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            encoding="utf-8")

    def send(self, *words):
        print(*words, sep="\t", file=self.process.stdin, flush=True)

    def result(self):
        """The code's name, then the message or the listing."""
        return self.process.stdout.readline().rstrip("\n").split("\t")

    def call(self, *words):
        self.send(*words)
        return self.result()

    def write(self, name, data, command="put"):
        self.file.write_bytes(data)
        return self.call(command, name, self.file)

    def read(self, name):
        """The bytes, or the error."""
        result = self.call("get", name, self.file)
        return self.file.read_bytes() if result == ["OK"] else result

    def stop(self):
        self.process.kill()
        self.process.communicate()


class StoreTest(case.ClusterTest):
    def new_server(self):
        raise NotImplementedError

    def setUp(self):
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.server = self.new_server()
        self.addCleanup(self.server.stop)

    def store(self, url=None, variables=None, **options):
        made = Store(url or self.server.url(), self.server.environment(**variables or {}),
                     self.scratch, **options)
        self.addCleanup(made.stop)
        return made

    def assert_ok(self, result):
        self.assertEqual(result, ["OK"])

    def assert_reads(self, store, name, data):
        found = store.read(name)
        self.assertTrue(found == data, found[:3])

    def assert_error(self, result, code, *texts):
        self.assertEqual(result[0], code, result[:2])
        for text in texts:
            self.assertIn(text, result[1])


class OnEveryServer:
    def test_objects_come_back_and_go(self):
        store = self.store()
        self.assert_ok(store.call("check", "write"))
        objects = {"a/empty": b"", "a/odd +%&=<é": b"<Error><Code>X</Code></Error>", "b": b"1"}
        for name, data in objects.items():
            self.assert_ok(store.write(name, data))
            self.assert_reads(store, name, data)
        self.assert_ok(self.store(self.server.url("etcd2")).write("beside", b""))
        self.assertEqual(store.call("list", "", ""), ["OK", "a/empty 0", "a/odd +%&=<é 29", "b 1"])
        self.assertEqual(store.call("list", "a/", "a/empty"), ["OK", "a/odd +%&=<é 29"])
        for _ in range(2):
            self.assert_ok(store.call("delete", "b"))
        self.assert_error(store.read("b"), "NOT_FOUND", "s3://backups/etcd/b")

    def test_long_objects_go_in_parts(self):
        (self.scratch / "key").write_text("k" * 32)
        for size, key in (PART_BYTES, ""), (2 * PART_BYTES + 1, self.scratch / "key"):
            store = self.store(key_file=key)
            data = os.urandom(size)
            self.assert_ok(store.write("long", data))
            self.assert_reads(store, "long", data)
            self.assertEqual(store.call("list", "", ""), ["OK", f"long {size}"])
        self.assert_error(self.store().read("long"), "FAILED_PRECONDITION", "missing key")

    def test_the_bucket_can_be_in_the_name_of_the_host(self):
        # libcurl knows by itself that names below localhost are loopback.
        store = self.store(
            f"{self.server.url()}?style=virtual&endpoint=http://localhost:{self.server.port}")
        self.assert_ok(store.call("check", "write"))
        self.assert_ok(store.write("a", b"1"))
        self.assert_reads(self.store(), "a", b"1")

    def test_an_upload_that_was_not_committed_is_invisible_and_can_be_removed(self):
        writer, store = self.store(), self.store()
        for age, code in ("3600", "OK"), ("0", "UNAVAILABLE"):
            self.assert_ok(writer.write("long", bytes(PART_BYTES + (1 << 20)), command="begin"))
            self.assert_ok(store.call("list", "", ""))
            self.assert_ok(store.call("remove-abandoned", age))
            self.assertEqual(writer.call("commit")[0], code)
            self.assert_ok(store.call("delete", "long"))

    def test_a_missing_bucket_is_no_empty_one(self):
        store = self.store("s3://other/etcd")
        for result in store.call("check", "read"), store.call("list", "", ""), store.read("a"):
            self.assert_error(result, "FAILED_PRECONDITION", "NoSuchBucket", "create the bucket")

    def test_wrong_credentials_are_named_and_not_shown(self):
        for variable, remedy in (("AWS_ACCESS_KEY_ID", "check the access key"),
                                 ("AWS_SECRET_ACCESS_KEY", "check the secret key")):
            result = self.store(variables={variable: "hush-hush"}).call("check", "write")
            self.assert_error(result, "PERMISSION_DENIED", remedy)
            self.assertNotIn("hush", result[1])
