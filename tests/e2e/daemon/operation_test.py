"""What operators set up around a member: a configuration file, the log, systemd, memory."""

import gzip
import json
import os
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import unittest

import api
import member
import polling
from case import MemberTest, ProcessesTest
from process_memory import may_lock

_ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))


class ConfigFileTest(MemberTest):

    def test_the_file_replaces_flags_and_variables(self):
        m = self.member()
        path = os.path.join(m.scratch, "etcd.yaml")
        with open(path, "w", encoding="utf-8") as file:
            file.write(f"""
name: from-file
data-dir: {m.data_dir}
listen-client-urls: http://{m.endpoint}
advertise-client-urls: http://{m.endpoint}
listen-peer-urls: http://127.0.0.1:{m.peer_port}
feature-gates: CompactHashCheck=true
log-outputs: [stderr]
""")
        m.args += ["--name=from-flag", "--max-txn-ops=1", "--config-file", path]
        m.start(env={**os.environ, "ETCD_NAME": "from-variable"})
        client = self.client(m)
        put = api.RequestOp(request_put=api.PutRequest(key=b"k", value=b"v"))
        other = api.RequestOp(request_put=api.PutRequest(key=b"l", value=b"v"))
        client.txn([put, other])
        published = m.wait_for_log("published local member to cluster through raft")
        self.assertIn("Name:from-file", published["local-member-attributes"])


class LogTest(MemberTest):

    def test_a_log_file_is_rotated_and_compressed(self):
        m = self.member()
        log = os.path.join(m.scratch, "etcd.log")
        m.args += ["--log-outputs", log, "--enable-log-rotation", "--log-rotation-config-json",
                   '{"maxsize": 1, "maxbackups": 2, "compress": true}']
        with open(log, "w", encoding="utf-8") as file:  # no further line fits
            print(json.dumps({"msg": "earlier", "x": "x" * ((1 << 20) - 50)}), file=file)
        m.launch()
        polling.until("a compressed log",
                      lambda: any(name.endswith(".gz") for name in os.listdir(m.scratch)))
        polling.until("the new log", lambda: os.path.exists(log) and m.ready in _text(log))
        self.assertEqual(m.log_text(), "")
        self.assertLess(os.path.getsize(log), 1 << 20)
        old = [name for name in os.listdir(m.scratch) if name.endswith(".log.gz")]
        self.assertRegex(old[0], r"^etcd-\d{4}-\d\d-\d\dT\d\d-\d\d-\d\d\.\d{3}\.log\.gz$")
        with gzip.open(os.path.join(m.scratch, old[0]), "rt", encoding="utf-8") as file:
            lines = [json.loads(line) for line in file]
        self.assertEqual({line["msg"] for line in lines}, {"earlier"})
        self.assertEqual(m.terminate(), 0)
        self.assertIn("closed etcd server", _text(log))

    def test_a_rotated_file_in_a_new_directory_beside_other_outputs(self):
        m = self.member("--enable-log-rotation", '--log-rotation-config-json={"maxage": -1}')
        log = os.path.join(m.scratch, "new", "logs", "etcd.log")
        m.args += ["--log-outputs", f"stderr,{log},stderr,file://{log}"]
        self.assertEqual(m.start().terminate(), 0)
        self.assertEqual(_text(log), m.log_text())

    def test_rotation_without_a_regular_file(self):
        for outputs in "stderr,stdout", "stderr,/dev/null", "/dev/stderr":
            m = self.member("--enable-log-rotation", "--log-outputs", outputs,
                            "--data-dir", "/dev/null/data")
            run = subprocess.run(m.command(), capture_output=True, text=True, check=False)
            self.assertRegex(run.stderr, '"level":"fatal".*/dev/null')
            self.assertNotIn("cannot write the log", run.stderr)

    def test_the_server_log_is_sampled_and_the_audit_log_is_not(self):
        m = self.member()
        audit = os.path.join(m.scratch, "audit.log")
        m.args += [f"--audit-log-path={audit}"]
        client = self.client(m.start())
        roles = [api.message("AuthRoleAddRequest")(name=f"many{i:0400}") for i in range(600)]
        began = time.monotonic()
        for call in [client.RoleAdd.future(role, timeout=60) for role in roles]:
            call.result()
        seconds = int(time.monotonic() - began) + 2  # a slow run only raises the bound
        self.assertEqual(m.terminate(), 0)
        self.assertIn(m.log_text().count("(404 bytes in all)"), range(100, 106 * seconds))
        self.assertEqual(sum("many0" in line for line in _text(audit).splitlines()), 600)

    def test_console_lines_on_standard_output(self):
        m = self.member("--log-format=console", "--log-outputs=stdout")
        path = os.path.join(m.scratch, "stdout")
        with open(path, "wb") as output:
            process = subprocess.Popen(m.command(), stdout=output, stderr=subprocess.PIPE)
        try:
            polling.until("the line of the start", lambda: m.ready in _text(path))
            self.assertRegex(_text(path), r"\n\d{4}-[^\t]+\tinfo\t[^\t]+:\d+\tRunning: \t\{")
        finally:
            process.terminate()
            self.assertEqual(process.communicate()[1], b"")

    def test_a_log_that_cannot_be_written_refuses_the_start(self):
        m = self.member()
        m.args += ["--log-outputs", m.scratch]  # a directory
        self.assertEqual(m.run_to_end(), 1)
        self.assertIn("cannot write the log", m.messages())


def _text(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


class SlowRequestTest(MemberTest):

    def test_slow_requests_are_told_of_without_secrets(self):
        m = self.member("--warning-unary-request-duration=1us").start()
        client = self.client(m)
        client.put(b"the-key", b"hunter2")
        line = self.stats_of(m, "/etcdserverpb.KV/Put")
        self.assertEqual(line["level"], "warn")
        self.assertRegex(line["start time"], r"^\d{4}-\d\d-\d\dT[\d:]{8}\.\d{6}(Z|[+-]\d{4})$")
        self.assertRegex(line["time spent"], r"^[\d.]+(µs|ms|s)$")
        self.assertRegex(line["remote"], r"^127\.0\.0\.1:\d+$")
        self.assertEqual((line["request count"], line["response count"]), (1, 0))
        self.assertGreater(line["response size"], 0)
        self.assertEqual(line["request content"], 'key: "the-key" value_size:7')
        client.UserAdd(api.message("AuthUserAddRequest")(name="root", password="hunter2"),
                       timeout=20)
        self.assertEqual(self.stats_of(m, "/etcdserverpb.Auth/UserAdd")["request content"], "")
        self.assertNotIn("hunter2", m.log_text())

    def test_usual_requests_are_not_told_of(self):
        m = self.member("--warning-unary-request-duration=1m").start()
        self.client(m).put(b"k", b"v")
        self.assertEqual(m.terminate(), 0)
        self.assertNotIn("request stats", m.messages())

    def stats_of(self, m, method):
        return polling.until(f"a line about {method}", lambda: [
            line for line in m.log()
            if line["msg"] == "request stats" and line["response type"] == method])[0]


class SystemdTest(MemberTest):

    def listener(self, m):
        """What systemd reads, and the environment that names it."""
        path = os.path.join(m.scratch, "notify")
        heard = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.addCleanup(heard.close)
        heard.bind(path)
        heard.settimeout(member.PATIENCE_SECONDS)
        return heard, {**os.environ, "NOTIFY_SOCKET": path}

    def hear(self, heard, text):
        """Waits for a message with this text. Returns the earlier ones, which must be statuses."""
        earlier = []
        while text not in (message := heard.recv(4096)):
            self.assertRegex(message, rb"\ASTATUS=.*\Z")
            earlier.append(message)
        return earlier

    def test_ready_and_stopping_are_told(self):
        m = self.member()
        heard, environment = self.listener(m)
        m.launch(env=environment)
        self.hear(heard, b"READY=1")
        m.wait_for_log(m.ready)  # another thread writes the log
        self.client(m).put(b"k", b"v")
        self.assertEqual(m.terminate(), 0)
        self.assertEqual(heard.recv(100), b"STOPPING=1")

    def test_without_a_quorum_only_the_reason_is_told(self):
        cluster = member.Cluster(2)
        self.addCleanup(cluster.stop)
        first, second = cluster.members
        heard, environment = self.listener(first)
        first.launch(env=environment)
        self.hear(heard, b"STATUS=this member waits for a quorum")
        second.launch()
        self.assertEqual(self.hear(heard, b"READY=1")[-1], b"STATUS=")

    def test_an_empty_member_tells_why_it_founds_no_cluster(self):
        cluster = member.Cluster(2)
        self.addCleanup(cluster.stop)
        first = cluster.members[0]
        heard, environment = self.listener(first)
        first.args += ["--initial-cluster-state=auto", "--initial-cluster-token=" + "x" * 32]
        first.launch(env=environment)
        self.hear(heard, b": no answer")

    def test_a_socket_that_nobody_reads_is_logged(self):
        m = self.member().start(env={**os.environ, "NOTIFY_SOCKET": "/no/such/socket"})
        m.wait_for_log("failed to notify systemd for readiness")
        self.client(m).put(b"k", b"v")

    def test_the_unit_file_is_one(self):
        self.assertIsNotNone(shutil.which("systemd-analyze"), "package systemd")
        with open(os.path.join(_ROOT, "cmd", "etcdd", "etcdd.service"), encoding="utf-8") as file:
            unit = file.read()
        with tempfile.TemporaryDirectory() as scratch:
            path = os.path.join(scratch, "etcdd.service")
            with open(path, "w", encoding="utf-8") as file:
                file.write(unit.replace("/usr/local/bin/etcdd", member.etcdd_binary()))
            # Its manual page is there once it is installed: install_test.py looks for it.
            said = subprocess.run(["systemd-analyze", "--man=no", "verify", path],
                                  capture_output=True, text=True, check=False)
        self.assertEqual((said.returncode, said.stdout + said.stderr), (0, ""))


class PeerTimeoutTest(ProcessesTest):

    def test_a_silent_peer_is_given_up_after_the_read_timeout(self):
        cluster = self.cluster(3)
        usual, patient, paused = cluster.members
        usual.args.append("--raft-read-timeout=1s")  # raised to 5 s
        patient.args.append("--raft-read-timeout=1m")
        begin = time.monotonic()
        cluster.start()
        self.until("both streams from both peers", lambda: all(
            sum("stream-reader-type" in line and line["msg"].startswith("established")
                for line in m.log()) >= 4 for m in (usual, patient)))
        paused.signal(signal.SIGSTOP)
        lost = usual.wait_for_log("lost TCP streaming connection with remote peer")
        self.assertGreater(time.monotonic() - begin, 5)  # no stream is older
        self.assertIn("i/o timeout", lost["error"])
        time.sleep(1)
        self.assertNotIn(lost["msg"], patient.messages())


class MemoryLockTest(MemberTest):

    def test_all_memory_is_locked_or_the_start_refused(self):
        m = self.member("--memory-mlock")
        m.prefix = ["setpriv", "--bounding-set=-ipc_lock", "--inh-caps=-ipc_lock",
                    "prlimit", "--memlock=65536:65536"]
        self.assertEqual(m.run_to_end(), 1)
        self.assertIn("--memory-mlock needs an unlimited RLIMIT_MEMLOCK", m.log()[-1]["error"])
        if not may_lock():
            self.skipTest("the other half needs CAP_IPC_LOCK or an unlimited RLIMIT_MEMLOCK")
        m.prefix = []
        m.start()
        self.client(m).put(b"k", b"v" * 1_000_000)
        self.assertGreater(int(_status_of(m.process.pid, "VmLck").split()[0]), 10_000)


def _status_of(pid, name):
    with open(f"/proc/{pid}/status", encoding="utf-8") as file:
        return next(line for line in file if line.startswith(name + ":")).split(":")[1].strip()


if __name__ == "__main__":
    unittest.main()
