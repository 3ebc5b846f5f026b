#!/usr/bin/env python3
"""docker/local_cluster.sh, which is `make cluster`: three processes that come, go and come back."""

import os
import shutil
import signal
import unittest

import api
import member
from etcdctl import Etcdctl
from local_cluster import LocalClusterTest


class ScriptTest(LocalClusterTest):
    def test_members_serve_return_and_keep_their_data(self):
        script = self.launch()
        pids = self.pids(script)
        self.put_somewhere(self.members, b"k", b"v")
        os.kill(pids[0], signal.SIGKILL)
        self.line(script, "etcdd1 ended with code 137")
        self.put_somewhere(self.members[1:], b"k", b"w")
        script.send_signal(signal.SIGUSR1)
        self.line(script, "etcdd1 starts again")
        self.until("its return", lambda: self.clients[self.members[0]].value(b"k") == b"w")
        # As Ctrl-C, which reaches the script's process group.
        os.killpg(script.pid, signal.SIGINT)
        self.assertEqual(script.wait(member.PATIENCE_SECONDS), 0, script.stdout.read())
        for pid in pids:
            with self.assertRaises(ProcessLookupError):
                os.kill(pid, 0)
        self.pids(self.launch())
        for m in self.members:
            self.clients[m] = api.Client(m.endpoint)
            self.addCleanup(self.clients[m].close)
            self.assertEqual(self.clients[m].value(b"k"), b"w")

    def test_program_that_ends_at_once_is_reported(self):
        script = self.launch(program="/bin/false")
        self.line(script, "etcdd1 does not come up")
        self.assertEqual(script.wait(member.PATIENCE_SECONDS), 1)

    @unittest.skipUnless(member.installed("etcdctl"), "etcdctl is not installed")
    def test_member_without_its_data_is_told_how_to_return(self):
        script = self.launch()
        pids = self.pids(script)
        self.put_somewhere(self.members, b"k", b"v")
        os.kill(pids[2], signal.SIGKILL)
        self.line(script, "etcdd3 ended with code 137")
        script.terminate()
        script.wait(member.PATIENCE_SECONDS)
        shutil.rmtree(os.path.join(self.data, "etcdd3"))
        script = self.launch()
        self.line(script, "etcdd3 ended with code 1")
        advice = self.line(script, "has already been bootstrapped").split("`")
        # The three commands, as they are printed.
        ctl = Etcdctl(",".join(m.endpoint for m in self.members[:2]))
        for command in advice[1], advice[3]:
            words = command.split()
            self.assertEqual(words.pop(0), "etcdctl")
            self.until(command, lambda words=words: ctl.run(*words).code == 0)
        script.send_signal(signal.SIGUSR1)
        listed = ctl.run("member", "list").out
        learner, = (line.split(",")[0] for line in listed.splitlines() if line.endswith("true"))
        promote = advice[5].replace("ID", learner).split()[1:]
        self.until(advice[5], lambda: ctl.run(*promote).code == 0)
        self.until("its return", lambda: self.clients[self.members[2]].value(b"k") == b"v")

    def test_says_when_no_member_is_left(self):
        script = self.launch()
        for pid in self.pids(script):
            os.kill(pid, signal.SIGKILL)
        self.line(script, "no member is left")
        self.assertEqual(script.wait(member.PATIENCE_SECONDS), 1)


if __name__ == "__main__":
    unittest.main()
