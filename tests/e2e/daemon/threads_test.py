"""All threads of a member work at the same time. It is meant for ThreadSanitizer, which sees only
races between things that do happen (tests/README.md)."""

import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import pathlib
import random
import re
import ssl
import tempfile
import threading
import time
import unittest

import grpc

import api
import certificates
import logins
import member
from case import ProcessesTest
from failpoints import Failpoints

PATIENCE = 4 * member.PATIENCE_SECONDS
LITTLE_MEMORY = ("--memory-limit-bytes", str(128 << 20))
# An election would fail requests. Requests may take longer with it, too.
NO_ELECTIONS = ("--election-timeout", "10000", "--heartbeat-interval", "100")
ALL = {"key": b"k/", "range_end": b"k0"}
# So many keys with short values that a list of them is a long read.
SHORT = {"key": b"s/", "range_end": b"s0"}
SHORT_KEYS = 6000
# The threads that this work does not wake, and why. A new thread needs work here, or a line.
IDLE = {"etcdd-walnext": "the log stays within one segment",
        "etcdd-images": "one member alone sends no image",
        "etcdd-detached": "it may have ended, and is started for the next call"}


def key(number):
    return b"k/%05d" % number


def value(number):
    return random.Random(number).randbytes(16_000)


def wakes(process):
    """How often the threads of each name have waited."""
    counts = collections.Counter()
    for status in pathlib.Path(f"/proc/{process.pid}/task").glob("*/status"):
        with contextlib.suppress(OSError):  # the thread has ended
            fields = dict(re.findall(r"^(\w+):\s*(.*)$", status.read_text(), re.MULTILINE))
            counts[fields["Name"]] += int(fields["voluntary_ctxt_switches"])
    return counts


class Client(api.Client):
    """With TLS if it has the certificate of an authority."""

    def __init__(self, of, ca=None, metadata=None):
        self.port, self.ca = of.port, ca
        super().__init__(of.endpoint, PATIENCE, metadata)

    def _open_channel(self, options):
        if self.ca is None:
            return super()._open_channel(options)
        trust = grpc.ssl_channel_credentials(pathlib.Path(self.ca).read_bytes())
        return grpc.secure_channel(self._endpoint, trust, options=options)

    def ask(self, method, **fields):
        return getattr(self, method)(api.METHODS[method].request(**fields), timeout=PATIENCE)

    def fetch(self, path, body=None):
        if self.ca is None:
            connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)
        else:
            connection = http.client.HTTPSConnection(
                "127.0.0.1", self.port, timeout=PATIENCE,
                context=ssl.create_default_context(cafile=self.ca))
        with contextlib.closing(connection):
            connection.request("POST" if body else "GET", path, body,
                               {"Authorization": token for _, token in self.metadata or ()})
            return connection.getresponse().read().decode()

    def io_threads(self, name):
        return float(re.search(rf"^etcdd_io_threads_{name} (.*)", self.fetch("/metrics"),
                               re.MULTILINE)[1])

    def fill(self, keys):
        for first in range(0, keys, 50):
            self.txn([{"request_put": {"key": key(n), "value": value(n)}}
                      for n in range(first, first + 50)])

    def fill_short(self):
        for first in range(0, SHORT_KEYS, 120):
            self.txn([{"request_put": {"key": b"s/%d" % n}} for n in range(first, first + 120)])


class Jobs:
    """Each method `job_*` is one round of one kind of work on a filled member."""

    def __init__(self, client, keys):
        self.client, self.keys = client, keys
        self.defragments = itertools.cycle((True, False))

    def job_put_and_get(self):
        for number in random.sample(range(self.keys), 10):
            assert self.client.value(key(number)) == value(number)
            self.client.put(key(number), value(number))

    def job_list(self):
        reply = self.client.get(**ALL, sort_order=1, sort_target=4, limit=20)
        assert reply.count == self.keys
        assert len(self.client.get(**SHORT).kvs) == SHORT_KEYS

    def job_list_in_a_txn(self):
        ranges = [{"request_range": {**ALL, "limit": 100}}, {"request_range": SHORT}]
        for more in ([], [{"request_put": {"key": b"other"}}]):
            assert len(self.client.txn(ranges + more).responses[0].response_range.kvs) == 100

    def job_list_as_json(self):
        reply = self.client.fetch("/v3/kv/range", '{"key":"ay8=","range_end":"azA=","limit":40}')
        assert len(json.loads(reply).get("kvs", ())) == 40, reply[:200]

    def job_long_compare(self):
        assert self.client.txn([{"request_put": {"key": key(0), "ignore_value": True}}], compare=[
            {**ALL, "target": "VALUE", "result": "NOT_EQUAL", "value": b"none"}]).succeeded

    def job_revoke_many_keys(self):
        lease = self.client.grant(3600).ID
        for first in range(0, 600, 120):
            self.client.txn([{"request_put": {"key": b"l/%d" % n, "lease": lease}}
                             for n in range(first, first + 120)])
        assert self.client.delete(b"l/1", range_end=b"l/5").deleted == 444
        self.client.ask("LeaseRevoke", ID=lease)

    def job_watch_and_compact(self):
        first = self.client.put(b"other", b"").header.revision
        self.client.fill(200)  # more than the member keeps for watches
        last = self.client.put(b"other", b"").header.revision
        assert len(self.client.history(first, last)) == last - first + 1
        self.client.compact(first)
        self.client.hash_kv()
        # A defragmentation takes the work of the background cleanup, which must run too.
        if next(self.defragments):
            self.client.ask("Defragment")

    def job_back_up(self):
        assert sum(len(piece.blob) for piece in self.client.ask("Snapshot")) > self.keys * 16_000

    def job_change_users(self):
        name = random.randbytes(8).hex()
        self.client.ask("UserAdd", name=name, password="secret")
        self.client.ask("UserDelete", name=name)

    def job_scrape(self):
        assert "etcdd_memory_part_bytes" in self.client.fetch("/metrics")
        self.client.status()

    @contextlib.contextmanager
    def running(self, rounds):
        """All jobs run side by side, until the block has ended and each has had so many rounds."""
        jobs = [getattr(self, name) for name in dir(self) if name.startswith("job_")]
        done, over = collections.Counter(), member.deadline(PATIENCE)
        block_ended, failed = threading.Event(), threading.Event()

        def repeat(job):
            try:
                while not (block_ended.is_set() and all(done[j] >= rounds for j in jobs)):
                    try:
                        job()
                        done[job] += 1
                    except (grpc.RpcError, AssertionError) as error:
                        # On a busy machine the threads of low priority wait long.
                        if "request timed out" not in str(error) or over():
                            raise
                    # Quick jobs leave the processors to the slow ones.
                    if failed.wait(0.05 * (done[job] - min(done[j] for j in jobs))):
                        return
            except BaseException:
                failed.set()
                raise

        with concurrent.futures.ThreadPoolExecutor(len(jobs)) as threads:
            results = [threads.submit(repeat, job) for job in jobs]
            try:
                yield
            finally:
                block_ended.set()
        for result in results:
            result.result()


class ThreadsTest(ProcessesTest):
    def connect(self, *args, **options):
        return self.enterContext(Client(*args, **options))

    def test_one_member_that_evicts_values_and_waits_for_its_disk(self):
        keys = 3200
        m = self.member(*LITTLE_MEMORY, *NO_ELECTIONS, "--io-threads", "0", "--bcrypt-cost", "4",
                        "--snapshot-count", "50")
        failpoints = Failpoints(m)
        client = self.connect(m.start())
        client.fill(keys)
        client.fill_short()
        logins.turn_on(client)
        client = self.connect(m, metadata=logins.log_in(client, "root"))
        before = wakes(m.process)
        # Another thread runs the loop meanwhile.
        failpoints.arm("walBeforeSync", "20%sleep(50)")

        def idle():
            return {name for name, count in wakes(m.process).items()
                    if count == before[name] and name.startswith("etcdd-")} - set(IDLE)

        with Jobs(client, keys).running(rounds=2):
            over = member.deadline(PATIENCE)
            while idle() and not over():
                time.sleep(0.1)
        self.assertEqual(idle(), set())
        held = re.search(r'^etcdd_memory_part_bytes{part="values"} (.*)', client.fetch("/metrics"),
                         re.MULTILINE)
        self.assertLess(float(held[1]), keys * len(value(0)))
        self.assertEqual((m.terminate(), m.errors()), (0, []))
        # The start loads the index, and values beside the first reads.
        client = self.connect(m.start())
        Jobs(self.connect(m, metadata=logins.log_in(client, "root")), keys).job_put_and_get()
        self.assertEqual((m.terminate(), m.errors()), (0, []))

    def test_only_much_input_or_output_leaves_the_loop(self):
        client = self.connect(self.member(*NO_ELECTIONS, "--io-threads", "1").start())
        for number in range(20):
            client.put(key(number), value(number))
            self.assertEqual(client.value(key(number)), value(number))
        self.assertEqual(client.io_threads("handovers_total"), 0)
        self.assertEqual(len(client.get(**ALL).kvs), 20)
        self.assertGreater(client.io_threads("handovers_total"), 0)
        self.until("the connection is back", lambda: client.io_threads("connections") == 0)

    def test_a_cluster_with_io_threads_that_sends_an_image(self):
        self.check_cluster(None, "http")

    def test_a_cluster_with_tls_and_io_threads_that_sends_an_image(self):
        authority = certificates.Authority(self.enterContext(tempfile.TemporaryDirectory()))
        certificate, private = authority.issue("member")
        self.check_cluster(
            authority.ca, "https", "--cert-file", certificate, "--key-file", private,
            "--peer-cert-file", certificate, "--peer-key-file", private,
            "--peer-trusted-ca-file", authority.ca, "--peer-client-cert-auth")

    def check_cluster(self, ca, scheme, *flags):
        keys = 300
        cluster = self.cluster(
            3, *LITTLE_MEMORY, *NO_ELECTIONS, "--io-threads", "2", "--bcrypt-cost", "4",
            "--snapshot-count", "10", "--snapshot-catchup-entries", "2", *flags, scheme=scheme)
        for m in cluster.members:
            m.client_scheme = scheme
        self.clients = {m: self.connect(m, ca) for m in cluster.start().members}
        leader = self.leader_of(cluster)
        follower, lagging = (m for m in cluster.members if m is not leader)
        self.assertEqual(lagging.terminate(), 0)
        client = self.clients[follower]
        # The leader's only long messages are those of its peer.
        before = self.clients[leader].io_threads("handovers_total")
        client.fill(keys)
        self.assertGreater(self.clients[leader].io_threads("handovers_total"), before)
        client.fill_short()
        with Jobs(client, keys).running(rounds=1):
            lagging.launch().wait_for_log("applied snapshot", PATIENCE)
            lagging.wait_for_log(lagging.ready, PATIENCE)
            self.clients[lagging] = self.connect(lagging, ca)
            self.until("a list", lambda: self.clients[lagging].get(**ALL).count == keys, PATIENCE)
        self.same_hashes(cluster.members)
        self.assertEqual([m.terminate() for m in (leader, follower, lagging)], [0, 0, 0])
        self.no_errors(cluster)


if __name__ == "__main__":
    unittest.main()
