"""boltcheck, which other tests trust: it accepts what etcd writes and finds what is broken."""

import os
import subprocess
import unittest

import ground

import etcdctl
import member

BOLTCHECK = None
PAGE_BYTES = 4096
BRANCH, LEAF = 1, 2


def boltcheck(path):
    return subprocess.run([BOLTCHECK, path], capture_output=True, text=True, check=False)


def pages(data, kind):
    """Offsets of the pages of this kind."""
    return [at for at in range(0, len(data) - PAGE_BYTES + 1, PAGE_BYTES)
            if int.from_bytes(data[at + 8:at + 10], "little") == kind]


class BoltcheckTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.member = member.StockEtcd().start()
        cls.addClassCleanup(cls.member.stop)
        ctl = etcdctl.Etcdctl(cls.member.endpoint)
        for i in range(100):
            ctl.run("put", f"key{i}", "x" * 1000)
        cls.backup = os.path.join(cls.member.scratch, "backup")
        ctl.run("snapshot", "save", cls.backup)

    def damaged(self, name, damage):
        """A copy of the backup with damage(bytes) done to it."""
        with open(self.backup, "rb") as whole:
            data = bytearray(whole.read())
        damage(data)
        path = os.path.join(self.member.scratch, name)
        with open(path, "wb") as copy:
            copy.write(data)
        return path

    def test_a_backup_of_etcd_is_whole(self):
        result = boltcheck(self.backup)
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        self.assertIn("bucket key: 100 records", result.stdout)

    def test_a_backup_of_etcdd_is_whole(self):
        """Many small records, some that need pages of their own, history and leases."""
        with member.Member() as m:
            m.start()
            ctl = etcdctl.Etcdctl(m.endpoint)
            self.assertEqual(ctl.run("check", "datascale", "--load", "s").code, 0)
            for size in (0, 1, 4000, 5000, 100_000):
                ctl.run("put", f"size{size}", stdin="x" * size)
            ctl.run("lease", "grant", "1000")
            backup = os.path.join(m.scratch, "backup")
            saved = ctl.run("snapshot", "save", backup)
            self.assertEqual(saved.code, 0, saved)
            result = boltcheck(backup)
            self.assertEqual((result.returncode, result.stderr), (0, ""))
            self.assertIn("bucket lease: ", result.stdout)
            status = ctl.run("snapshot", "status", backup)
            self.assertEqual(status.code, 0, status)

    def test_keys_out_of_order(self):
        def damage(data):
            for leaf in pages(data, LEAF):  # Some of them may be free.
                if data[leaf + 10] > 1:
                    first = leaf + 16 + int.from_bytes(data[leaf + 20:leaf + 24], "little")
                    data[first:first + 8] = b"\xff" * 8
        result = boltcheck(self.damaged("order", damage))
        self.assertNotEqual(result.returncode, 0)
        self.assertNotEqual(result.stderr, "")

    def test_a_page_used_twice(self):
        def damage(data):
            for branch in pages(data, BRANCH):
                # The page numbers of the first two elements.
                data[branch + 16 + 8:branch + 32] = data[branch + 32 + 8:branch + 48]
        self.assertNotEqual(boltcheck(self.damaged("twice", damage)).returncode, 0)

    def test_not_a_database(self):
        self.assertNotEqual(boltcheck(self.damaged("empty", lambda data: data.clear())).returncode,
                            0)


if __name__ == "__main__":
    ground.need_packages("etcd-server", "etcd-client")
    BOLTCHECK = ground.go_program("boltcheck")
    ground.main()
