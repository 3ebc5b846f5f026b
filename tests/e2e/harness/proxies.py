"""`gateway` and `grpc-proxy` as processes in front of members, and a session through one."""

import os
import signal
import subprocess
import tempfile

import etcdctl
import member
from case import ProcessesTest


# Log lines that tell of the start, as etcd's do.
READY = ("ready to proxy client requests", "started gRPC proxy")


class Proxy:
    """One process: `PROGRAM COMMAND start`, listening on an address of its own."""

    def __init__(self, program, command, endpoints, *arguments):
        self.address = f"127.0.0.1:{member.free_port()}"
        self.scratch = tempfile.TemporaryDirectory(prefix="etcdd-proxy-")
        self.log_path = os.path.join(self.scratch.name, "log")
        with open(self.log_path, "wb") as log:
            self.process = subprocess.Popen(
                [program, command, f"--endpoints={endpoints}", "start",  # flags may come first
                 f"--listen-addr={self.address}", *arguments],
                cwd=self.scratch.name, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def log_text(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as log:
            return log.read()

    def terminate(self):
        """SIGTERM and how the process ended."""
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(member.PATIENCE_SECONDS)

    def stop(self):
        self.process.kill()
        self.process.wait()
        self.scratch.cleanup()


class ProxyTest(ProcessesTest):
    """A test of the proxies of `program`, which is etcdd unless a test says otherwise."""

    program = None

    def proxy(self, endpoints, command, *arguments):
        made = Proxy(self.program or member.etcdd_binary(), command, endpoints, *arguments)
        self.addCleanup(made.stop)
        self.until("the proxy is ready", lambda: any(line in made.log_text() for line in READY))
        return made

    def through(self, proxy, *flags):
        """etcdctl through it, once it answers."""
        control = etcdctl.Etcdctl(proxy.address, *flags)
        self.until("it answers", lambda: control.run("get", "none").code == 0)
        return control

    def in_front(self, endpoints, command, *arguments):
        return self.through(self.proxy(endpoints, command, *arguments))

    def use(self, through):
        """A session in which all kinds of requests occur."""
        watch = through.begin("watch", "--prefix", "k", "--rev", "1")

        def said(*command, stdin=""):
            result = through.run(*command, stdin=stdin)
            self.assertEqual(result.code, 0, result)
            return result.out

        said("put", "k1", "a")
        said("put", "k1", "b")
        self.assertEqual(said("get", "k1"), "k1\nb\n")
        self.assertEqual(said("get", "k1", "--rev", "2"), "k1\na\n")
        self.assertEqual(said("txn", stdin='value("k1") = "b"\n\nput k2 c\nget k2\n\n\n'),
                         "SUCCESS\n\nOK\n\nk2\nc\n")
        self.assertEqual(said("lock", "l", "echo", "held"), "held\n")
        lease = said("lease", "grant", "100").split()[1]
        said("put", "leased", "x", "--lease", lease)
        self.assertIn("100", said("lease", "keep-alive", "--once", lease))
        said("lease", "revoke", lease)
        self.assertEqual(said("get", "leased"), "")
        self.assertEqual(said("del", "--prefix", "k"), "2\n")
        self.assertEqual(" ".join(watch.lines(14)).split(),
                         "PUT k1 a PUT k1 b PUT k2 c DELETE k1 DELETE k2".split())
        watch.end()
