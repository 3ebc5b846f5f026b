"""A member serves when optional system calls fail or are forbidden (docs/reference/host.md)."""

import contextlib
import fcntl
import os
import pathlib
import random
import resource
import socket
import ssl
import tempfile
import unittest
import urllib.request

import websocket

import api
import certificates
import member
import syscall_filter
from case import ProcessesTest

PATIENCE = member.PATIENCE_SECONDS
PROBED = """capget fadvise64 fallocate fchmod fchown fgetxattr fsetxattr fstatfs getpriority
    getrusage ioctl linkat readahead setpriority signalfd4 statfs sync_file_range""".split()
FORBIDDEN = "a seccomp filter forbids optional system calls; running without them"
OFD_LOCK = f"fcntl:1={fcntl.F_OFD_SETLK}"
THREAD_NAME = "prctl:0=15"


class SystemCallsTest(ProcessesTest):
    def check_serves(self, prefix):
        """Returns a member that has received a snapshot, written tables, served and stopped."""
        cluster = self.started(1, "--snapshot-count", "5", "--snapshot-catchup-entries", "1")
        first = self.clients[cluster.members[0]]
        m = cluster.joiner(prefix=prefix)
        if os.geteuid() == 0:  # root gives new files to the directory's owner
            os.mkdir(m.data_dir, 0o700)
            os.chown(m.data_dir, 65534, 65534)
        add = api.METHODS["MemberAdd"].request(peerURLs=[m.peer_url], isLearner=True)
        added = first.MemberAdd(add, timeout=PATIENCE).member.ID
        self.until(
            "the log is compacted",
            lambda: first.put(b"early", b"v")
            and cluster.members[0].messages().count("saved snapshot") >= 3,
        )
        m.start().wait_for_log("applied snapshot")
        promote = api.METHODS["MemberPromote"].request(ID=added)
        self.until("it votes", lambda: first.MemberPromote(promote, timeout=PATIENCE))
        client = self.clients[m] = self.client(m)
        for number in range(8):
            self.put_somewhere([m], b"%d" % number, random.randbytes(1 << 20))
        client.Defragment(api.METHODS["Defragment"].request(), timeout=PATIENCE)
        self.same_hashes(cluster.members)
        with urllib.request.urlopen(f"http://{m.endpoint}/metrics", timeout=PATIENCE) as page:
            self.assertIn(b"process_cpu_seconds_total", page.read())
        watch = websocket.create_connection(f"ws://{m.endpoint}/v3/watch", timeout=PATIENCE)
        with contextlib.closing(watch):
            watch.send('{"create_request": {"key": "aw=="}}')
            self.assertIn("created", watch.recv())
        self.assertEqual((m.terminate(), m.errors()), (0, []))
        return m

    def test_a_filter_that_kills(self):
        m = self.check_serves(syscall_filter.prefix("kill", *PROBED, "timerfd_create"))
        self.assertEqual(m.wait_for_log(FORBIDDEN)["calls"], PROBED)

    def test_calls_that_are_refused(self):
        others = (OFD_LOCK, THREAD_NAME, "setsockopt", "timerfd_create")
        families = (f"socket:0={family:d}" for family in (socket.AF_NETLINK, socket.AF_UNIX))
        m = self.check_serves(syscall_filter.prefix("EPERM", *PROBED, *others, *families))
        self.assertNotIn(FORBIDDEN, m.messages())

    def test_only_forbidden_calls_are_left_out(self):
        m = self.member(prefix=syscall_filter.prefix("kill", "readahead")).start()
        self.assertEqual(m.wait_for_log(FORBIDDEN)["calls"], ["readahead"])

    def test_a_probe_without_a_result_leaves_out_only_the_priorities(self):
        m = self.member(prefix=syscall_filter.prefix("EPERM", "wait4")).start()
        self.assertEqual(m.wait_for_log(FORBIDDEN)["calls"], ["setpriority"])

    def test_the_directory_is_locked_without_ofd_locks(self):
        prefix = syscall_filter.prefix("EINVAL", OFD_LOCK)
        first = self.member(prefix=prefix).start()
        for path in first.wal_segments()[-1], os.path.join(first.backend_dir(), "LOCK"):
            with open(path, "rb") as file, self.assertRaises(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def test_a_lasting_accept_error_pauses_the_listener(self):
        m = self.member(prefix=syscall_filter.prefix("EPERM", "accept4")).start()
        with socket.create_connection((m.host, m.port)):
            m.wait_for_log("cannot accept a connection, pausing")


class ReloadTest(ProcessesTest):
    def test_tls_files_are_read_again_after_a_failure(self):
        scratch = self.enterContext(tempfile.TemporaryDirectory())
        paths = [pathlib.Path(scratch, name) for name in ("ca", "crt", "key", "crl")]

        def install(authority, *revoked):
            for path, source in zip(paths, (authority.ca, *authority.issue("member"))):
                path.write_bytes(pathlib.Path(source).read_bytes())
            authority.revoke(str(paths[3]), *revoked)

        def is_served(identity):
            context = ssl.create_default_context(cafile=new.ca)
            context.load_cert_chain(*identity)
            try:
                url = f"https://{m.endpoint}/version"
                with urllib.request.urlopen(url, context=context, timeout=PATIENCE):
                    return True
            except OSError:
                return False

        def reload_fails():
            """The connection takes the last free descriptor."""
            used = set(map(int, os.listdir(f"/proc/{m.process.pid}/fd")))
            limit = min(set(range(len(used) + 1)) - used) + 1
            before = len(m.errors())
            usual = resource.prlimit(m.process.pid, resource.RLIMIT_NOFILE)
            resource.prlimit(m.process.pid, resource.RLIMIT_NOFILE, (limit, usual[1]))
            is_served(good)
            resource.prlimit(m.process.pid, resource.RLIMIT_NOFILE, usual)
            return len(m.errors()) > before

        install(certificates.Authority(scratch, "old"))
        flags = ("--trusted-ca-file", "--cert-file", "--key-file", "--client-crl-file")
        m = self.member(*(f"{flag}={path}" for flag, path in zip(flags, paths)))
        m.client_scheme = "https"
        m.start()
        new = certificates.Authority(scratch, "new")
        good, revoked = new.issue("good"), new.issue("revoked")
        self.until("a reload fails", lambda: install(new, revoked[0]) or reload_fails())
        self.until("the new files count", lambda: is_served(good) and not is_served(revoked))


if __name__ == "__main__":
    unittest.main()
