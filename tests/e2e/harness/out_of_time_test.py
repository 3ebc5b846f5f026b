"""Which failures run.py reports as out of time. Only those may be repeated."""

import pathlib
import re
import shutil
import subprocess
import tempfile
import unittest

_FAILING = """
import api, case, contextlib, failpoints, grpc, polling, signal, unittest
class Some(case.MemberTest):
    def setUp(self):
        self.m = self.member().start()
        self.kv = self.client(self.m, timeout_seconds=0.2)
    def wait_for_key(self):
        polling.until("a key", lambda: self.kv.get(b"k").kvs, 1, ignored=grpc.RpcError)
    def test_late_call(self):
        self.m.signal(signal.SIGSTOP)
        self.kv.get(b"k")
    def test_late_call_after_failpoint(self):
        self.m = self.member()
        points = failpoints.Failpoints(self.m)
        self.m.start()
        points.arm("raftBeforeSave", "panic")
        with contextlib.suppress(grpc.RpcError):
            self.client(self.m).put(b"k", b"v")
        points.wait_for_crash("raftBeforeSave")
        self.kv = self.client(self.m.start(), timeout_seconds=0.2)
        self.test_late_call()
    def test_late_wait(self):
        self.m.signal(signal.SIGSTOP)
        self.wait_for_key()
    def test_missing_key(self):
        self.kv = self.client(self.m)
        self.wait_for_key()
    def test_missing_log_line(self):
        self.m.wait_for_log("found damage", 0.1)
    def test_refused_call(self):
        self.client(self.m).get(b"")
    def test_repeated_assertion(self):
        polling.insist(self.fail, 0.1)
    def test_crash(self):
        self.m.signal(signal.SIGABRT)
        self.m.wait()
        self.wait_for_key()
    def test_exit(self):
        with self.m:
            self.m.signal(signal.SIGKILL)
            self.wait_for_key()
    def test_silent_watch(self):
        request = api.WatchRequest(create_request={"key": b"k"})
        list(self.kv.Watch(iter([request]), timeout=1))
    def test_wrong_and_then_late(self):
        try:
            self.fail()
        finally:
            self.test_late_call()
unittest.main()
"""


class OutOfTimeTest(unittest.TestCase):
    def test_only_a_missing_answer_is_out_of_time(self):
        script = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "failing.py")
        script.write_text(_FAILING)
        run = subprocess.run([pathlib.Path(__file__).parents[1] / "run.py", script],
                             capture_output=True, text=True, check=False)
        for kept in re.findall("are kept in (.*)", run.stderr):
            shutil.rmtree(kept, ignore_errors=True)
        self.assertEqual(re.findall("(?m)^OUT OF TIME: Some.test_(.*)", run.stdout),
                         ["late_call", "late_call_after_failpoint", "late_wait"], run.stderr)
        self.assertEqual(re.findall("(?m)^FAILED: Some.test_(.*)", run.stdout),
                         ["crash", "exit", "missing_key", "missing_log_line", "refused_call",
                          "repeated_assertion", "silent_watch", "wrong_and_then_late"])


if __name__ == "__main__":
    unittest.main()
