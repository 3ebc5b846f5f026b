#!/usr/bin/env python3
"""Who could read the server log and the audit log before a rotation can read them after it."""

import os
import pathlib
import struct
import unittest

import case
import directories
import syscall_filter

_ACL = "system.posix_acl_access"
# user::rw-, user:1234:r--, group::---, mask::r--, other::---
_ONE_READER = struct.pack("<I" + "HHi" * 5, 2, 1, 6, -1, 2, 4, 1234, 4, 0, -1, 16, 4, -1, 32, 0, -1)
_WARNING = "a new log file lacks the permissions of the old one"
_OWN = os.geteuid(), os.getegid()


def permissions(path):
    found = path.stat()
    return oct(found.st_mode & 0o7777), found.st_uid, found.st_gid


class LogPermissionsTest(case.ClusterTest):
    def prepare(self, mode, owner=_OWN, prefix=()):
        self.m = self.member(prefix=prefix)
        self.folder = pathlib.Path(self.m.scratch)
        self.log, self.audit = self.folder / "etcd.log", self.folder / "audit.log"
        self.m.args += [f"--log-outputs=stderr,{self.log}", "--enable-log-rotation",
                        '--log-rotation-config-json={"maxsize": 1, "compress": true}',
                        f"--audit-log-path={self.audit}", "--audit-log-max-bytes=4096"]
        self.log.write_bytes(b"\n" * (1 << 20))
        self.audit.touch()
        for path in self.log, self.audit:
            os.chown(path, *owner)
            path.chmod(mode)

    def rotate(self):
        """Returns the new files: both logs, a compressed one, and a rotated audit log."""
        client = self.client(self.m.start(umask=0o077))
        self.until("two rotations", lambda: client.put(b"k" * 200, b"") and
                   len(list(self.folder.glob("audit-*"))) >= 2)
        compressed = self.until("a compressed file", lambda: list(self.folder.glob("*.gz")))
        self.assertEqual(self.m.terminate(), 0)
        return [self.log, self.audit, *compressed, max(self.folder.glob("audit-*"))]

    def assert_rotates_to(self, mode, owner, warnings=0):
        self.assertEqual(list(map(permissions, self.rotate())), [(oct(mode), *owner)] * 4)
        self.assertEqual(self.m.messages().count(_WARNING), warnings)

    def test_the_mode_stays(self):
        self.prepare(0o664)
        self.assert_rotates_to(0o664, _OWN)

    @unittest.skipUnless(directories.IS_ROOT, "needs root")
    def test_owner_and_group_stay(self):
        self.prepare(0o640, (1234, 5678))
        self.assert_rotates_to(0o640, (1234, 5678))

    @unittest.skipUnless(directories.IS_ROOT, "needs root")
    def test_a_member_that_may_set_only_its_own_groups(self):
        prefix = ["setpriv", "--bounding-set=-chown", "--inh-caps=-chown", "--groups=5678"]
        self.prepare(0o640, (1234, 5678), prefix)
        self.assert_rotates_to(0o640, (0, 5678), warnings=3)
        self.prepare(0o640, (0, 9999), prefix)
        self.assert_rotates_to(0o600, _OWN, warnings=3)

    def test_an_acl_stays(self):
        self.prepare(0o600)
        try:
            for path in self.log, self.audit:
                os.setxattr(path, _ACL, _ONE_READER)
        except OSError as error:
            self.skipTest(f"the temporary directory takes no ACL: {error}")
        self.assertEqual([os.getxattr(path, _ACL) for path in self.rotate()], [_ONE_READER] * 4)

    def test_a_seccomp_filter_stops_no_rotation(self):
        self.prepare(0o640, prefix=syscall_filter.prefix("kill", "fchmod", "fchown", "fgetxattr"))
        self.assert_rotates_to(0o600, _OWN, warnings=3)

    def test_another_program_takes_the_audit_log_away(self):
        self.prepare(0o600)
        client = self.client(self.m.start())

        def mode_after_a_put(key):
            client.put(key, b"")
            self.until("its line", lambda: self.audit.exists() and key in self.audit.read_bytes())
            return permissions(self.audit)[0]
        self.audit.chmod(0o640)
        self.audit.rename(self.folder / "moved")
        self.assertEqual(mode_after_a_put(b"no file"), "0o640")
        (self.folder / "created").touch(0o600)
        (self.folder / "created").rename(self.audit)
        self.assertEqual(mode_after_a_put(b"its own file"), "0o600")


if __name__ == "__main__":
    unittest.main()
