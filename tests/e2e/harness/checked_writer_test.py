"""Each check of the writer and of the watcher passes on a sound member, and can fail."""

import contextlib
import math
import time
import unittest
from unittest import mock

import grpc

import checked_writer
from case import ClusterTest
from checked_writer import CheckedWriter
from revision_watcher import RevisionWatcher


def raising(error):
    """A client whose puts raise this."""
    return mock.Mock(put=mock.Mock(side_effect=error))


class WriterCase(ClusterTest):
    def setUp(self):
        self.m = self.member().start()
        self.sound = self.client(self.m)

    def written(self, count=3, **options):
        writer = CheckedWriter([], **options)
        for _ in range(count):
            writer.put(self.m, self.sound)
        return writer

    def fails(self, text, check, *args, **options):
        self.assertRaisesRegex(AssertionError, text, check, *args, **options)


class WriterTest(WriterCase):
    def test_it_goes_on_after_a_kill(self):
        with CheckedWriter([lambda: [self.m]] * 2, 200) as writer:
            writer.wait_for(3)
            writer.check(self.sound)
            self.m.kill()
            self.until("a failure", lambda: writer.failures)
            self.m.start()
            writer.wait_for(3)
        writer.check(self.sound)

    def test_it_leaves_a_target_that_fails(self):
        broken, other = raising(grpc.RpcError("refused")), self.client(self.m)
        with CheckedWriter([[broken, self.sound, other]], connect=contextlib.nullcontext) as writer:
            writer.wait_for(3)
            self.fails("more writes", writer.wait_for, 1, [self.sound, other], seconds=0.1)
        writer.check(self.sound)
        self.fails("1 puts have failed.*refused", writer.check_no_failure)

    def test_it_rotates(self):
        both = [self.sound, self.client(self.m)]
        with CheckedWriter([both], connect=contextlib.nullcontext, rotates=True) as writer:
            writer.wait_for(3, both)
        writer.check_no_failure()

    def test_no_check_passes_on_an_empty_record(self):
        writer = self.written(0)
        for check in (writer.acknowledged, writer.rate, writer.longest_gap, writer.check_no_failure,
                      lambda: writer.check(self.sound), lambda: writer.lost(self.sound),
                      lambda: self.written().lost(self.sound, []),
                      lambda: self.written().longest_gap(since=math.inf)):
            self.fails("no write was acknowledged", check)

    def test_an_exception_in_a_thread(self):
        writer = CheckedWriter.through([self.sound, raising(KeyError("planted"))], 100)
        self.fails("planted", writer.wait_for, math.inf)
        self.fails("planted", writer.check, self.sound)
        self.fails("planted", writer.stop)

    @mock.patch.object(checked_writer, "_PAGE_KEYS", 2)
    def test_changes_of_the_store(self):
        writer = self.written(5)
        writer.check(self.sound)
        last = writer.acknowledged()[-1]
        self.sound.put(last.key, last.value)
        self.fails("applied twice", writer.check, self.sound)
        self.sound.put(last.key, b"other")
        self.fails("nobody has put", writer.check, self.sound)
        self.sound.delete(last.key)
        self.fails("1 acknowledged writes are lost", writer.check, self.sound)
        self.sound.put(last.key, last.value)  # only the revision differs
        self.assertEqual(writer.lost(self.sound), [last])

    def test_a_repeated_key_must_have_its_last_value(self):
        writer = self.written(pair=lambda number: (b"k", b"%d" % number))
        writer.check(self.sound)
        self.fails("are lost", writer.check, self.sound, revision=writer.acknowledged()[1].revision)

    def test_gaps_at_the_start_between_writes_and_at_the_end(self):
        clock = self.enterContext(mock.patch.object(checked_writer, "time", wraps=time)).monotonic
        clock.return_value = 100
        writer = self.written(0)
        for now, gap in (103, 3), (104, 3), (109, 5):
            clock.return_value = now
            writer.put(self.m, self.sound)
            self.assertEqual(writer.longest_gap(), gap)
        self.assertEqual(writer.longest_gap(since=107), 2)
        clock.return_value = 116
        self.assertEqual(writer.longest_gap(), 7)
        writer.stop()
        clock.return_value = 200
        self.assertEqual(writer.longest_gap(), 7)


class WatcherTest(WriterCase):
    def watcher(self):
        return RevisionWatcher(lambda: [self.m], b"w/", 1)

    def reach(self, watcher, revision):
        self.until("the events", lambda: watcher.has_reached(revision))

    def test_missed_and_repeated_writes(self):
        *_, last = writes = self.written().acknowledged()
        with self.watcher() as watcher:
            self.reach(watcher, last.revision)
            watcher.check(writes)
            self.fails("no acknowledged write", watcher.check, [])
            self.fails("has missed", watcher.check, [last._replace(revision=last.revision - 1)])
            self.reach(watcher, self.sound.put(last.key, last.value).header.revision)
            self.fails("applied twice", watcher.check, writes)
            self.m.kill()  # ends the stream

    def test_a_missing_revision(self):
        self.sound.put(b"elsewhere", b"")
        self.written()
        watcher = self.watcher()
        self.fails("revision 3 follows 1", self.reach, watcher, 3)
        self.fails("revision 3 follows 1", watcher.stop)

    def test_a_compaction(self):
        self.written()
        self.sound.compact(4)
        with self.watcher() as watcher:
            self.fails("a compaction at 4", self.reach, watcher, 4)


if __name__ == "__main__":
    unittest.main()
