"""A member with little memory holds more data than that, and says who takes how much."""

import json
import os
import pathlib
import random
import re
import socket
import unittest

import grpc

import api
import memory_group
from http2_frames import PREFACE, WIDE_CONNECTION, WIDE_SETTINGS, grpc_request
from http_pages import fetch, metric
from memory_case import MemoryCase
from process_memory import MIB, anonymous_bytes, status_bytes

VALUE_BYTES = 100_000


def value(number, turn):
    """100 kB that differ for each key and turn, and that compression does not make smaller."""
    return random.Random(number * 1000 + turn).randbytes(VALUE_BYTES)


class MemoryTest(MemoryCase):
    def test_more_data_than_memory(self):
        limit = 192 * MIB
        keys = 3500  # 350 MB
        self.running = self.member("--memory-limit-bytes", str(limit), "--snapshot-count", "100",
                                   "--snapshot-catchup-entries", "50").start()
        _, most = self.in_parallel(
            lambda client, n: client.put(b"key%d" % n, value(n, 0)), range(keys))
        self.assertLess(most, limit)
        _, most = self.in_parallel(
            lambda client, n: client.put(b"key%d" % (n % 100), value(n % 100, 1)), range(1000))
        self.assertLess(most, limit)

        def check(client, number):
            return client.value(b"key%d" % number) == value(number, 1 if number < 100 else 0)

        for _ in range(2):
            equal, most = self.in_parallel(check, range(0, keys, 7))
            self.assertTrue(all(equal))
            self.assertLess(most, limit)
            self.running.kill()
            self.running.start()
        self.assertLess(anonymous_bytes(self.running.process.pid), limit)

    def test_a_defragmentation_of_many_files(self):
        """Each snapshot makes a file of values, and each file has a value that is replaced."""
        def disk_bytes():
            return metric(fetch(self.running.port, "/metrics")[2], "etcdd_db_disk_bytes")

        limit = 192 * MIB
        self.running = self.member("--memory-limit-bytes", str(limit), "--snapshot-count", "4")
        client = self.client(self.running.start(), timeout_seconds=100)
        for number in range(4000):
            reply = client.put(b"key%d" % (number if number % 5 else 0), value(number, 0))
        before = disk_bytes()
        client.compact(reply.header.revision)
        client.Defragment(api.message("DefragmentRequest")(), timeout=100)
        self.assertLess(disk_bytes(), 0.9 * before)
        pid = self.running.process.pid
        self.assertLess(status_bytes(pid, "VmHWM") - status_bytes(pid, "RssFile"), limit)

    def test_watchers_that_do_not_read(self):
        """Each wants all history, from another place; others write."""
        limit = 192 * MIB
        keys = 1500
        self.running = self.member("--memory-limit-bytes", str(limit)).start()
        self.in_parallel(lambda client, n: client.put(b"key%d" % n, value(n, 0)), range(keys))
        for number in range(250):
            connection = socket.create_connection(("127.0.0.1", self.running.port), timeout=20)
            self.addCleanup(connection.close)
            create = api.WatchRequest(create_request={
                "key": b"key", "range_end": b"kez", "start_revision": 2 + 5 * number})
            connection.sendall(PREFACE + WIDE_SETTINGS + WIDE_CONNECTION
                               + grpc_request(b"/etcdserverpb.Watch/Watch", create, end=False))
        _, most = self.in_parallel(
            lambda client, n: client.put(b"other%d" % n, value(n, 0)), range(300))
        # One that reads gets all of it, once those that do not are disconnected.
        events = self.client(self.running, timeout_seconds=100).history(2, keys + 1)
        self.assertEqual(len(events), keys)
        self.assertLess(max(most, anonymous_bytes(self.running.process.pid)), limit)

    def test_large_values_of_many_clients(self):
        """None is refused."""
        limit = 150 * MIB
        self.running = self.member("--memory-limit-bytes", str(limit)).start()
        clients = [self.client(self.running) for _ in range(100)]
        large = random.Random(1).randbytes(1_000_000)
        most = 0
        for _ in range(2):
            puts = [client.Put.future(api.PutRequest(key=b"%d" % number, value=large), timeout=120)
                    for number, client in enumerate(clients)]
            for put in puts:
                put.result()
                most = max(most, anonymous_bytes(self.running.process.pid))
        self.assertLess(most, limit)

    def test_requests_that_cannot_fit(self):
        self.running = self.member("--memory-limit-bytes", str(200 * MIB), "--max-request-bytes",
                                   "80000000").start()
        line = self.running.wait_for_log(
            "there is too little memory for requests of --max-request-bytes; this member refuses "
            "those above request-bytes-max")
        self.assertEqual(line["request-bytes-max"], 200 * MIB // 16)
        self.assertEqual(line["needed-limit-bytes"], 80_000_000 * 16)
        client = self.client(self.running, timeout_seconds=60)
        client.put(b"k", bytes(200 * MIB // 16 - 1000))
        self.assert_code(grpc.StatusCode.INVALID_ARGUMENT, "etcdserver: request is too large",
                         client.put, b"k", bytes(200 * MIB // 16))

    def test_a_limit_that_is_lowered(self):
        try:
            group = memory_group.MemoryGroup("etcdd-e2e", 512 * MIB)
        except memory_group.GroupError as error:
            self.skipTest(str(error))
        self.addCleanup(group.remove)
        self.running = self.member("--enable-pprof", prefix=group.prefix())
        self.running.start()

        def put(client, number):
            client.put(b"key%d" % number, value(number, 0))

        self.in_parallel(put, range(2500))
        self.assertGreater(group.anonymous_bytes(), 220 * MIB)

        def lower(limit):
            try:
                group.set_limit(limit)
                return True
            except OSError:  # version 1 refuses what cannot be done at once
                return False

        # A member keeps only an eighth of its limit free, so no step may be larger.
        for limit in (int(512 * 0.92 ** step) * MIB for step in range(1, 12)):
            self.until("a lower limit", lambda limit=limit: lower(limit))
            self.until("a new division", lambda limit=limit: json.loads(
                fetch(self.running.port, "/debug/vars")[2])["memory"]["limit"] == limit)
            # Room for the next step.
            self.until("less memory", lambda limit=limit: group.anonymous_bytes() < limit * 7 // 8)
        self.in_parallel(put, range(2500, 3000))
        self.assertTrue(all(self.in_parallel(
            lambda client, n: client.value(b"key%d" % n) == value(n, 0), range(0, 3000, 20))[0]))
        self.assertEqual(group.kills(), 0)

    def test_a_limit_that_is_announced(self):
        m = self.member("--memory-limit-bytes", str(2048 * MIB), "--enable-pprof")
        m.start(env={**os.environ, "RUNTIME_DIRECTORY": f"{m.scratch}/other:{m.scratch}"})
        file = pathlib.Path(m.scratch, "memory-limit")

        def await_limit(mib):
            self.until(f"{mib} MiB", lambda: json.loads(
                fetch(m.port, "/debug/vars")[2])["memory"]["limit"] == mib * MIB)

        for text, mib in ("256M\r\n", 256), ("4G", 2048), ("1G\n", 1024), ("256\n", 2048):
            file.write_text(text, "ascii")
            await_limit(mib)
        m.wait_for_log("ignoring the memory limit file; it must be readable, and hold a size of at "
                       "least 128M, such as 512M or 2G")
        file.write_text(str(200 * MIB), "ascii")
        await_limit(200)
        file.unlink()
        await_limit(2048)

    def test_who_holds_how_much(self):
        limit = 256 * MIB
        m = self.member("--memory-limit-bytes", str(limit), "--enable-pprof").start()
        with self.client(m) as client:
            client.put(b"k", b"v" * VALUE_BYTES)
        _, _, page = fetch(m.port, "/metrics")
        values = dict(re.findall(r"^(etcdd_memory_\S+) (\S+)$", page, re.MULTILINE))
        self.assertEqual(float(values["etcdd_memory_limit_bytes"]), limit)
        self.assertGreater(float(values["etcdd_memory_process_bytes"]), MIB)
        self.assertGreater(float(values['etcdd_memory_part_bytes{part="values"}']), VALUE_BYTES)
        _, _, page = fetch(m.port, "/debug/vars")
        memory = json.loads(page)["memory"]
        self.assertEqual(memory["limit"], limit)
        self.assertGreater(memory["values"]["bytes"], VALUE_BYTES)
        self.assertLess(memory["values"]["max"], limit)
        self.assertEqual(m.wait_for_log("starting an etcd server")["memory-limit-bytes"], limit)
        line = m.wait_for_log("memory that this member may use")
        self.assertEqual((line["limit-bytes"], line["source"]), (limit, "--memory-limit-bytes"))


if __name__ == "__main__":
    unittest.main()
