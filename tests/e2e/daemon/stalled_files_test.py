"""A member answers and stops while its log, its certificate or systemd's socket stalls."""

import contextlib
import json
import os
import socket
import ssl
import subprocess
import unittest
import urllib.request

import api
import certificates
import member
from case import ClusterTest

GAP = "dropped log lines because the output was too slow"


def page(m, path, tls=None):
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls)
    )
    url = f"{m.client_scheme}://{m.endpoint}{path}"
    with opener.open(url, timeout=member.PATIENCE_SECONDS) as answer:
        return answer.read().decode()


class StalledLogTest(ClusterTest):

    def launch_into_full_pipe(self, *args):
        """The member, and the end of its stderr that nobody reads."""
        reader, writer = os.pipe()
        self.addCleanup(os.close, writer)
        os.set_blocking(writer, False)
        with contextlib.suppress(BlockingIOError):
            while True:
                os.write(writer, b"\n" * 4096)
        os.set_blocking(writer, True)
        m = self.member(*args)
        m.process = subprocess.Popen(m.command(), stdin=subprocess.DEVNULL, stderr=writer)
        return m, self.enterContext(os.fdopen(reader))

    def await_put(self, m):
        client = self.client(m)
        put = api.PutRequest(key=b"k", value=b"v")
        client.Put(put, timeout=member.PATIENCE_SECONDS, wait_for_ready=True)
        return client

    def test_requests_are_served_and_dropped_lines_are_counted(self):
        m, log = self.launch_into_full_pipe()
        client = self.await_put(m)

        def flood():
            for _ in range(50):  # logged with the names
                page(m, f"/livez?exclude={'x' * 3500}&exclude={'y' * 3500}")
            metrics = dict(line.rsplit(" ", 1) for line in page(m, "/metrics").splitlines())
            return int(float(metrics["etcdd_log_dropped_lines_total"]))

        self.until("a dropped line", flood)
        dropped = flood()
        self.assertEqual(client.value(b"k"), b"v")
        told = 0
        while told < dropped:
            line = log.readline()
            told += json.loads(line)["dropped-lines"] if GAP in line else 0
        self.assertEqual(m.terminate(), 0)
        self.assertTrue(any("closed etcd server" in line for line in log))

    def test_a_signal_stops_the_member(self):
        m, _ = self.launch_into_full_pipe()
        self.await_put(m)
        self.assertEqual(m.terminate(), 0)

    def test_a_fatal_error_ends_the_member(self):
        m, _ = self.launch_into_full_pipe("--data-dir", "/dev/null/data")
        self.assertEqual(m.wait(), 1)

    def test_another_output_goes_on(self):
        other = self.member()
        m, _ = self.launch_into_full_pipe("--log-outputs", f"stderr,{other.log_path}")
        self.await_put(m)
        self.until("the line in the file", lambda: m.ready in other.messages())


class StalledFilesTest(ClusterTest):

    def test_handshakes_go_on_while_the_certificate_file_hangs(self):
        for threads in ("0", "1"):
            m = self.member("--io-threads", threads)
            authority = certificates.Authority(m.scratch)
            cert, key = authority.issue("member")
            m.args += ["--cert-file", cert, "--key-file", key]
            m.client_scheme = "https"
            m.start()
            os.mkfifo(cert + ".new")  # whoever opens it waits for a writer
            os.replace(cert + ".new", cert)
            tls = ssl.create_default_context(cafile=authority.ca)
            for _ in range(3):
                self.assertEqual(page(m, "/readyz", tls), "ok\n")
            self.assertEqual(m.terminate(), 0)

    def test_systemd_is_told_once_its_socket_has_room(self):
        m = self.member()
        path = os.path.join(m.scratch, "notify")
        heard = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        heard.bind(path)
        heard.settimeout(member.PATIENCE_SECONDS)
        sent = True
        while sent:  # a sender's own buffer may be full before the receiver's queue
            filler = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
            filler.setblocking(False)
            sent = False
            with contextlib.suppress(BlockingIOError):
                while True:
                    sent = filler.sendto(b"filler", path)
        m.start(env={**os.environ, "NOTIFY_SOCKET": path})
        self.client(m).put(b"k", b"v")
        self.assertNotIn("successfully notified init daemon", m.messages())
        while heard.recv(100) != b"READY=1":
            pass
        m.wait_for_log("successfully notified init daemon")


if __name__ == "__main__":
    unittest.main()
